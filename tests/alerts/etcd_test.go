package rules

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
)

const failures = `grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"`

// What the rules of etcd's mixin ask, and for how long it must hold: docs/monitoring.md says that they work. states_test.go judges them
// on members that were driven into each state.
var etcds = []rule{
	{"etcdMembersDown", `(sum by (job) (up == bool 0) or count by (job) (sum by (job, To) (rate(etcd_network_peer_sent_failures_total[2m])) > 0.01)) > 0`, 20 * time.Minute},
	{"etcdInsufficientMembers", `sum by (job) (up == bool 1) < (count by (job) (up) + 1) / 2`, 3 * time.Minute},
	{"etcdNoLeader", `etcd_server_has_leader == 0`, time.Minute},
	{"etcdHighNumberOfLeaderChanges", `increase(max by (job) (etcd_server_leader_changes_seen_total)[15m:1m]) >= 4`, 5 * time.Minute},
	{"etcdHighNumberOfFailedGRPCRequests", failedRequests + ` > 1`, 10 * time.Minute},
	{"etcdHighNumberOfFailedGRPCRequests", failedRequests + ` > 5`, 5 * time.Minute},
	{"etcdGRPCRequestsSlow", `histogram_quantile(0.99, sum by (job, instance, grpc_service, grpc_method, le) (rate(grpc_server_handling_seconds_bucket{grpc_method!="Defragment",grpc_type="unary"}[5m]))) > 0.15`, 10 * time.Minute},
	{"etcdMemberCommunicationSlow", `histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket[5m])) > 0.15`, 10 * time.Minute},
	{"etcdHighNumberOfFailedProposals", `rate(etcd_server_proposals_failed_total[15m]) > 5`, 15 * time.Minute},
	{"etcdHighFsyncDurations", `histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5`, 10 * time.Minute},
	{"etcdHighFsyncDurations", `histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 1`, 10 * time.Minute},
	{"etcdHighCommitDurations", `histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 0.25`, 10 * time.Minute},
	{"etcdDatabaseQuotaLowSpace", `100 * last_over_time(etcd_mvcc_db_total_size_in_bytes[5m]) / last_over_time(etcd_server_quota_backend_bytes[5m]) > 95`, 10 * time.Minute},
	{"etcdExcessiveDatabaseGrowth", `predict_linear(etcd_mvcc_db_total_size_in_bytes[4h], 4 * 3600) > etcd_server_quota_backend_bytes`, 10 * time.Minute},
	{"etcdDatabaseHighFragmentationRatio", `etcd_mvcc_db_total_size_in_use_in_bytes / etcd_mvcc_db_total_size_in_bytes < 0.5 and etcd_mvcc_db_total_size_in_use_in_bytes > 104857600`, 10 * time.Minute},
}

const failedRequests = `100 * sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{` + failures + `}[5m]))
	/ sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total[5m]))`

// What would take a member days or gigabytes to show.
var made = map[string][]example{
	"etcdDatabaseQuotaLowSpace": {{"no quota", sizes("96x60", "-1x60"), 40, 0}},
	"etcdExcessiveDatabaseGrowth": {
		{"stays", sizes("5000x300", "10000x300"), 250, 0},
		{"grows by a sixth of the quota an hour", sizes("0+30x300", "10000x300"), 250, 1},
	},
	// All that counts is in use, so this one has nothing to say.
	"etcdDatabaseHighFragmentationRatio": {
		{"much of the disk is free", sizes("200000000x60", "1000000000x60") + series("quorate_db_disk_bytes", "900000000x60"), 40, 0},
	},
}

func sizes(size, quota string) string {
	return members + series("etcd_mvcc_db_total_size_in_bytes", size) + series("etcd_mvcc_db_total_size_in_use_in_bytes", size) +
		series("etcd_server_quota_backend_bytes", quota)
}

// TestEtcdsRules judges them on series that are made up, and that members have every metric they ask for.
func TestEtcdsRules(t *testing.T) {
	catalogue, err := os.ReadFile("../../server/src/telemetry/etcd_names.txt")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`\b(etcd|grpc)_[a-z]+_[a-z_]+`)
	labels := regexp.MustCompile(`\{[^}]*\}|by \([^)]*\)`)
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 100000, Timeout: time.Minute, LookbackDelta: 5 * time.Minute})
	defer engine.Close()
	for _, rule := range etcds {
		for _, name := range names.FindAllString(labels.ReplaceAllString(rule.asks, ""), -1) {
			if !strings.Contains(string(catalogue), "\n"+strings.TrimSuffix(name, "_bucket")+" ") {
				t.Errorf("%s asks for %s, which no member has", rule.name, name)
			}
		}
		for _, c := range made[rule.name] {
			t.Run(rule.name+"/"+c.about, func(t *testing.T) { check(t, engine, rule.asks, c) })
		}
	}
}
