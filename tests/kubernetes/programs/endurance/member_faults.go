package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
	core "k8s.io/api/core/v1"
)

const (
	// A fault outlasts the 10 s after which kube-scheduler gives up its Lease.
	faultDuration   = 12 * time.Second
	loopDeviceMajor = 7
)

// Each fault is removed when inject returns.
var memberFaults = []struct {
	name     string
	isLeader bool
	inject   func(context.Context, *lab, core.Pod, process) error
}{
	{"stalled disk", false, stallDisk},
	{"lost large packets", true, dropPackets("tcp sport 2380 meta length gt 1400", "tcp dport 2380 meta length gt 1400")},
	{"full disk", false, fillDisk},
	{"lost peers", true, dropPackets("tcp sport 2380", "tcp dport 2380")},
	// Only an outgoing packet has an output interface.
	{"blocked outgoing connections", false, dropPackets("tcp dport 2380 meta oif != 0")},
	{"SIGKILL", true, killMember},
}

// injectMemberFaults applies each fault to the leader or a follower. Every second call swaps the roles.
func injectMemberFaults(ctx context.Context, l *lab, _ *rand.Rand) error {
	l.faultEvents++
	for _, fault := range memberFaults {
		isLeader := fault.isLeader == (l.faultEvents%2 == 1)
		pod, p, err := findProcess(ctx, l, isLeader)
		if err != nil {
			return err
		}
		log.Printf("%s on %s (leader: %t)", fault.name, pod.Name, isLeader)
		err = errors.Join(fault.inject(ctx, l, pod, p), settle(ctx, l, 3, checkRecovery))
		l.filledVolume.Store("")
		if err != nil {
			return fmt.Errorf("%s: %w", fault.name, err)
		}
	}
	return nil
}

// checkRecovery requires that checkpoints have resumed, which the kubelet's probe does not check.
// Until they have, RocksDB can still reject a rewrite because the disk was full.
func checkRecovery(_ context.Context, pod core.Pod) error {
	if status, page := readPage(pod, "/readyz"); status != http.StatusOK {
		return fmt.Errorf("%s is not ready: status %d: %s", pod.Name, status, page)
	}
	if page := readMetrics(pod); page == nil || numberAfter(page, "quorate_reclaim_failing ") > 0 {
		return fmt.Errorf("%s does not report that it can free disk space", pod.Name)
	}
	return nil
}

// findProcess waits for the leader or a follower, and returns its pod and its process.
func findProcess(ctx context.Context, l *lab, isLeader bool) (pod core.Pod, p process, err error) {
	err = within(ctx, time.Minute, func(ctx context.Context) (err error) {
		if pod, err = findMember(ctx, l, isLeader); err == nil {
			p, err = processOf(pod)
		}
		return err
	})
	return pod, p, err
}

func processOf(pod core.Pod) (process, error) {
	p, ok := containerProcesses()[pod.Status.ContainerStatuses[0].ContainerID]
	if !ok {
		return "", fmt.Errorf("%s has no process", pod.Name)
	}
	return p, nil
}

func findMember(ctx context.Context, l *lab, isLeader bool) (core.Pod, error) {
	pods, err := l.readyPods(ctx, memberSelector, 3)
	for _, pod := range pods {
		if page := readMetrics(pod); page != nil && (numberAfter(page, "etcd_server_is_leader ") == 1) == isLeader {
			return pod, nil
		}
	}
	return core.Pod{}, errors.Join(err, errors.New("no member has the wanted role"))
}

func command(name string, args ...string) error {
	if output, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, output)
	}
	return nil
}

// labVolume returns the path of the member's data and the number of its device.
func labVolume(p process) (string, uint64, error) {
	path := string(p) + "/root" + dataPath
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil || unix.Major(file.Dev) != loopDeviceMajor {
		return "", 0, errors.Join(err, errors.New("the member's data is not on one of the lab's volumes"))
	}
	return path, file.Dev, nil
}

// fillDisk keeps taking the free space, because the member deletes files. A member notices the fault
// only after it has used its preallocated space, which a slow workload may not do within a minute.
func fillDisk(ctx context.Context, l *lab, pod core.Pod, p process) error {
	path, _, err := labVolume(p)
	if err != nil {
		return err
	}
	// The file has no name, so closing it frees the space.
	filler, err := unix.Open(path, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	defer unix.Close(filler)
	l.filledVolume.Store(pod.Name)
	const step = 64 << 10
	size, isNoticed := int64(0), false
	for end := time.Now().Add(time.Minute); time.Now().Before(end) && sleep(ctx, 100*time.Millisecond); {
		for err = nil; err == nil; size += step {
			err = unix.Fallocate(filler, 0, size, step)
		}
		if !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EINTR) {
			return err
		}
		if !isNoticed && reportsOutage(pod) {
			isNoticed, end = true, time.Now().Add(faultDuration)
		}
	}
	log.Printf("%s reported an outage: %t", pod.Name, isNoticed)
	return nil
}

func reportsOutage(pod core.Pod) bool {
	status, _ := readPage(pod, "/readyz")
	return status == http.StatusServiceUnavailable
}

// dropPackets drops the packets that match any of the nftables expressions, in the pod's network namespace.
func dropPackets(matches ...string) func(context.Context, *lab, core.Pod, process) error {
	rules := "add table inet fault"
	for _, hook := range []string{"input", "output"} {
		rules += fmt.Sprintf("; add chain inet fault %[1]s { type filter hook %[1]s priority 0; }", hook)
		for _, match := range matches {
			rules += fmt.Sprintf("; add rule inet fault %s %s drop", hook, match)
		}
	}
	return func(ctx context.Context, _ *lab, _ core.Pod, p process) error {
		network := "--net=" + string(p) + "/ns/net"
		if err := command("nsenter", network, "nft", rules); err != nil {
			return err
		}
		sleep(ctx, faultDuration)
		return command("nsenter", network, "nft", "delete table inet fault")
	}
}

func killMember(ctx context.Context, l *lab, pod core.Pod, p process) error {
	pid, err := strconv.Atoi(filepath.Base(string(p)))
	if err != nil {
		return err
	}
	l.killedContainer.Store(pod.Status.ContainerStatuses[0].ContainerID)
	defer sleep(ctx, faultDuration)
	return unix.Kill(pid, unix.SIGKILL)
}
