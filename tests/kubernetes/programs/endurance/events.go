package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	eventTimeout = 4 * time.Minute
	annotation   = "quorate.test/restart"
)

// Each event returns when its effect is complete and the cluster has three healthy members.
var events = []struct {
	name string
	run  func(context.Context, *lab, *rand.Rand) error
}{
	{"API server restart", restartAPIServer},
	{"rollout", rollOut},
	{"scaling", scale},
	{"lost volume", loseVolume},
	{"certificate renewal", renewCertificates},
}

// settle waits until the operator is idle, and size healthy members each pass check.
func settle(ctx context.Context, l *lab, size int, check func(context.Context, core.Pod) error) error {
	return within(ctx, eventTimeout, func(ctx context.Context) error {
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
	return within(ctx, eventTimeout, func(ctx context.Context) error {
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

// renewCertificates requests a new name, and waits until every member serves a certificate for it.
func renewCertificates(ctx context.Context, l *lab, random *rand.Rand) error {
	name := fmt.Sprintf("kv-%d.test", random.Uint32())
	config, err := l.clientTLS(ctx, name)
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
