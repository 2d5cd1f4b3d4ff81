// Package rules has Prometheus' own parser and engine judge the alert rules of the operator's chart, and those of etcd's mixin.
//
// Here each case loads series, goes to a time, and says how many alerts the rule's expression gives there (its `for` is not
// waited out). A rule without a case of each kind, firing and quiet, fails the test.
package rules

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
)

const file = "../../charts/quorate-operator/files/alerts.yaml"

// Three members of the cluster demo/kv; NAME{...} VALUES a line, one value a minute.
const members = `load 1m
`

func series(name string, values ...string) string {
	text := ""
	for i, member := range []string{"kv-0", "kv-1", "kv-2"} {
		if i < len(values) && values[i] != "" {
			text += "  " + name + `{namespace="demo",job="kv",pod="` + member + `",instance="` + member + `:2381"} ` + values[i] + "\n"
		}
	}
	return text
}

func one(name, labels, values string) string {
	return "  " + name + `{namespace="demo",job="kv",pod="kv-0",instance="kv-0:2381",` + labels + `} ` + values + "\n"
}

type example struct {
	about  string
	load   string
	minute int
	alerts int
}

const up, leader, id = "up", "etcd_server_has_leader", "etcd_server_id"

const covered = "quorate_backup_covered_timestamp_seconds"

// peers has each member that answers tell of the list of members, VALUES of it being in there.
func peers(answer string, values ...string) string {
	text := ""
	for i, value := range values {
		text += "  etcd_network_known_peers" + fmt.Sprintf(`{namespace="demo",job="kv",pod="%s",instance="%s:2381",Local="1",Remote="%d"} `, answer, answer, i+1) + value + "\n"
	}
	return text
}

var listed = peers("kv-0", "1x60", "1x60", "1x60") + peers("kv-1", "1x60", "1x60", "1x60")

var whole = members + series(up, "1x60", "1x60", "1x60") + series(leader, "1x60", "1x60", "1x60") + series(id, "1x60", "1x60", "1x60") + listed

// kv-2 vanishes in minute 11: its scrapes fail and its other series end.
var twoLeft = members + series(up, "1x60", "1x60", "1x10 0x50") + series(leader, "1x60", "1x60", "1x10 stale") + series(id, "1x60", "1x60", "1x10 stale") + listed

// Its pod is gone altogether, so it is not even scraped.
var twoKnown = members + series(up, "1x60", "1x60", "1x10 stale") + series(leader, "1x60", "1x60", "1x10 stale") + series(id, "1x60", "1x60", "1x10 stale") + listed

// All three are down from minute 11 on; their pods are there.
var noneLeft = members + series(up, "1x10 0x300", "1x10 0x300", "1x10 0x300") + series(leader, "1x10 stale", "1x10 stale", "1x10 stale") + series(id, "1x10 stale", "1x10 stale", "1x10 stale")

// The cluster was put to sleep, or deleted, in minute 11.
var asleep = members + series(up, "1x10 stale", "1x10 stale", "1x10 stale") + series(leader, "1x10 stale", "1x10 stale", "1x10 stale") + series(id, "1x10 stale", "1x10 stale", "1x10 stale")

var examples = map[string][]example{
	"QuorateMemberUnreachable": {
		{"all there", whole, 30, 0},
		{"one is down", twoLeft, 30, 1},
		{"one has been down for three hours", members + series(up, "1x300", "1x300", "1x10 0x290") + series(id, "1x300", "1x300", "1x10 stale"), 200, 1},
		{"one never came up", members + series(up, "1x60", "1x60", "0x60") + series(id, "1x60", "1x60"), 30, 1},
		{"all have been down for three hours", noneLeft, 200, 1},
		{"asleep", asleep, 30, 0},
		{"something else is down", whole + `  up{namespace="demo",job="web",pod="web-0",instance="web-0:80"} 0x60` + "\n", 30, 0},
	},
	"QuorateAllUnreachable": {
		{"all there", whole, 30, 0},
		{"one is down", twoLeft, 30, 0},
		{"all are down", noneLeft, 30, 1},
		{"all have been down for three hours", noneLeft, 200, 1},
		{"asleep", asleep, 30, 0},
		{"something else is down", whole + `  up{namespace="demo",job="web",pod="web-0",instance="web-0:80"} 0x60` + "\n", 30, 0},
	},
	"QuorateNoLeader": {
		{"all see one", whole, 30, 0},
		{"two see none", members + series(leader, "0x60", "0x60", "1x60"), 30, 2},
	},
	"QuorateQuorumAtRisk": {
		{"all there", whole, 30, 0},
		{"one of three is down", twoLeft, 30, 1},
		{"one of three is gone", twoKnown, 30, 1},
		{"a lone member has no majority to lose", members + series(leader, "1x60") + series(id, "1x60"), 30, 0},
		{"scaled from three to one just now", members + series(leader, "1x60", "1x10 stale", "1x10 stale") + series(id, "1x60", "1x10 stale", "1x10 stale") + peers("kv-0", "1x60", "1x10 stale", "1x10 stale"), 30, 0},
		{"scaled from five to three just now", members + series(leader, "1x60", "1x60", "1x60") + series(id, "1x60", "1x60", "1x60") + `  etcd_server_id{namespace="demo",job="kv",pod="kv-3"} 1x10 stale
  etcd_server_id{namespace="demo",job="kv",pod="kv-4"} 1x10 stale
` + peers("kv-0", "1x60", "1x60", "1x60", "1x10 stale", "1x10 stale"), 30, 0},
	},
	"QuorateLeaderChanges": {
		{"one in an hour", members + series("etcd_server_leader_changes_seen_total", "1x30 2x30"), 40, 0},
		{"one a minute", members + series("etcd_server_leader_changes_seen_total", "0+1x60"), 40, 1},
	},
	"QuorateProposalsFail": {
		{"none", members + series("etcd_server_proposals_failed_total", "3x60"), 40, 0},
		{"six a minute", members + series("etcd_server_proposals_failed_total", "0+6x60"), 40, 1},
	},
	"QuorateLogSyncSlow": {
		{"fast", members + one("etcd_disk_wal_fsync_duration_seconds_bucket", `le="0.008"`, "0+100x60") + one("etcd_disk_wal_fsync_duration_seconds_bucket", `le="1.024"`, "0+100x60") + one("etcd_disk_wal_fsync_duration_seconds_bucket", `le="+Inf"`, "0+100x60"), 40, 0},
		{"slow", members + one("etcd_disk_wal_fsync_duration_seconds_bucket", `le="0.008"`, "0x60") + one("etcd_disk_wal_fsync_duration_seconds_bucket", `le="1.024"`, "0+100x60") + one("etcd_disk_wal_fsync_duration_seconds_bucket", `le="+Inf"`, "0+100x60"), 40, 1},
	},
	"QuorateLogUnreadable": {
		{"read whenever it was asked for", members + series("quorate_log_read_failures_total", "0x300", "0x300", "0x300"), 200, 0},
		{"once, three hours ago", members + series("quorate_log_read_failures_total", "0x300", "0x20 1x280", "0x300"), 200, 1},
		{"once, yesterday", members + series("quorate_log_read_failures_total", "0x300", "0x20 1x680"), 600, 0},
		{"before the start that is scraped", members + series("quorate_log_read_failures_total", "2x300"), 200, 0},
	},
	"QuorateRequestsFail": {
		{"clients' own faults", members + one("grpc_server_handled_total", `grpc_service="etcdserverpb.KV",grpc_code="OK"`, "0+100x60") + one("grpc_server_handled_total", `grpc_service="etcdserverpb.KV",grpc_code="Canceled"`, "0+100x60"), 40, 0},
		{"one in ten", members + one("grpc_server_handled_total", `grpc_service="etcdserverpb.KV",grpc_code="OK"`, "0+90x60") + one("grpc_server_handled_total", `grpc_service="etcdserverpb.KV",grpc_code="Unavailable"`, "0+10x60"), 40, 1},
	},
	"QuorateQuotaNear": {
		{"half", members + series("quorate_quota_usage_bytes", "50x60") + series("etcd_server_quota_backend_bytes", "100x60"), 30, 0},
		{"nine tenths", members + series("quorate_quota_usage_bytes", "90x60") + series("etcd_server_quota_backend_bytes", "100x60"), 30, 1},
		{"no quota", members + series("quorate_quota_usage_bytes", "90x60") + series("etcd_server_quota_backend_bytes", "0x60"), 30, 0},
		{"protected history", members + series("quorate_quota_usage_bytes", "90x60") + series("etcd_server_quota_backend_bytes", "100x60") + series("quorate_quota_protection_enabled", "1x60"), 30, 0},
		{"protected and full", members + series("quorate_quota_usage_bytes", "99x60") + series("etcd_server_quota_backend_bytes", "100x60") + series("quorate_quota_protection_enabled", "1x60"), 30, 1},
	},
	"QuorateStoreFull": {
		{"has room", members + series("quorate_store_full", "0x60"), 30, 0},
		{"full", members + series("quorate_store_full", "1x60"), 30, 1},
	},
	"QuorateReclaimFailing": {
		{"recovered", members + series("quorate_reclaim_failing", "1x3 0x56"), 30, 0},
		{"failing", members + series("quorate_reclaim_failing", "1x60"), 30, 1},
	},
	"QuorateQuotaExhaustion": {
		{"in a day", members + one("quorate_quota_exhaustion_seconds", `resource="pods"`, "86400x60"), 30, 0},
		{"in an hour", members + one("quorate_quota_exhaustion_seconds", `resource="pods"`, "3600x60"), 30, 1},
	},
	"QuoratePrefixQuotaNear": {
		{"half", members + one("quorate_prefix_usage_bytes", `prefix="/a/"`, "50x60") + one("quorate_prefix_quota_bytes", `prefix="/a/"`, "100x60"), 30, 0},
		{"full", members + one("quorate_prefix_usage_bytes", `prefix="/a/"`, "99x60") + one("quorate_prefix_quota_bytes", `prefix="/a/"`, "100x60"), 30, 1},
	},
	"QuoratePrefixQuotaFileBroken": {
		{"valid", members + series("quorate_prefix_quota_file_broken", "0x60"), 30, 0},
		{"broken", members + series("quorate_prefix_quota_file_broken", "0x60", "1x60"), 30, 1},
	},
	"QuorateAuditRecordsDropped": {
		{"long ago", members + series("quorate_audit_records_dropped_total", "7x60"), 30, 0},
		{"dropping", members + series("quorate_audit_records_dropped_total", "0+5x60"), 30, 1},
	},
	"QuorateVolumeFilling": {
		{"half", volume("50x60"), 30, 0},
		{"nearly full", volume("5x60"), 30, 1},
		{"nearly full, of something else", members + `  kubelet_volume_stats_available_bytes{namespace="other",persistentvolumeclaim="data-web-0"} 5x60
  kubelet_volume_stats_capacity_bytes{namespace="other",persistentvolumeclaim="data-web-0"} 100x60
` + series(id, "1x60"), 30, 0},
	},
	"QuorateHistoryNotCompacted": {
		{"compacted", members + series("etcd_debugging_mvcc_current_revision", "30000000x60") + series("etcd_debugging_mvcc_compact_revision", "29000000x60"), 30, 0},
		{"not", members + series("etcd_debugging_mvcc_current_revision", "30000000x60") + series("etcd_debugging_mvcc_compact_revision", "0x60"), 30, 1},
	},
	"QuorateLearnerStays": {
		{"voters", members + series("etcd_server_is_learner", "0x60", "0x60", "0x60"), 30, 0},
		{"a learner", members + series("etcd_server_is_learner", "0x60", "0x60", "1x60"), 30, 1},
	},
	"QuorateOperatorAbsent": {
		{"one works", members + `  quorate_operator_leader{namespace="ops",pod="operator-a"} 1x60` + "\n" + `  quorate_operator_leader{namespace="ops",pod="operator-b"} 0x60` + "\n", 30, 0},
		{"two wait", members + `  quorate_operator_leader{namespace="ops",pod="operator-a"} 0x60` + "\n" + `  quorate_operator_leader{namespace="ops",pod="operator-b"} 0x60` + "\n", 30, 1},
		{"none is there", whole, 30, 1},
	},
	"QuorateOperatorFails": {
		{"conflicts", members + `  quorate_operator_reconciles_total{namespace="ops",pod="operator-a",outcome="conflict"} 0+9x60` + "\n", 30, 0},
		{"errors", members + `  quorate_operator_reconciles_total{namespace="ops",pod="operator-a",outcome="error"} 0+1x60` + "\n", 30, 1},
	},
	"QuorateClusterStalled": {
		{"goes on", members + condition("Stalled", "0x60"), 30, 0},
		{"for a moment", members + condition("Stalled", "0x20 1x5 0x60"), 30, 0},
		{"waits", members + condition("Stalled", "1x60"), 30, 1},
	},
	"QuorateQuorumDependsOnNode": {
		{"only a zone is critical", members + critical(`zone="a"`), 30, 0},
		{"a node and its zone are critical", members + critical(`node="n1"`) + critical(`zone="a"`), 30, 1},
	},
	"QuorateQuorumDependsOnZone": {
		{"only a node is critical", members + critical(`node="n1"`), 30, 0},
		{"two zones are critical", members + critical(`zone="a"`) + critical(`zone="b"`), 30, 2},
	},
	"QuorateQuotaExceedsVolume": {
		{"fits", members + condition("QuotaFits", "1x60"), 30, 0},
		{"exceeds", members + condition("QuotaFits", "0x60"), 30, 1},
	},
	"QuorateStoppedWithoutBackup": {
		{"backed up", members + condition("BackedUp", "1x60"), 30, 0},
		{"not backed up", members + condition("BackedUp", "0x60"), 30, 1},
	},
	"QuorateCertificatesNotReady": {
		{"ready", members + condition("CertificatesReady", "1x60"), 30, 0},
		{"not renewed", members + condition("CertificatesReady", "0x60"), 30, 1},
	},
	"QuorateCARotationPending": {
		{"no rotation", members + condition("CertificatesReady", "1x60"), 30, 0},
		{"announced", members + `  quorate_operator_cluster_ca_rotation_timestamp_seconds{namespace="demo",cluster="kv"} 900000x60`, 30, 1},
	},
	"QuorateCertificateExpires": {
		{"renewed in time", members + certificate("0x20 72000x40", "108000x20 180000x40"), 60, 0},
		{"made for a day and a half, which is nearly over", members + certificate("0x2000", "108000x2000"), 1700, 1},
		{"expired", members + certificate("0x60", "600x60"), 30, 1},
	},
	"QuorateBackupRefuted": {
		{"all proved", members + `  quorate_operator_backup_verifications_total{pod="operator-a",outcome="verified"} 0+1x60` + "\n", 30, 0},
		{"one refuted", members + `  quorate_operator_backup_verifications_total{pod="operator-a",outcome="failed"} 0x20 1x40` + "\n", 30, 1},
	},
	"QuorateBackupBehind": {
		{"up to date", members + `  quorate_operator_backup_incremental_covered_timestamp_seconds{namespace="demo",schedule="nightly"} 0+60x60` + "\n", 30, 0},
		{"stands still", members + `  quorate_operator_backup_incremental_covered_timestamp_seconds{namespace="demo",schedule="nightly"} 60x60` + "\n", 30, 1},
	},
	"QuorateBackupStale": {
		{"no member has the flag", whole, 30, 0},
		{"up to date", members + series(covered, "0+60x60", "0x60", "0x60"), 30, 0},
		{"the leader has just died", members + series(covered, "0+60x28 stale", "0x60", "0x60"), 30, 0},
		{"the leader has just changed", members + series(covered, "0+60x28 0x30", "0x60", "0x60"), 30, 0},
		{"the next leader continues", members + series(covered, "0+60x20 0x40", "0x20 1260+60x40", "0x60"), 30, 0},
		{"stands still", members + series(covered, "600x60", "0x60", "0x60"), 30, 1},
		{"never worked", members + series(covered, "0x60", "0x60", "0x60"), 30, 1},
		{"the next leader lacks the flag", members + series(covered, "0+60x20 0x40", "", "0x60"), 30, 1},
		{"stands still in the future", members + series(covered, "9000000x60", "0x60", "0x60"), 30, 1},
		{"the clock was corrected", members + series(covered, "9000000x20 1260+60x40", "0x60", "0x60"), 30, 0},
		{"turned off", members + series(covered, "0+60x20 stale", "0x20 stale", "0x20 stale"), 30, 0},
	},
	"QuorateBackupAgentFails": {
		{"recovered", members + series("quorate_backup_failing", "1x20 0x40", "0x60"), 30, 0},
		{"fails", members + series("quorate_backup_failing", "1x60", "0x60"), 30, 1},
	},
	"QuorateBackupClockWrong": {
		{"corrected", members + series("quorate_backup_clock_error", "1x20 0x40", "0x60"), 30, 0},
		{"wrong", members + series("quorate_backup_clock_error", "1x60", "0x60"), 30, 1},
	},
	"QuorateBackupMissing": {
		{"the next one is due in an hour", members + `  quorate_operator_backup_due_timestamp_seconds{namespace="demo",schedule="nightly"} 5400x200` + "\n", 30, 0},
		{"one is being made", members + `  quorate_operator_backup_due_timestamp_seconds{namespace="demo",schedule="nightly"} 5400x200` + "\n", 120, 0},
		{"none has been made for more than two hours", members + `  quorate_operator_backup_due_timestamp_seconds{namespace="demo",schedule="nightly"} 600x200` + "\n", 140, 1},
	},
}

func condition(kind, values string) string {
	return `  quorate_operator_cluster_condition{namespace="demo",cluster="kv",condition="` + kind + `"} ` + values + "\n"
}

func critical(domain string) string {
	return `  quorate_operator_cluster_critical_domain{namespace="demo",cluster="kv",` + domain + "} 1x60\n"
}

func certificate(from, until string) string {
	return one("quorate_certificate_not_before_timestamp_seconds", `listener="client"`, from) + one("quorate_certificate_expiration_timestamp_seconds", `listener="client"`, until)
}

func volume(left string) string {
	return members + `  kubelet_volume_stats_available_bytes{namespace="demo",persistentvolumeclaim="data-kv-0"} ` + left + `
  kubelet_volume_stats_capacity_bytes{namespace="demo",persistentvolumeclaim="data-kv-0"} 100x60
` + series(id, "1x60", "1x60", "1x60")
}

// chart reads the rules of the operator's chart.
func chart(t *testing.T) []rulefmt.Rule {
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	groups, errs := rulefmt.Parse(content, false, model.UTF8Validation, parser.NewParser(parser.Options{}), slog.New(slog.DiscardHandler))
	for _, err := range errs {
		t.Error(err)
	}
	if groups == nil {
		t.FailNow()
	}
	rules := []rulefmt.Rule{}
	for _, group := range groups.Groups {
		rules = append(rules, group.Rules...)
	}
	return rules
}

func TestAlerts(t *testing.T) {
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 100000, Timeout: time.Minute, LookbackDelta: 5 * time.Minute})
	defer engine.Close()
	tried := 0
	for _, rule := range chart(t) {
		cases := examples[rule.Alert]
		fires, quiet := false, false
		for _, c := range cases {
			fires, quiet = fires || c.alerts > 0, quiet || c.alerts == 0
			t.Run(rule.Alert+"/"+c.about, func(t *testing.T) { check(t, engine, rule.Expr, c) })
		}
		if !fires || !quiet {
			t.Errorf("%s has no example that fires and one that does not", rule.Alert)
		}
		tried++
	}
	if tried != len(examples) {
		t.Errorf("%d rules, but examples for %d", tried, len(examples))
	}
}

func check(t *testing.T, engine *promql.Engine, expression string, c example) {
	storage := promqltest.LoadedStorage(t, c.load)
	defer storage.Close()
	at := time.Unix(0, 0).Add(time.Duration(c.minute) * time.Minute)
	query, err := engine.NewInstantQuery(context.Background(), storage, nil, expression, at)
	if err != nil {
		t.Fatal(err)
	}
	defer query.Close()
	result := query.Exec(context.Background())
	if result.Err != nil {
		t.Fatal(result.Err)
	}
	alerts, err := result.Vector()
	if err != nil {
		t.Fatal(err)
	}
	if len(alerts) != c.alerts {
		t.Errorf("%d alerts, want %d: %v", len(alerts), c.alerts, alerts)
	}
	for _, alert := range alerts {
		if math.IsNaN(alert.F) {
			t.Errorf("not a number: %v", alert)
		}
	}
}
