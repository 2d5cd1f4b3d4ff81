package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	eventTimeout = 4 * time.Minute
	annotation   = "quorate.test/restart"
	// A new kube-apiserver first compacts after two intervals of up to 5 minutes.
	compactionTimeout = 12 * time.Minute
)

type event struct {
	name string
	run  func(context.Context, *lab, *rand.Rand) error
}

// Each event returns when its effect is complete and the cluster has three healthy members.
// The restore must stay first, the member faults second, and the long outage last.
var events = []event{
	{"agent outage and restore", restoreFromOutage},
	{"member faults", injectMemberFaults},
	{"API server restart", restartAPIServer},
	{"rollout", rollOut},
	{"scaling", scale},
	{"lost volume", loseVolume},
	{"certificate renewal", renewCertificates},
	{"disk rollback", rollBackDisk},
	{"wrong clock", shiftLeaderClock},
	{"slow disks", slowAllDisks},
	{"long outage", stopMember},
}

// findEvents returns the indexes of the events in a comma-separated list of names.
func findEvents(names string) (indexes []int, _ error) {
	for _, name := range strings.FieldsFunc(names, func(r rune) bool { return r == ',' }) {
		at := slices.IndexFunc(events, func(e event) bool { return e.name == name })
		if at < 0 {
			return nil, fmt.Errorf("no event is named %q", name)
		}
		indexes = append(indexes, at)
	}
	return indexes, nil
}

// settle waits until the operator is idle, and size healthy members each pass check.
func settle(ctx context.Context, l *lab, size int, check func(context.Context, core.Pod) error) error {
	return within(ctx, l.perVolumeGiB(eventTimeout), func(ctx context.Context) error {
		pods, err := l.readyPods(ctx, memberSelector, size)
		var cluster resource
		if err = errors.Join(err, l.get(ctx, clusterPath, &cluster)); err != nil {
			return err
		}
		status := cluster.Status
		isIdle := status.ObservedGeneration == cluster.Metadata.Generation && status.Operation == nil
		if !isIdle || len(status.Members) != size || cluster.condition("Degraded").Status != meta.ConditionFalse {
			return fmt.Errorf("operation %v, members %v", status.Operation, status.Members)
		}
		for _, pod := range pods {
			if check != nil {
				err = errors.Join(err, check(ctx, pod))
			}
		}
		return err
	})
}

func checkReplaced(pod core.Pod, mark string) error {
	if pod.Annotations[annotation] != mark {
		return fmt.Errorf("pod %s was not replaced", pod.Name)
	}
	return nil
}

// restartAPIServer replaces the API server. The old one serves until the new one is ready.
func restartAPIServer(ctx context.Context, l *lab, random *rand.Rand) error {
	mark := fmt.Sprint(random.Uint64())
	patch := fmt.Appendf(nil, `{"spec":{"template":{"metadata":{"annotations":{%q:%q}}}}}`, annotation, mark)
	if _, err := l.host.AppsV1().Deployments(namespace).Patch(ctx, "guest", types.MergePatchType, patch, meta.PatchOptions{}); err != nil {
		return err
	}
	return within(ctx, l.perVolumeGiB(eventTimeout), func(ctx context.Context) error {
		pods, err := l.readyPods(ctx, "app=guest", 1)
		if err != nil {
			return err
		}
		return checkReplaced(pods[0], mark)
	})
}

func rollOut(ctx context.Context, l *lab, random *rand.Rand) error {
	mark := fmt.Sprint(random.Uint64())
	if err := l.patchSpec(ctx, fmt.Sprintf(`{"pod":{"annotations":{%q:%q}}}`, annotation, mark)); err != nil {
		return err
	}
	return settle(ctx, l, 3, func(_ context.Context, pod core.Pod) error { return checkReplaced(pod, mark) })
}

func scale(ctx context.Context, l *lab, _ *rand.Rand) (err error) {
	for _, size := range []int{5, 3} {
		err = errors.Join(err, l.patchSpec(ctx, fmt.Sprintf(`{"replicas":%d}`, size)), settle(ctx, l, size, nil))
	}
	return err
}

// loseVolume deletes the volume and the pod of a random member, which may be the leader.
func loseVolume(ctx context.Context, l *lab, random *rand.Rand) error {
	name, claims := fmt.Sprint("kv-", random.IntN(3)), l.host.CoreV1().PersistentVolumeClaims(namespace)
	l.lostVolume.Store(name)
	old, err := claims.Get(ctx, "data-"+name, meta.GetOptions{})
	if err == nil {
		err = errors.Join(claims.Delete(ctx, old.Name, meta.DeleteOptions{}), l.host.CoreV1().Pods(namespace).Delete(ctx, name, meta.DeleteOptions{}))
	}
	if err != nil {
		return err
	}
	return settle(ctx, l, 3, func(ctx context.Context, pod core.Pod) error {
		claim, err := claims.Get(ctx, "data-"+pod.Name, meta.GetOptions{})
		if err == nil && claim.UID == old.UID {
			return fmt.Errorf("%s still has its old volume", pod.Name)
		}
		return err
	})
}

// stopMember keeps a random member down until it needs a snapshot. In a nearly full store, the
// snapshot does not fit alongside the member's data, and the operator must replace the member.
func stopMember(ctx context.Context, l *lab, random *rand.Rand) error {
	pods, err := awaitMembers(ctx, l)
	if err != nil {
		return err
	}
	at := random.IntN(3)
	stopped, other := pods[at], pods[(at+1)%3]
	err = whileStopped(ctx, l, stopped, func() error { return outrunLog(ctx, l, other) })
	return errors.Join(err, settle(ctx, l, 3, func(_ context.Context, pod core.Pod) error {
		if pod.Name == stopped.Name && numberAfter(readMetrics(pod), "etcd_snap_db_save_total_duration_seconds_count ") == 0 {
			return fmt.Errorf("%s has received no snapshot", pod.Name)
		}
		return nil
	}))
}

func awaitMembers(ctx context.Context, l *lab) (pods []core.Pod, err error) {
	err = within(ctx, time.Minute, func(ctx context.Context) (err error) {
		pods, err = l.readyPods(ctx, memberSelector, 3)
		return err
	})
	return pods, err
}

// whileStopped deletes the pod, and keeps its successor pending until work has returned.
func whileStopped(ctx context.Context, l *lab, stopped core.Pod, work func() error) error {
	// The member's volume binds it to its node. Backup Jobs need the other nodes.
	err := errors.Join(
		l.cordonNode(ctx, stopped.Spec.NodeName, true),
		l.host.CoreV1().Pods(namespace).Delete(ctx, stopped.Name, meta.DeleteOptions{}),
		within(ctx, time.Minute, func(ctx context.Context) error {
			pod, err := l.host.CoreV1().Pods(namespace).Get(ctx, stopped.Name, meta.GetOptions{})
			if err == nil && pod.UID == stopped.UID {
				return fmt.Errorf("%s has not stopped", pod.Name)
			}
			return err
		}))
	if err == nil {
		err = work()
	}
	return errors.Join(err, l.cordonNode(ctx, stopped.Spec.NodeName, false))
}

// outrunLog commits more entries than the members retain, and waits until they have trimmed their logs.
func outrunLog(ctx context.Context, l *lab, pod core.Pod) error {
	const entries = 5500
	client, err := l.dialMember(ctx, pod)
	if err != nil {
		return err
	}
	defer client.Close()
	bounded, cancel := context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	for range entries {
		if _, err := client.Delete(bounded, "absent"); err != nil {
			return err
		}
	}
	// Each compaction causes a checkpoint.
	if err := awaitCompaction(ctx, pod); err != nil {
		return err
	}
	sleep(ctx, 20*time.Second)
	return ctx.Err()
}

// awaitCompaction waits until the member's compaction revision rises.
func awaitCompaction(ctx context.Context, pod core.Pod) error {
	var first float64
	return within(ctx, compactionTimeout, func(context.Context) error {
		revision := numberAfter(readMetrics(pod), compactRevisionMetric)
		if first = cmp.Or(first, revision); revision <= first {
			return fmt.Errorf("%s has not compacted beyond revision %.0f", pod.Name, first)
		}
		return nil
	})
}

// renewCertificates requests a new name, and waits until every member serves a certificate for it.
func renewCertificates(ctx context.Context, l *lab, random *rand.Rand) error {
	name := fmt.Sprintf("kv-%d.test", random.Uint32())
	config, err := l.clientTLS(ctx, "kv", name)
	if err = errors.Join(err, l.patchSpec(ctx, fmt.Sprintf(`{"tls":{"extraSANs":[%q]}}`, name))); err != nil {
		return err
	}
	return settle(ctx, l, 3, func(ctx context.Context, pod core.Pod) error {
		connection, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", pod.Status.PodIP+":2379")
		if err != nil {
			return err
		}
		return connection.Close()
	})
}
