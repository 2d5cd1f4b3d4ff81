package rules

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// judged are etcd's rules and those of the chart that ask members for something. The last one is no alert: no rule asks for an alarm.
func judged(t *testing.T) []rule {
	all := slices.Clone(etcds)
	for _, own := range chart(t) {
		if !strings.Contains(own.Expr, "quorate_operator_") && !strings.Contains(own.Expr, "kubelet_") {
			all = append(all, rule{own.Alert, own.Expr, time.Duration(own.For)})
		}
	}
	return append(all, rule{alarm, `etcd_debugging_server_alarms{alarm_type="NOSPACE"} > 0`, time.Minute})
}

const alarm = "(the members show a no-space alarm)"

// expect compares the alerts that are on with those that belong to the state; of those in MAY the machine's speed decides.
func (r *recording) expect(t *testing.T, state string, fires []string, may ...string) {
	t.Helper()
	found := r.firing(t)
	// A member forecasts in real time, in which these tests write much faster than in the recording's time.
	may = append(may, "QuorateQuotaExhaustion")
	sure := slices.DeleteFunc(slices.Clone(found), func(name string) bool { return slices.Contains(may, name) })
	slices.Sort(fires)
	if !slices.Equal(sure, fires) {
		t.Errorf("%s: on are %q, want %q", state, found, fires)
	} else {
		t.Logf("%s: %q", state, found)
	}
}

func pause() { time.Sleep(50 * time.Millisecond) }

// TestMembersComeAndGo takes a cluster of three from health to the loss of every member, and back.
func TestMembersComeAndGo(t *testing.T) {
	t.Parallel()
	rules, c := judged(t), found(t, 3, nil)
	load := func() func() {
		return busy(t, 4, func(worker, turn int) {
			m := c.members[turn%3]
			err := c.put(m, fmt.Sprint("load-", worker, "-", turn%100), "some value")
			if err == nil {
				_, err = c.call(m, "kv/range", map[string][]byte{"key": []byte("load")}, "")
			}
			if err != nil {
				t.Errorf("a healthy cluster refuses a client: %v", err)
				time.Sleep(time.Second)
			}
			time.Sleep(2 * time.Millisecond)
		})
	}
	dashboard := panels(t)
	r, rest := record(c, append(slices.Clone(rules), dashboard...)), load()
	r.minutes(31, pause)
	rest()
	r.rules = rules
	r.expect(t, "healthy, under load", nil)
	r.draws(t, dashboard, "Errors by code")

	r = record(c, rules)
	turn := 0
	r.minutes(31, func() {
		if turn++; turn%4 == 0 {
			c.moveLeader()
		}
	})
	r.expect(t, "leadership moves every other minute", []string{"etcdHighNumberOfLeaderChanges", "QuorateLeaderChanges"})

	last := c.leader()
	others := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == last })
	r = record(c, rules)
	r.minutes(2, nil)
	c.stop(others[0])
	r.minutes(25, pause)
	one := []string{"etcdMembersDown", "QuorateMemberUnreachable", "QuorateQuorumAtRisk"}
	r.expect(t, "one of three is down", one)

	r = record(c, rules)
	c.stop(others[1])
	c.until("the last member knows that it leads no more", func() bool {
		status, err := c.call(last, "maintenance/status", struct{}{}, "")
		return err == nil && status["errors"] != nil
	})
	r.minutes(25, pause)
	two := append(one, "etcdInsufficientMembers", "etcdNoLeader", "QuorateNoLeader")
	r.expect(t, "two of three are down", two)

	r = c.refused(last, rules)
	failing := []string{"etcdHighNumberOfFailedProposals", "etcdHighNumberOfFailedGRPCRequests", "QuorateProposalsFail", "QuorateRequestsFail"}
	r.expect(t, "two of three are down, and clients write", append(failing, two...), "etcdGRPCRequestsSlow")

	r = record(c, rules)
	r.minutes(2, nil)
	c.stop(last)
	r.minutes(25, nil)
	r.expect(t, "all are down", []string{"etcdMembersDown", "etcdInsufficientMembers", "QuorateMemberUnreachable", "QuorateAllUnreachable"})

	for _, m := range c.members {
		c.start(m)
	}
	for _, m := range c.members {
		c.until(m.name+" serves again", func() bool { return c.put(m, "back", "") == nil })
	}
	r, rest = record(c, rules), load()
	r.minutes(31, pause)
	rest()
	r.expect(t, "all are back", nil)
}

// refused records half an hour in which clients write through a member without a quorum, and over five writes a second fail.
func (c *cluster) refused(last *member, rules []rule) *recording {
	var failed atomic.Int64
	rest := busy(c.t, 200, func(_, _ int) {
		if _, err := c.call(last, "kv/put", map[string][]byte{"key": []byte("k")}, "50m"); err == nil {
			c.t.Error("a write without a quorum was acknowledged")
		}
		failed.Add(1)
	})
	defer rest()
	r := record(c, rules)
	r.minutes(31, func() {
		enough := failed.Load() + 5*int64(interval/time.Second) + 30
		c.until("writes fail", func() bool { return failed.Load() >= enough })
	})
	return r
}

// moveLeader hands leadership to the next member and waits until that leads.
func (c *cluster) moveLeader() {
	from := c.leader()
	to := c.members[(slices.Index(c.members, from)+1)%len(c.members)]
	status, err := c.call(to, "maintenance/status", struct{}{}, "")
	if err == nil {
		_, err = c.call(from, "maintenance/transfer-leadership", map[string]any{"targetID": status["header"].(map[string]any)["member_id"]}, "")
	}
	if err != nil {
		c.t.Fatalf("leadership does not move: %v", err)
	}
	c.until("the next one leads", func() bool { return c.leader() == to })
}

// TestSpaceRunsOut fills a store to its quota and makes room again.
func TestSpaceRunsOut(t *testing.T) {
	t.Parallel()
	const quota = 8 << 20
	rules, c := judged(t), found(t, 1, nil, "--quota-backend-bytes", strconv.Itoa(quota))
	m, value, keys := c.members[0], strings.Repeat("v", 20<<10), 0
	fill := func(part float64) {
		for {
			status, err := c.call(m, "maintenance/status", struct{}{}, "")
			if err != nil {
				t.Fatal(err)
			}
			if size, _ := strconv.Atoi(status["dbSize"].(string)); float64(size) >= part*quota {
				return
			}
			if err := c.put(m, fmt.Sprint("fill-", keys), value); err != nil {
				t.Fatalf("refused below the quota: %v", err)
			}
			keys++
		}
	}
	r, part := record(c, rules), 0.0
	r.minutes(31, func() {
		part += 0.96 / 62
		fill(part)
	})
	r.expect(t, "fills within half an hour", []string{"etcdExcessiveDatabaseGrowth"})

	r = record(c, rules)
	r.minutes(25, nil)
	near := []string{"etcdDatabaseQuotaLowSpace", "QuorateQuotaNear"}
	r.expect(t, "96 % of the quota are used", near)

	c.until("the quota is reached", func() bool {
		keys++
		err := c.put(m, fmt.Sprint("fill-", keys), value)
		return err != nil && strings.Contains(err.Error(), "database space exceeded")
	})
	r = record(c, rules)
	r.minutes(25, func() { c.put(m, "one more", value) })
	r.expect(t, "no space, and clients write", append(near, alarm, "etcdHighNumberOfFailedGRPCRequests", "QuorateRequestsFail"))

	gone, err := c.call(m, "kv/deleterange", map[string][]byte{"key": []byte("fill-"), "range_end": []byte("fill.")}, "")
	if err == nil {
		_, err = c.call(m, "kv/compaction", map[string]any{"revision": gone["header"].(map[string]any)["revision"], "physical": true}, "")
	}
	if err != nil {
		t.Fatalf("a full store makes no room: %v", err)
	}
	c.until("writes go on", func() bool { return c.put(m, "again", value) == nil })
	r = record(c, rules)
	r.minutes(31, nil)
	r.expect(t, "there is room again", nil)
}

// TestLearnerStays adds a learner that nobody promotes.
func TestLearnerStays(t *testing.T) {
	t.Parallel()
	c := found(t, 1, nil)
	first, learner := c.members[0], c.place(filepath.Dir(c.members[0].dir))
	if _, err := c.call(first, "cluster/member/add", map[string]any{"peerURLs": []string{learner.peer}, "isLearner": true}, ""); err != nil {
		t.Fatal(err)
	}
	list := first.name + "=" + first.peer + "," + learner.name + "=" + learner.peer
	learner.flags = []string{"--initial-cluster", list, "--initial-cluster-state", "existing"}
	c.start(learner)
	c.until("the learner knows its leader", func() bool {
		status, err := c.call(learner, "maintenance/status", struct{}{}, "")
		return err == nil && status["leader"] != nil
	})
	r := record(c, judged(t))
	r.minutes(31, nil)
	r.expect(t, "a learner stays", []string{"QuorateLearnerStays"})
}

// TestOldLogIsDamaged has a follower ask for log that its leader's disk has lost.
func TestOldLogIsDamaged(t *testing.T) {
	t.Parallel()
	// Short files, and little of the log in memory.
	c := found(t, 3, []string{"QUORATE_TEST_SIZES=delta=65536,segment=65536"}, "--memory-limit", "256MiB")
	leader := c.leader()
	away := c.members[(slices.Index(c.members, leader)+1)%3]
	c.stop(away)
	for n := range 300 {
		if err := c.put(leader, fmt.Sprint("log-", n), strings.Repeat("v", 20<<10)); err != nil {
			t.Fatal(err)
		}
	}
	segments, err := filepath.Glob(leader.dir + "/member/wal/seg-*.wal")
	if err != nil || len(segments) < 3 {
		t.Fatalf("the log is in %q: %v", segments, err)
	}
	for _, segment := range segments[:len(segments)-1] {
		file, err := os.OpenFile(segment, os.O_WRONLY, 0)
		if err == nil {
			_, err = file.WriteAt(make([]byte, 4096), 16<<10)
			file.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r := record(c, judged(t))
	r.minutes(2, nil)
	c.start(away)
	c.until("the follower is back", func() bool { return c.put(away, "back", "") == nil })
	r.minutes(25, nil)
	r.expect(t, "old log cannot be read", []string{"QuorateLogUnreadable"})
}

// TestSlowDisk has one member's syncs take longer than any disk should.
func TestSlowDisk(t *testing.T) {
	t.Parallel()
	for _, slow := range []struct {
		state string
		env   []string
		fires []string
		may   []string
	}{
		{"syncs of the log take 0.6 s", []string{"DISK_LOG_MS=600"}, []string{"etcdHighFsyncDurations", "QuorateLogSyncSlow", "etcdGRPCRequestsSlow"}, nil},
		// Small deltas: the store is behind after a hundred writes, where it would take megabytes.
		{"the store is slower than the writes", []string{"DISK_ROWS_MS=100", "QUORATE_TEST_SIZES=delta=49152,segment=65536"},
			[]string{"etcdHighCommitDurations"}, []string{"etcdGRPCRequestsSlow"}},
	} {
		c := found(t, 1, slow.env)
		rest := busy(t, 8, func(worker, turn int) {
			if err := c.put(c.members[0], fmt.Sprint("load-", worker), strings.Repeat("v", 4<<10)); err != nil {
				t.Errorf("%s: a write is refused: %v", slow.state, err)
			}
		})
		r := record(c, judged(t))
		r.minutes(20, func() { time.Sleep(150 * time.Millisecond) })
		rest()
		r.expect(t, slow.state, slow.fires, slow.may...)
	}
}
