package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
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
	name   string
	inject func(context.Context, *lab, string, process) error
}{
	{"stalled disk", stallDisk},
	{"lost peers", dropPeerPackets("")},
	{"lost large packets", dropPeerPackets("meta length gt 1400")},
	{"SIGKILL", killMember},
}

// injectMemberFaults applies each fault to the leader, which then continues as a faulty follower.
func injectMemberFaults(ctx context.Context, l *lab, _ *rand.Rand) error {
	for _, fault := range memberFaults {
		pods, err := l.readyPods(ctx, memberSelector, 3)
		if err != nil {
			return err
		}
		leader := slices.IndexFunc(pods, func(pod core.Pod) bool { return numberAfter(readMetrics(pod), "etcd_server_is_leader ") == 1 })
		pod := pods[max(leader, 0)]
		container := pod.Status.ContainerStatuses[0].ContainerID
		p, ok := containerProcesses()[container]
		if !ok {
			return fmt.Errorf("%s has no process", pod.Name)
		}
		log.Printf("%s on %s (leader: %t)", fault.name, pod.Name, leader >= 0)
		if err := errors.Join(fault.inject(ctx, l, container, p), settle(ctx, l, 3, nil)); err != nil {
			return fmt.Errorf("%s: %w", fault.name, err)
		}
	}
	return nil
}

func command(name string, args ...string) error {
	if output, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, output)
	}
	return nil
}

func stallDisk(_ context.Context, _ *lab, _ string, p process) error {
	path := string(p) + "/root" + dataPath
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil || unix.Major(file.Dev) != loopDeviceMajor {
		return errors.Join(err, errors.New("the member's data is not on one of the lab's volumes"))
	}
	// The shell thaws the volume even if this program is interrupted or the member exits.
	const script = `trap '' INT TERM HUP; exec 3<"$0" && fsfreeze --freeze /dev/fd/3 && sleep "$1" && fsfreeze --unfreeze /dev/fd/3`
	return command("sh", "-c", script, path, fmt.Sprint(faultDuration.Seconds()))
}

// dropPeerPackets drops the packets that match an nftables expression, in the pod's network namespace.
func dropPeerPackets(match string) func(context.Context, *lab, string, process) error {
	rules := "add table inet fault"
	for _, hook := range []string{"input", "output"} {
		rules += fmt.Sprintf("; add chain inet fault %[1]s { type filter hook %[1]s priority 0; }", hook)
		for _, port := range []string{"sport", "dport"} {
			rules += fmt.Sprintf("; add rule inet fault %s tcp %s 2380 %s drop", hook, port, match)
		}
	}
	return func(ctx context.Context, _ *lab, _ string, p process) error {
		network := "--net=" + string(p) + "/ns/net"
		if err := command("nsenter", network, "nft", rules); err != nil {
			return err
		}
		sleep(ctx, faultDuration)
		return command("nsenter", network, "nft", "delete table inet fault")
	}
}

func killMember(ctx context.Context, l *lab, container string, p process) error {
	pid, err := strconv.Atoi(filepath.Base(string(p)))
	if err != nil {
		return err
	}
	l.killedContainer.Store(container)
	defer sleep(ctx, faultDuration)
	return unix.Kill(pid, unix.SIGKILL)
}
