package main

import (
	"slices"
	"strings"
	"testing"
)

func TestChecksReportEachKindOfViolation(t *testing.T) {
	const a, b = watchedPrefix + "a", watchedPrefix + "b"
	for want, damage := range map[string]func(*history, store){
		"":                func(*history, store) {},
		"duplicate write": func(_ *history, s store) { s[a].Version = 2 },
		"lost write":      func(_ *history, s store) { delete(s, a) },
		"stale response":  func(h *history, _ store) { h.requests[1].revision = 1 },
		"missing event":   func(h *history, _ store) { h.watches[0] = h.watches[0][1:] },
		"unordered event": func(h *history, _ store) { slices.Reverse(h.watches[0]) },
	} {
		s := store{a: {Version: 1, CreateRevision: 2, ModRevision: 2}, b: {Version: 1, CreateRevision: 3, ModRevision: 3}}
		h := history{
			requests: []request{{key: a, revision: 2}, {minRevision: 2, revision: 2}},
			watches:  [][]event{{{revision: 2}, {revision: 3}}},
		}
		damage(&h, s)
		found := strings.Join(slices.Concat(s.checkDuplicates(), h.checkRequests(s), h.checkWatches(s)), "\n")
		if kind, _, _ := strings.Cut(found, ":"); kind != want {
			t.Errorf("want %q, got %q", want, found)
		}
	}
}
