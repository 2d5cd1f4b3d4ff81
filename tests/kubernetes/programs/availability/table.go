// Prints the Markdown table. Each trial's result.log has the remaining measurements.

package main

import (
	"fmt"
	"strings"
	"time"
)

// A longer delay of this program's timers means that the machine was too busy to measure.
const maxTimerLag = 300 * time.Millisecond

func columns(c config) []string {
	names := []string{"Failed requests", "Longest write gap (s)", "Watch delay (s)", "Leases lost", "Controllers lost", "Failed, healthy members", "Failed, victim"}
	if c.Kube != "" {
		names = append(names, "Failed creates", "Schedulers lost")
	}
	return names
}

func printHeader(c config) {
	fmt.Printf("| Scenario | Server | %s | Remarks |\n", strings.Join(columns(c), " | "))
	fmt.Printf("|---|---|%s---|\n", strings.Repeat("--:|", len(columns(c))))
}

func printRow(c config, server string, r result, missed []string) {
	fmt.Printf("| %s | %s |", c.Scenario, server)
	if r.Error != "" {
		fmt.Printf("%s **Did not complete:** %s |\n", strings.Repeat(" |", len(columns(c))), r.Error)
		return
	}
	fmt.Printf(" %d | %.2f | %.1f | %d | %d | %d | %d |", r.All.Failed, r.All.WriteGap.Seconds(), r.All.WatchDelay.Seconds(),
		r.All.LeasesLost, r.All.ControllersLost, r.Healthy.Failed, r.Victim.Failed)
	if c.Kube != "" {
		fmt.Printf(" %d | %d |", r.Kubernetes.FailedCreates, r.Kubernetes.SchedulersLost)
	}
	var remarks []string
	if len(r.Violations) > 0 {
		remarks = append(remarks, fmt.Sprintf("**Violation** (1 of %d): %s", len(r.Violations), r.Violations[0]))
	}
	if len(missed) > 0 {
		remarks = append(remarks, "**Missed:** "+strings.Join(missed, ", "))
	}
	if r.TimerLag > maxTimerLag {
		remarks = append(remarks, fmt.Sprintf("busy machine (timers %.1f s late)", r.TimerLag.Seconds()))
	}
	fmt.Printf(" %s |\n", strings.Join(remarks, "; "))
}
