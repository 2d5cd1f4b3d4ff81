package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	core "k8s.io/api/core/v1"
)

const (
	// The cycle of the samples that precede the end of the upgrade.
	olderCycle   = -1
	currentImage = "localhost/quorate:e2e"
)

// Release 0.2.0 can fill its volume at 50% to 65% of the quota, and does not hide a member's faults.
var (
	olderLevels = []level{{20, 24}, {30, 24}}
	olderEvents = []func(context.Context, *lab, *rand.Rand) error{rollOut, restartAPIServer, scale, renewCertificates}
)

// runAndUpgrade loads an older release until the deadline, and then runs script under load to upgrade it.
func runAndUpgrade(ctx context.Context, l *lab, found *faults, random *rand.Rand, deadline time.Time, script string) error {
	check := func(objects map[string]object) { checkObjects(ctx, l, l.workload.informer, objects, found) }
	for round := 0; round == 0 || time.Now().Before(deadline); round++ {
		began, level := time.Now(), olderLevels[round%len(olderLevels)]
		if err := l.workload.moveTo(ctx, level); err != nil {
			return err
		}
		log.Printf("round %d on the older release, at %d%% of the quota", round+1, level.percent)
		found.add("older release", olderEvents[round%len(olderEvents)](ctx, l, random))
		l.workload.whilePaused(check)
		sleep(ctx, minRoundTime-time.Since(began))
	}
	log.Print("upgrading the operator and the members")
	err := errors.Join(command("bash", "-c", script), settle(ctx, l, 3, func(_ context.Context, pod core.Pod) error {
		if image := pod.Spec.Containers[0].Image; image != currentImage {
			return fmt.Errorf("%s runs %s", pod.Name, image)
		}
		return nil
	}))
	l.workload.whilePaused(check)
	return err
}
