// Command endurance loads the hosted control plane that tests/operator/endurance.sh installs.
//
// Each round moves the store to the next fill level, runs one event under load, and checks what a
// user sees. A fault does not end the run, so one run can report several.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"
)

// level is a size of the live objects, in percent of the quota, and their updates per second.
type level struct{ percent, updates int }

// isFull reports whether the writers create objects until the store rejects them.
func (l level) isFull() bool { return l.percent > 100 }

// The updates slow down as the store fills, so that the history of one list still fits.
var levels = []level{{50, 24}, {80, 16}, {93, 4}, {200, 1}, {65, 24}}

// A run of at most sliceDuration has only the rounds with the restore, the member faults and the long outage.
var sliceLevels = []level{levels[0], levels[0], levels[3]}

const (
	minRoundTime  = 45 * time.Second
	sliceDuration = 5 * time.Minute
)

// faults collects the violations. It logs only the first few of each kind.
type faults struct {
	mu     sync.Mutex
	counts map[string]int
}

// add records err unless it is nil.
func (f *faults) add(kind string, err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.counts[kind]++; f.counts[kind] <= 3 {
		log.Printf("FAILED %s: %v", kind, err)
	}
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}

// within repeats attempt until it succeeds, and returns its last error after limit.
func within(ctx context.Context, limit time.Duration, attempt func(context.Context) error) error {
	for deadline := time.Now().Add(limit); ; {
		bounded, cancel := context.WithTimeout(ctx, limit)
		err := attempt(bounded)
		cancel()
		switch {
		case err == nil:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("after %v: %w", limit, err)
		case !sleep(ctx, time.Second):
			return ctx.Err()
		}
	}
}

func run(ctx context.Context, l *lab, found *faults, duration time.Duration, seed uint64, chosen []int, samplesPath, upgrade string) error {
	w, err := startWorkload(ctx, l, found, seed)
	if err != nil {
		return err
	}
	l.workload = w
	m, err := startMonitor(ctx, l, w, found, samplesPath, upgrade != "")
	if err != nil {
		return err
	}
	random, deadline := rand.New(rand.NewPCG(seed, 0)), time.Now().Add(duration)
	if upgrade != "" {
		if err := runAndUpgrade(ctx, l, found, random, deadline.Add(-duration/2), upgrade); err != nil {
			return err
		}
	}
	var order []int
	rounds, levels := 0, levels
	if chosen != nil {
		deadline = time.Now()
	} else if duration <= sliceDuration {
		levels, deadline = sliceLevels, time.Now()
	}
	for ; rounds < cmp.Or(len(chosen), len(levels)) || time.Now().Before(deadline); rounds++ {
		if rounds%len(events) == 0 {
			order = random.Perm(len(events))
		}
		if rounds == 0 {
			for event := range 2 {
				at := slices.Index(order, event)
				order[event], order[at] = order[at], order[event]
			}
			// Every run stops a member of a full store, which only a replacement can repair.
			outage, full := slices.Index(order, len(events)-1), slices.IndexFunc(levels, level.isFull)
			order[outage], order[full] = order[full], order[outage]
		}
		began, level, event := time.Now(), levels[rounds%len(levels)], events[order[rounds%len(events)]]
		if chosen != nil {
			event = events[chosen[rounds]]
		}
		m.cycle.Store(int64(rounds / len(levels)))
		if err := w.moveTo(ctx, level); err != nil {
			found.add("fill level", err)
			break
		}
		log.Printf("round %d: %s at %d%% of the quota", rounds+1, event.name, 100*w.liveBytes.Load()/l.quota)
		found.add(event.name, event.run(ctx, l, random))
		log.Printf("round %d: checks", rounds+1)
		found.add("conditions", within(ctx, 90*time.Second, func(ctx context.Context) error { return checkConditions(ctx, l, level) }))
		found.add("alerts", within(ctx, time.Minute, func(ctx context.Context) error { return checkAlerts(ctx, l, level) }))
		w.whilePaused(func(objects map[string]object) { checkObjects(ctx, l, w.informer, objects, found) })
		sleep(ctx, minRoundTime-time.Since(began))
		l.lostVolume.Store("")
	}
	m.finish(ctx, rounds/len(levels))
	return nil
}

func main() {
	minutes := flag.Int("minutes", 5, "no further round starts after this time; 5 or less selects three fixed rounds")
	seed := flag.Uint64("seed", 1, "determines the order of the events")
	samples := flag.String("samples", "samples.csv", "file that receives the measurements")
	evaluator := flag.String("evaluator", "", "the program of tests/alerts/active")
	rules := flag.String("rules", "", "the chart's alert rules")
	upgrade := flag.String("upgrade", "", "a Bash command that upgrades the installed older release; it runs after half of the time")
	names := flag.String("events", "", "comma-separated names of events, which replace the random ones; each gets one round")
	flag.Parse()
	log.SetOutput(os.Stdout)
	log.SetFlags(log.Ltime)
	chosen, err := findEvents(*names)
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	found := &faults{counts: map[string]int{}}
	l, err := connect(ctx, *evaluator, *rules)
	if err == nil {
		err = run(ctx, l, found, time.Duration(*minutes)*time.Minute, *seed, chosen, *samples, *upgrade)
	}
	cancel()
	found.add("setup", err)
	found.mu.Lock()
	if len(found.counts) > 0 {
		log.Fatalf("FAILED with seed %d: %v", *seed, found.counts)
	}
}
