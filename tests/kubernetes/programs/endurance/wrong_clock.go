package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The library tests/operator/shifted_clock.c maps this file in each container.
const clockShiftPath = "/dev/shm/clock-shift"

// The events take turns. A clock that was ahead has dated writes with the time of the restore that follows.
var clockShifts = []time.Duration{10 * time.Minute, -time.Minute}

// shiftLeaderClock sets the leader's clock wrong until the backup schedule reports it, and then
// corrects it. A restore to a time after the correction must still be exact.
func shiftLeaderClock(ctx context.Context, l *lab, random *rand.Rand) error {
	pod, p, err := findProcess(ctx, l, true)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(string(p)+"/root"+clockShiftPath, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	setShift := func(shift time.Duration) error {
		if _, err := file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(shift/time.Second)), 0); err != nil {
			return err
		}
		return awaitClockSkew(ctx, l, shift != 0)
	}
	shift := clockShifts[l.clockEvents%len(clockShifts)]
	l.clockEvents++
	log.Printf("shifting the clock of %s by %v", pod.Name, shift)
	if err := errors.Join(setShift(shift), setShift(0)); err != nil {
		return err
	}
	return restoreFromOutage(ctx, l, random)
}

func awaitClockSkew(ctx context.Context, l *lab, want bool) error {
	return within(ctx, 90*time.Second, func(ctx context.Context) error {
		var schedule resource
		err := l.get(ctx, schedulePath, &schedule)
		isSkew := func(c meta.Condition) bool { return c.Reason == "ClockSkew" }
		if err == nil && slices.ContainsFunc(schedule.Status.Conditions, isSkew) != want {
			return fmt.Errorf("want ClockSkew to be %t in %v", want, schedule.Status.Conditions)
		}
		return err
	})
}
