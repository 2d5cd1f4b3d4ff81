// The availability targets of each group of scenarios.

package main

import (
	"fmt"
	"time"
)

// A target limits what the client of all members sees. It may also lose no lease or controller.
type target struct {
	group     string
	maxFailed int
	maxGap    time.Duration
}

var (
	planned  = target{"planned", 0, 300 * time.Millisecond}
	crash    = target{"crash", 2, time.Second}
	disk     = target{"disk", 20, 1500 * time.Millisecond}
	peers    = target{"peers", 20, 2500 * time.Millisecond}
	peersMTU = target{"peers", 20, 4 * time.Second}
	// A frozen member cannot reject calls, so only the healthy members' clients count for failures.
	frozen = target{"frozen", 0, 2500 * time.Millisecond}
	// The limits come from a baseline trial with --reject-when-unavailable=false.
	neverWorse = target{group: "never-worse"}
	// Identical trials differ too much for a limit.
	unbounded = target{group: "unbounded"}
	// The scenario makes its own checks.
	protocol = target{group: "protocol"}
)

// withTolerance allows for the difference in failures between two identical trials.
func withTolerance(failed int) int { return failed + failed/10 + 2 }

// missedBy describes each limit that r exceeds.
func (t target) missedBy(r, baseline result) (missed []string) {
	limit := func(name string, value, maximum int) {
		if value > maximum {
			missed = append(missed, fmt.Sprintf("%s %d > %d", name, value, maximum))
		}
	}
	switch t {
	case protocol, unbounded:
		return nil
	case neverWorse:
		if baseline.Error != "" {
			return []string{"no baseline"}
		}
		limit("failed", r.All.Failed, withTolerance(baseline.All.Failed))
		limit("failed on single endpoints", r.Healthy.Failed+r.Victim.Failed, withTolerance(baseline.Healthy.Failed+baseline.Victim.Failed))
		return missed
	case frozen:
		limit("failed on healthy members", r.Healthy.Failed, t.maxFailed)
		limit("lost on healthy members", r.Healthy.LeasesLost+r.Healthy.ControllersLost, 0)
	default:
		limit("failed", r.All.Failed, t.maxFailed)
		limit("lost", r.All.LeasesLost+r.All.ControllersLost+r.Kubernetes.SchedulersLost, 0)
	}
	if r.All.WriteGap > t.maxGap {
		missed = append(missed, fmt.Sprintf("gap > %g s", t.maxGap.Seconds()))
	}
	return missed
}
