// The record of one client, its safety checks and its measurements.

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

type request struct {
	key         string // empty for a read
	sent, done  time.Time
	minRevision int64 // the highest revision that any client had received before sent
	revision    int64
	err         error
}

func (r request) isAcknowledgedWrite() bool { return r.key != "" && r.err == nil }
func (r request) isSlow() bool              { return r.done.Sub(r.sent) > time.Second }

type event struct {
	revision int64
	arrived  time.Time
}

type history struct {
	requests                                     []request // in order of completion
	watches                                      [][]event
	watchesCanceled, leasesLost, controllersLost int
}

// A store holds the load's keys at the end of a trial.
type store map[string]*mvccpb.KeyValue

func (s store) checkDuplicates() (violations []string) {
	for key, kv := range s {
		if kv.Version > 1 {
			violations = append(violations, fmt.Sprintf("duplicate write: %s at revisions %d and %d", key, kv.CreateRevision, kv.ModRevision))
		}
	}
	return violations
}

func (h *history) checkRequests(s store) (violations []string) {
	for _, r := range h.requests {
		if r.err == nil && r.revision < r.minRevision {
			violations = append(violations, fmt.Sprintf("stale response: revision %d after %d", r.revision, r.minRevision))
		}
		if kv := s[r.key]; r.isAcknowledgedWrite() && (kv == nil || r.revision < kv.CreateRevision || r.revision > kv.ModRevision) {
			violations = append(violations, fmt.Sprintf("lost write: %s at revision %d", r.key, r.revision))
		}
	}
	return violations
}

// checkWatches requires each watch to have every stored write once, in order of revision.
func (h *history) checkWatches(s store) (violations []string) {
	for _, events := range h.watches {
		received := map[int64]bool{}
		for i, e := range events {
			received[e.revision] = true
			if i > 0 && e.revision <= events[i-1].revision {
				violations = append(violations, fmt.Sprintf("unordered event: revision %d after %d", e.revision, events[i-1].revision))
			}
		}
		for key, kv := range s {
			if strings.HasPrefix(key, watchedPrefix) && !received[kv.ModRevision] {
				violations = append(violations, fmt.Sprintf("missing event: %s at revision %d", key, kv.ModRevision))
			}
		}
	}
	return violations
}

// A summary holds the measurements of a group of clients.
type summary struct {
	Requests, Failed                             int
	FailedButApplied                             int
	Slow                                         int           // succeeded after more than 1 s
	WriteP90                                     time.Duration // latency
	WriteGap                                     time.Duration // longest time in which a client completed no write
	WatchDelay                                   time.Duration // longest time from a write's response to its event
	WatchesCanceled, LeasesLost, ControllersLost int
}

// A measurement covers the time from the start of the fault to the end of the load.
type measurement struct {
	from, to     time.Time
	store        store
	acknowledged map[int64]time.Time // by revision
}

func (m measurement) summarize(clients ...*client) (s summary) {
	latencies := []time.Duration{0}
	for _, c := range clients {
		lastWrite := m.from
		for _, r := range c.requests {
			if r.done.Before(m.from) {
				continue
			}
			s.Requests++
			if r.err != nil {
				s.Failed++
				if m.store[r.key] != nil {
					s.FailedButApplied++
				}
			} else if r.isSlow() {
				s.Slow++
			}
			if r.key != "" {
				latencies = append(latencies, r.done.Sub(r.sent))
			}
			if r.isAcknowledgedWrite() && r.done.Before(m.to) {
				s.WriteGap, lastWrite = max(s.WriteGap, r.done.Sub(lastWrite)), r.done
			}
		}
		s.WriteGap = max(s.WriteGap, m.to.Sub(lastWrite))
		for _, e := range slices.Concat(c.watches...) {
			if done, ok := m.acknowledged[e.revision]; ok {
				s.WatchDelay = max(s.WatchDelay, min(e.arrived.Sub(done), e.arrived.Sub(m.from)))
			}
		}
		s.WatchesCanceled += c.watchesCanceled
		s.LeasesLost += c.leasesLost
		s.ControllersLost += c.controllersLost
	}
	slices.Sort(latencies)
	s.WriteP90 = latencies[len(latencies)*9/10]
	return s
}
