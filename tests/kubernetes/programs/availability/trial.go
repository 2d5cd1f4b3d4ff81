// Runs one scenario: starts the cluster and the load, injects the fault, and collects the result.

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	health "google.golang.org/grpc/health/grpc_health_v1"
)

type trial struct {
	*cluster
	load
	victim     *member
	all        *client   // has every member as an endpoint
	singles    []*client // one per member, as with kubeadm's default
	began      time.Time // the start of the measurement
	violations []string
}

type result struct {
	All             summary
	Healthy, Victim summary // the single-endpoint clients
	Kubernetes      kubernetesSummary
	NewTerms        uint64
	TimerLag        time.Duration
	Violations      []string
	Error           string // set if the trial did not complete
}

func (r result) isSafe() bool { return r.Error == "" && len(r.Violations) == 0 }

func runTrial(c config) result {
	s := scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == c.Scenario })]
	if s.isSingleMember {
		c.Members = 1
	}
	t := &trial{cluster: startCluster(c, s.delaysDisk)}
	t.victim = t.members[s.victim]
	t.moveLeader(t.members[leader])
	var kube *kubernetes
	if c.Kube != "" {
		kube = startKubernetes(t)
	}
	t.startClients()
	time.Sleep(c.Settle)
	t.moveLeader(t.members[leader]) // A busy machine can cause an election during the warm-up.
	term := t.victim.status().RaftTerm

	t.locked(func() { t.began, t.timerLag = time.Now(), 0 })
	t.logProbes()
	s.inject(t)
	time.Sleep(c.Settle)
	ended := time.Now()
	t.stopping.Store(true)
	t.running.Wait()

	for _, m := range t.members {
		m.awaitReady()
	}
	r := t.evaluate(ended)
	r.NewTerms = t.victim.status().RaftTerm - term
	if s.keepsLeader && r.NewTerms > 0 {
		r.Violations = append(r.Violations, fmt.Sprintf("the follower's catch-up caused %d elections", r.NewTerms))
	}
	if kube != nil {
		kube.evaluate(&r)
	}
	fmt.Fprintf(t.createLog("result"), "%+v\n", r)
	return r
}

func (t *trial) startClients() {
	t.all = t.newClient(loadPrefix+"all/", t.members...)
	for _, m := range t.members {
		t.singles = append(t.singles, t.newClient(watchedPrefix+m.name+"/", m))
	}
	t.all.start(100, 10)
	for _, c := range t.singles {
		c.start(20, 2)
	}
}

// logProbes logs the victim's gRPC health and /readyz twice a second.
func (t *trial) logProbes() {
	file, began := t.createLog("probes"), t.began
	t.every(500*time.Millisecond, func(int) {
		sent := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		response, _ := health.NewHealthClient(t.victim.admin.ActiveConnection()).Check(ctx, &health.HealthCheckRequest{})
		code := t.victim.readyz()
		fmt.Fprintf(file, "sent=%.2f took=%.2f grpc=%v readyz=%d\n", sent.Sub(began).Seconds(), time.Since(sent).Seconds(), response.GetStatus(), code)
	})
}

func (t *trial) readStore() store {
	stored := store{}
	retry("list the keys", func(ctx context.Context) error {
		response, err := t.all.Get(ctx, loadPrefix, clientv3.WithPrefix())
		if err == nil {
			for _, kv := range response.Kvs {
				stored[string(kv.Key)] = kv
			}
		}
		return err
	})
	return stored
}

// evaluate checks and measures the histories, and logs each failed or slow request.
func (t *trial) evaluate(ended time.Time) result {
	m := measurement{from: t.began, to: ended, store: t.readStore(), acknowledged: map[int64]time.Time{}}
	clients := append([]*client{t.all}, t.singles...)
	// A watch may still be reconnecting.
	eventually(func() bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return !slices.ContainsFunc(clients, func(c *client) bool { return len(c.checkWatches(m.store)) > 0 })
	})

	t.mu.Lock()
	defer t.mu.Unlock()
	file := t.createLog("requests")
	violations := append(t.violations, m.store.checkDuplicates()...)
	for _, c := range clients {
		violations = slices.Concat(violations, c.checkRequests(m.store), c.checkWatches(m.store))
		if !slices.ContainsFunc(c.requests, request.isAcknowledgedWrite) {
			violations = append(violations, "no write succeeded under "+c.prefix)
		}
		for _, r := range c.requests {
			if r.isAcknowledgedWrite() {
				m.acknowledged[r.revision] = r.done
			}
			if r.err != nil || r.isSlow() {
				fmt.Fprintf(file, "%s sent=%.2f took=%.2f write=%q error=%v\n", c.prefix, r.sent.Sub(t.began).Seconds(), r.done.Sub(r.sent).Seconds(), r.key, r.err)
			}
		}
	}
	victim := t.victim.number - 1
	return result{
		All:        m.summarize(t.all),
		Healthy:    m.summarize(slices.Concat(t.singles[:victim], t.singles[victim+1:])...),
		Victim:     m.summarize(t.singles[victim]),
		TimerLag:   t.timerLag,
		Violations: violations,
	}
}
