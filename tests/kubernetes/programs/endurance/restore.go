package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	schedulePath     = "quoratebackupschedules/flowing"
	restoredPath     = "quorateclusters/past"
	restoredSelector = "app.kubernetes.io/instance=past,apps.kubernetes.io/pod-index"
	// Exceeds the resolution of a restore's time.
	quietTime = 300 * time.Millisecond
)

type window struct{ From, Until time.Time }

// restoreFromOutage stops the incremental agent, restores a random time of that outage into a second
// cluster, and compares it with the objects that were acknowledged then.
func restoreFromOutage(ctx context.Context, l *lab, random *rand.Rand) (err error) {
	// No backup is pruned while this cluster waits for its data.
	body := `{"apiVersion":"quorate.io/v1alpha1","kind":"QuorateCluster","metadata":{"name":"past"},"spec":{"paused":true,
		"replicas":1,"resources":{"requests":{"cpu":"10m"}},"storage":{"whenDeleted":"Delete"},"bootstrap":{"restore":{"clusterName":"kv"}}}}`
	request := l.host.RESTClient().Post().AbsPath(resourcePath+"quorateclusters").SetHeader("Content-Type", "application/json")
	if err := request.Body([]byte(body)).Do(ctx).Error(); err != nil {
		return err
	}
	began := time.Now()
	if last := l.lastRestore.Load(); last != nil && !isPruningDue(*last, began) {
		began = last.From
	}
	l.lastRestore.Store(&window{From: began})
	defer func() {
		err = errors.Join(err, l.host.RESTClient().Delete().AbsPath(resourcePath+restoredPath).Do(ctx).Error(), awaitNoPods(ctx, l, restoredSelector))
		l.lastRestore.Store(&window{From: began, Until: time.Now()})
	}()

	var point time.Time
	var expected map[string]object
	err = errors.Join(l.patch(ctx, schedulePath, `{"suspend":true}`), awaitNoPods(ctx, l, "app.kubernetes.io/component=deltas"))
	sleep(ctx, time.Duration(1000+random.IntN(8000))*time.Millisecond)
	l.workload.whilePaused(func(objects map[string]object) {
		sleep(ctx, quietTime)
		point, expected = time.Now().UTC(), objects
		sleep(ctx, quietTime)
	})
	sleep(ctx, 3*time.Second)
	var schedule resource
	err = errors.Join(err, l.patch(ctx, schedulePath, `{"suspend":false}`), within(ctx, l.perVolumeGiB(eventTimeout), func(ctx context.Context) error {
		err := l.get(ctx, schedulePath, &schedule)
		if !slices.ContainsFunc(schedule.Status.Windows, func(w window) bool { return w.Until.After(point) }) {
			return errors.Join(err, fmt.Errorf("the windows %v end before %v", schedule.Status.Windows, point))
		}
		return err
	}))
	// The TTLs of the leases that began and ended during the outage are unknown.
	source := fmt.Sprintf(`{"paused":false,"bootstrap":{"restore":{"time":%q,"acceptDataLoss":true}}}`, point.Format(time.RFC3339Nano))
	if err = errors.Join(err, l.patch(ctx, restoredPath, source)); err != nil {
		return err
	}

	// A nearly full store may discard the history that the agent missed. The restore must then be rejected.
	isAdvertised := slices.ContainsFunc(schedule.Status.Windows, func(w window) bool { return !w.From.After(point) && w.Until.After(point) })
	log.Printf("restoring %d objects as of %s (in a window: %t)", len(expected), point.Format(time.TimeOnly), isAdvertised)
	return within(ctx, l.perVolumeGiB(eventTimeout), func(ctx context.Context) error {
		var restored resource
		getErr := l.get(ctx, restoredPath, &restored)
		if !isAdvertised && strings.Contains(restored.condition("Stalled").Message, "nearest restorable points") {
			return nil
		}
		pods, err := l.readyPods(ctx, restoredSelector, 1)
		if err = errors.Join(getErr, err); err != nil {
			return fmt.Errorf("%w: %s", err, restored.condition("Ready").Message)
		}
		seen, err := storedObjects(ctx, l, pods[0])
		return errors.Join(err, compare(expected, seen))
	})
}

func awaitNoPods(ctx context.Context, l *lab, selector string) error {
	return within(ctx, eventTimeout, func(ctx context.Context) error {
		_, err := l.readyPods(ctx, selector, 0)
		return err
	})
}
