// The scenarios. Each one injects a fault and returns after it has removed the fault.

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Indexes into cluster.members, by role at the start of the fault.
const leader, follower, otherFollower = 0, 1, 2

type scenario struct {
	name                       string
	target                     target
	inject                     func(*trial)
	victim                     int
	delaysDisk, isSingleMember bool
	keepsLeader                bool
}

var scenarios = slices.Concat(
	forBothRoles([]scenario{
		{name: "term", target: planned, inject: func(t *trial) { restart(syscall.SIGTERM, time.Second, t.victim) }},
		{name: "replace", target: planned, inject: replace},
		{name: "kill", target: crash, inject: kill},
		{name: "wal-slow", target: disk, inject: delayDisk(slowWAL), delaysDisk: true},
		{name: "wal-stall", target: disk, inject: delayDisk(stalledWAL), delaysDisk: true},
		{name: "disk-stall", target: disk, inject: delayDisk(stalledDisk), delaysDisk: true},
		{name: "disk-full", target: disk, inject: fillDisk},
		{name: "peers-cut", target: peers, inject: onPeerLinks(func(v, p *member) { dropBetween(v, p) })},
		{name: "one-way", target: peers, inject: onPeerLinks(func(v, p *member) { v.drop(sentBy(p)) })},
		{name: "port-in", target: peers, inject: onPeerLinks(func(v, p *member) { v.drop(sentBy(p), toPeerPort) })},
		{name: "port-out", target: peers, inject: onPeerLinks(func(v, p *member) { p.drop(sentBy(v), toPeerPort) })},
		{name: "loss", target: peers, inject: onPeerLinks(func(v, p *member) { dropBetween(v, p, oneInFive) })},
		{name: "mtu", target: peersMTU, inject: onPeerLinks(dropLargePackets)},
		{name: "pause", target: frozen, inject: pause},
		{name: "blackhole", target: frozen, inject: onNetwork(func(t *trial) { t.victim.disconnect() })},
	}),
	[]scenario{
		{name: "link-to-leader", target: peers, inject: cutLinkTo(leader), victim: follower},
		{name: "link-to-follower", target: peers, inject: cutLinkTo(otherFollower), victim: follower},
		{name: "flap-follower", target: peers, inject: flap, victim: follower},
		{name: "behind-follower", target: planned, inject: fallBehind, victim: follower, keepsLeader: true},
		{name: "rolling", target: planned, inject: restartAll},
		{name: "move-leader", target: planned, inject: rotateLeader},
		{name: "none", target: planned, inject: func(t *trial) { time.Sleep(t.Fault) }},

		{name: "election", target: neverWorse, inject: kill},
		{name: "single-stall", target: neverWorse, inject: stallBriefly, delaysDisk: true, isSingleMember: true},
		{name: "all-slow", target: neverWorse, inject: slowAllDisks, delaysDisk: true},
		{name: "all-full", target: neverWorse, inject: fillAllDisks},
		{name: "overload", target: neverWorse, inject: overload},
		{name: "quorum-lost", target: neverWorse, inject: loseQuorum},

		{name: "all-lossy", target: unbounded, inject: onNetwork(losePacketsOnAllLinks)},
		{name: "slow-leader-one-down", target: unbounded, inject: slowLeaderWithoutSpare, delaysDisk: true},
		{name: "all-very-slow", target: unbounded, inject: slowSharedStorage, delaysDisk: true},

		{name: "retry", target: protocol, inject: checkRejectedWritesAreRetried, victim: follower, delaysDisk: true},
		{name: "burst", target: protocol, inject: checkBurstIsForwarded, victim: follower},
	},
)

func forBothRoles(templates []scenario) (expanded []scenario) {
	for _, template := range templates {
		for victim, suffix := range []string{leader: "-leader", follower: "-follower"} {
			s := template
			s.name, s.victim = s.name+suffix, victim
			expanded = append(expanded, s)
		}
	}
	return expanded
}

// ---- Processes and membership

func restart(signal syscall.Signal, downtime time.Duration, members ...*member) {
	for _, m := range members {
		m.stop(signal)
	}
	time.Sleep(downtime)
	for _, m := range members {
		m.start("existing")
	}
	for _, m := range members {
		m.awaitReady()
	}
}

func kill(t *trial) { restart(syscall.SIGKILL, 4*time.Second, t.victim) }

// loseQuorum kills a majority. The leader survives.
func loseQuorum(t *trial) { restart(syscall.SIGKILL, 10*time.Second, t.members[t.Members/2:]...) }

func restartAll(t *trial) {
	for _, m := range t.members {
		restart(syscall.SIGTERM, time.Second, m)
		time.Sleep(4 * time.Second)
	}
}

func rotateLeader(t *trial) {
	for i := range 10 {
		t.moveLeader(t.members[(i+1)%t.Members])
		time.Sleep(time.Second)
	}
}

func pause(t *trial) {
	must(t.victim.process.Signal(syscall.SIGSTOP))
	time.Sleep(t.Fault)
	must(t.victim.process.Signal(syscall.SIGCONT))
}

func replace(t *trial) {
	v := t.victim
	admin, id := v.peers()[0].admin, v.status().Header.MemberId
	retry("remove the member", func(ctx context.Context) error { return errorOf(admin.MemberRemove(ctx, id)) })
	time.Sleep(3 * time.Second)
	v.stop(syscall.SIGTERM)
	must(os.RemoveAll(v.dir + "/data"))
	retry("add a learner", func(ctx context.Context) error {
		added, err := admin.MemberAddAsLearner(ctx, []string{v.url(peerPort)})
		if err == nil {
			id = added.Member.ID
		}
		return err
	})
	v.start("existing")
	time.Sleep(8 * time.Second)
	retry("promote the learner", func(ctx context.Context) error { return errorOf(admin.MemberPromote(ctx, id)) })
}

// fallBehind restarts the victim with a 40 MiB backlog on a slow link. This stands for a larger
// backlog on a faster link.
func fallBehind(t *trial) {
	t.victim.stop(syscall.SIGTERM)
	writeBallast(t.victim.peers()[0], 40)
	defer t.victim.throttlePeers("16mbit")()
	t.began = time.Now()
	t.victim.start("existing")
	time.Sleep(t.Fault)
}

// overload adds 2,000 writers that never pause. Their own failures are not counted.
func overload(t *trial) {
	flood := connect(t.members)
	defer flood.Close()
	ctx, cancel := context.WithTimeout(context.Background(), t.Fault)
	defer cancel()
	var writers sync.WaitGroup
	for i := range 2000 {
		writers.Go(func() {
			for ctx.Err() == nil {
				flood.Put(ctx, fmt.Sprint("/flood/", i), strings.Repeat("v", 256))
			}
		})
	}
	writers.Wait()
}

// ---- Network

func onNetwork(damage func(*trial)) func(*trial) {
	return func(t *trial) {
		damage(t)
		time.Sleep(t.Fault)
		t.healNetwork()
	}
}

func onPeerLinks(damage func(victim, peer *member)) func(*trial) {
	return onNetwork(func(t *trial) {
		for _, peer := range t.victim.peers() {
			damage(t.victim, peer)
		}
	})
}

func cutLinkTo(peer int) func(*trial) {
	return onNetwork(func(t *trial) { dropBetween(t.victim, t.members[peer]) })
}

func losePacketsOnAllLinks(t *trial) {
	for _, m := range t.members {
		for _, peer := range m.peers() {
			m.drop(oneInFive, sentBy(peer))
		}
	}
}

// dropLargePackets also writes a value of a Pod's size, because the load's values fit the MTU.
func dropLargePackets(victim, peer *member) {
	dropBetween(victim, peer, aboveMTU)
	go peer.admin.Put(context.Background(), "/pod", strings.Repeat("v", 4096))
}

// flap makes the victim lose its leader three times. In between, the victim receives heartbeats
// and can forward writes, but cannot catch up.
func flap(t *trial) {
	fromLeader := sentBy(t.members[leader])
	t.victim.drop(fromLeader, aboveMTU)
	for range 3 {
		reconnect := t.victim.dropTemporarily(fromLeader, toPeerPort)
		time.Sleep(6 * time.Second)
		reconnect()
		for i := 0; i < 50 && t.victim.status().Leader == 0; i++ {
			time.Sleep(100 * time.Millisecond)
		}
	}
	t.healNetwork()
}

// ---- Disks

// A member notices a full disk only after it has used its preallocated WAL space.
const maxPreallocatedMiB = 140

func delayDisk(delay diskDelay) func(*trial) {
	return func(t *trial) {
		defer delay.apply(t.victim)()
		time.Sleep(t.Fault)
	}
}

func stallBriefly(t *trial) {
	defer stalledDisk.apply(t.victim)()
	time.Sleep(3 * time.Second)
}

func slowAllDisks(t *trial) {
	defer slowWAL.apply(t.members...)()
	time.Sleep(t.Fault)
}

// slowLeaderWithoutSpare leaves no quorum that could commit or elect without the leader's slow disk.
func slowLeaderWithoutSpare(t *trial) {
	defer diskDelay{onlyWALSyncs: true, perCall: 2200 * time.Millisecond}.apply(t.victim)()
	restart(syscall.SIGKILL, t.Fault, t.members[t.Members/2+1:]...)
}

func slowSharedStorage(t *trial) {
	defer diskDelay{onlyWALSyncs: true, perCall: 800 * time.Millisecond, jitter: time.Second}.apply(t.members...)()
	time.Sleep(t.Fault)
}

func fillDisk(t *trial) {
	t.victim.removeFreeSpace()
	writeBallast(t.victim.peers()[0], maxPreallocatedMiB)
	time.Sleep(t.Fault)
	freeDisks(t.victim)
}

// fillAllDisks times the fault from the last successful large write. The outage then has the same
// length whether the next write is rejected or times out.
func fillAllDisks(t *trial) {
	for _, m := range t.members {
		m.removeFreeSpace()
	}
	for i := range 2 * maxPreallocatedMiB {
		end := time.Now().Add(t.Fault)
		if within(t.Fault, func(ctx context.Context) error { return putHalfMiB(ctx, t.victim, i) }) != nil {
			time.Sleep(time.Until(end))
			freeDisks(t.members...)
			return
		}
	}
	must(fmt.Errorf("the full disks accepted %d MiB; raise maxPreallocatedMiB", maxPreallocatedMiB))
}

// freeDisks also restarts members that have exited, as etcd does on a full disk.
func freeDisks(members ...*member) {
	for _, m := range members {
		m.restoreFreeSpace()
		if m.hasExited() {
			m.start("existing")
		}
	}
}

func writeBallast(through *member, mebibytes int) {
	for i := range 2 * mebibytes {
		retry("write ballast", func(ctx context.Context) error { return putHalfMiB(ctx, through, i) })
	}
}

// putHalfMiB writes an incompressible value, after a pause that limits the rate to 25 MiB/s.
func putHalfMiB(ctx context.Context, through *member, n int) error {
	time.Sleep(20 * time.Millisecond)
	value := make([]byte, 512<<10)
	rand.Read(value)
	return errorOf(through.admin.Put(ctx, fmt.Sprint("/ballast/", n), string(value)))
}

// checkRejectedWritesAreRetried requires that no write fails once the victim's /readyz has returned
// 503. The disk stays stalled until the writes return, so only other members can complete them.
func checkRejectedWritesAreRetried(t *trial) {
	defer stalledDisk.apply(t.victim)()
	if !eventually(func() bool { return t.victim.readyz() == http.StatusServiceUnavailable }) {
		t.violations = append(t.violations, "/readyz did not return 503 on a stalled disk")
		return
	}
	const writes = 60
	var failed atomic.Int64
	var writers sync.WaitGroup
	t.all.rejectedWrites.Store(0)
	for i := range writes {
		writers.Go(func() {
			if t.all.write(fmt.Sprint(t.all.prefix, "retry-", i)) != nil {
				failed.Add(1)
			}
		})
	}
	writers.Wait()
	if n := failed.Load(); n > 0 {
		t.violations = append(t.violations, fmt.Sprintf("%d of %d writes failed after /readyz returned 503", n, writes))
	}
	if t.all.rejectedWrites.Load() == 0 {
		t.violations = append(t.violations, fmt.Sprintf("no write was rejected with %q", rejectionMessage))
	}
}

// checkBurstIsForwarded sends a follower more than the 32 MiB that it forwards at a time, faster
// than its link to the leader carries them. Each put must succeed, and be applied once.
func checkBurstIsForwarded(t *trial) {
	defer t.members[leader].throttlePeers("320mbit")()
	const puts = 64
	var failed atomic.Int64
	var writers sync.WaitGroup
	for i := range puts {
		writers.Go(func() {
			value := make([]byte, 1<<20)
			rand.Read(value)
			put := func(ctx context.Context) error {
				return errorOf(t.victim.admin.Put(ctx, fmt.Sprint("/burst/", i), string(value)))
			}
			if within(requestTimeout, put) != nil {
				failed.Add(1)
			}
		})
	}
	writers.Wait()
	var stored *clientv3.GetResponse
	retry("list the burst", func(ctx context.Context) (err error) {
		stored, err = t.victim.admin.Get(ctx, "/burst/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
		return err
	})
	appliedOnce := slices.DeleteFunc(stored.Kvs, func(kv *mvccpb.KeyValue) bool { return kv.Version != 1 })
	if failed.Load() > 0 || len(appliedOnce) != puts {
		t.violations = append(t.violations, fmt.Sprintf("of %d puts, %d failed and %d were applied once", puts, failed.Load(), len(appliedOnce)))
	}
}
