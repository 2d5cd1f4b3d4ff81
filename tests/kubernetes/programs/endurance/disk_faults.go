package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"
	core "k8s.io/api/core/v1"
)

const (
	slowDisksDuration = 40 * time.Second
	// A slow disk is frozen for this long, and then works for slowDiskGap.
	slowDiskPause, slowDiskGap = 400 * time.Millisecond, 100 * time.Millisecond
	// A rolled-back member forgets the writes of this period.
	forgottenTime = 15 * time.Second
)

// slowAllDisks delays the writes of all members, so that no change of the leader can help.
func slowAllDisks(ctx context.Context, l *lab, _ *rand.Rand) error {
	pods, err := awaitMembers(ctx, l)
	if err != nil {
		return err
	}
	end, results := time.Now().Add(slowDisksDuration), make(chan error, len(pods))
	for _, pod := range pods {
		go func() {
			p, err := processOf(pod)
			for err == nil && time.Now().Before(end) && sleep(ctx, slowDiskGap) {
				err = whileFrozen(p, "sleep", fmt.Sprint(slowDiskPause.Seconds()))
			}
			results <- err
		}()
	}
	for range pods {
		err = errors.Join(err, <-results)
	}
	return errors.Join(err, settle(ctx, l, 3, checkRecovery))
}

// rollBackDisk copies a member's block device, and later writes the copy back while the member is
// down, as a reverted snapshot of a virtual machine does. The leader and a follower take turns.
func rollBackDisk(ctx context.Context, l *lab, _ *rand.Rand) error {
	l.rollbackEvents++
	isLeader := l.rollbackEvents%2 == 1
	pod, p, err := findProcess(ctx, l, isLeader)
	if err != nil {
		return err
	}
	device, err := openDevice(p)
	if err != nil {
		return err
	}
	defer device.Close()
	image, err := os.CreateTemp("/var/tmp", "quorate-rollback.")
	if err != nil {
		return err
	}
	defer os.Remove(image.Name())
	defer image.Close()
	log.Printf("copying the disk of %s (leader: %t)", pod.Name, isLeader)
	// Direct I/O bypasses the device's page cache, which the file system does not keep current.
	if err := whileFrozen(p, "dd", "if="+device.Name(), "of="+image.Name(), "bs=4M", "iflag=direct", "conv=sparse"); err != nil {
		return err
	}
	sleep(ctx, forgottenTime)
	err = whileStopped(ctx, l, pod, func() error {
		// The kernel rejects an exclusive open until kubelet has unmounted the device.
		var unmounted *os.File
		err := within(ctx, eventTimeout, func(context.Context) (err error) {
			unmounted, err = os.OpenFile(device.Name(), os.O_WRONLY|os.O_EXCL, 0)
			return err
		})
		if err != nil {
			return err
		}
		defer unmounted.Close()
		_, err = image.WriteTo(unmounted)
		return errors.Join(err, unmounted.Sync())
	})
	return errors.Join(err, settle(ctx, l, 3, checkRecovery))
}

// openDevice opens the loop device under the member's data. While it is open, its number cannot go to another volume.
func openDevice(p process) (*os.File, error) {
	_, number, err := labVolume(p)
	if err != nil {
		return nil, err
	}
	device, err := os.Open(fmt.Sprint("/dev/loop", unix.Minor(number)))
	if err != nil {
		return nil, err
	}
	var file unix.Stat_t
	if err := unix.Fstat(int(device.Fd()), &file); err != nil || file.Rdev != number {
		return nil, errors.Join(err, device.Close(), fmt.Errorf("%s is not the member's device", device.Name()))
	}
	return device, nil
}

func stallDisk(_ context.Context, _ *lab, _ core.Pod, p process) error {
	return whileFrozen(p, "sleep", fmt.Sprint(faultDuration.Seconds()))
}

// whileFrozen runs a command while the member's file system blocks all writes.
func whileFrozen(p process, words ...string) error {
	path, _, err := labVolume(p)
	if err != nil {
		return err
	}
	// The shell thaws the volume even if this program is interrupted or the member exits.
	const script = `trap '' INT TERM HUP; exec 3<"$0" && fsfreeze --freeze /dev/fd/3 || exit; "$@"; status=$?; fsfreeze --unfreeze /dev/fd/3 && exit $status`
	return command("sh", append([]string{"-c", script, path}, words...)...)
}
