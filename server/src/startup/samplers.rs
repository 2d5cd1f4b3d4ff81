//! Fills the metrics that mirror the state of other modules.

use super::cluster_view::Certificates;
use crate::api;
use crate::config::{self, Config};
use crate::node::NodeHandle;
use crate::peer::Transport;
use crate::telemetry::{Family, Metrics, Total, instrument};
use crate::watch::WatchHub;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Lets the metrics page show how long certificates hold.
pub(super) fn observe_certificates(metrics: &Metrics, certificates: Certificates) {
    metrics.sample_with(move |m| {
        for (listener, tls) in &certificates {
            let Some(time) = tls.validity() else { continue };
            m.certificate_start.of(&[listener]).set(time.from.as_second() as f64);
            m.certificate_end.of(&[listener]).set(time.until.as_second() as f64);
        }
    });
}

/// Exports the state of the client ports' memory account.
pub(super) fn observe_memory(metrics: &Metrics, account: Arc<crate::net::MemoryAccount>) {
    metrics.sample_with(move |m| {
        m.client_memory_limit.set(account.update_limit() as f64);
        m.client_memory.set(account.used() as f64);
        m.client_memory_rejections.set(account.rejections());
    });
}

/// Counters of calls, with their times when the page is to show everything.
pub(super) fn counters(config: &Config, metrics: &Metrics) -> api::Counters {
    if !config.extensive_metrics {
        return api::Counters::default();
    }
    api::Counters::timed(|method| {
        let (service, name, kind) = method.labels();
        metrics.grpc_seconds.of(&[name, service, kind])
    })
}

/// Lets the metrics page read the modules' own numbers, at each request for it.
pub(super) fn observe(
    config: &Config,
    metrics: &Arc<Metrics>,
    node: &NodeHandle,
    hub: &Arc<WatchHub>,
    counters: &Arc<api::Counters>,
    peers: &Transport,
) {
    let status = node.status();
    Metrics::name(&metrics.server_id, &format!("{:x}", status.member_id));
    Metrics::name(&metrics.server_version, config::ETCD_VERSION);
    for (name, stage, on) in config.features.all() {
        metrics.feature_enabled.of(&[name, stage.name()]).set(flag(on));
    }
    // Below zero without a quota, as in etcd: rules divide by it.
    metrics.quota.set(config.quota_bytes.map_or(-1.0, |q| q as f64));
    let (node, watch, counters) = (node.clone(), hub.counters(), counters.clone());
    let (changes, peers) = (node.leader_change_count(), peers.clone());
    metrics.sample_with(move |m| {
        m.leader_changes.set(changes.load(Relaxed));
        show_consensus(m, &node);
        show_store(m, &node);
        m.watchers.set(watch.watchers() as f64);
        m.watch_streams.set(watch.streams() as f64);
        m.slow_watchers.set(watch.lagging() as f64);
        m.events.set(watch.events());
        m.pending_events.set(watch.pending() as f64);
        show_peers(m, &node, &peers);
        show_calls(m, &counters);
    });
}

fn flag(on: bool) -> f64 {
    if on { 1.0 } else { 0.0 }
}

fn show_consensus(m: &Metrics, node: &NodeHandle) {
    let s = node.status();
    m.has_leader.set(flag(s.leader != 0));
    m.is_leader.set(flag(s.is_leader));
    m.is_learner.set(flag(s.is_learner));
    m.proposals_committed.set(s.raft_index as f64);
    m.proposals_applied.set(s.applied_index as f64);
    m.last_change.set(node.shared().time_ms() as f64 / 1000.0);
    m.log_last_index.set(s.last_index as f64);
    m.log_last_term.set(s.last_term as f64);
    m.log_read_failures.set(node.log_read_failures());
    let (pending, failed) = node.proposals();
    m.proposals_pending.set(pending as f64);
    m.proposals_failed.set(failed);
    let version = node.shared().cluster_version();
    if !version.is_empty() {
        Metrics::name(&m.cluster_version, version.rsplit_once('.').map_or(version.as_str(), |(minor, _)| minor));
    }
}

fn show_store(m: &Metrics, node: &NodeHandle) {
    let store = node.store();
    let sizes = store.sizes();
    m.defrag_inflight.set(flag(store.is_reclaiming()));
    // Rows that were deleted do not count, so all that counts is in use.
    for size in [&m.db_size, &m.db_in_use, &m.quota_usage] {
        size.set(sizes.quota_usage as f64);
    }
    m.disk_bytes.set(sizes.on_disk as f64);
    m.disk_live.set(sizes.live as f64);
    m.read_transactions.set(sizes.pins as f64);
    instrument::zero(&m.alarms);
    for alarm in node.shared().alarms().iter() {
        m.alarms.of(&[alarm.kind.as_str_name().trim_start_matches("ALARM_KIND_"), &format!("{:x}", alarm.member)]).set(1.0);
    }
    m.compact_revision.set(store.compact_revision() as f64);
    m.current_revision.set(store.revision() as f64);
    m.keys.set(store.live_keys() as f64);
    m.auth_revision.set(node.shared().auth().table().revision() as f64);
    m.puts.set(store.stats.puts.load(Relaxed));
    m.put_bytes.set(store.stats.put_bytes.load(Relaxed) as f64);
    m.deletes.set(store.stats.deletes.load(Relaxed));
    m.ranges.set(store.stats.ranges.load(Relaxed));
    m.txns.set(store.stats.txns.load(Relaxed));
    m.compaction_keys.set(store.stats.compacted_rows.load(Relaxed));
}

fn show_peers(m: &Metrics, node: &NodeHandle, peers: &Transport) {
    let own = node.status().member_id;
    let local = format!("{:x}", own);
    instrument::zero(&m.known_peers);
    instrument::zero(&m.active_peers);
    for member in node.shared().members().iter() {
        let id = format!("{:x}", member.id);
        m.known_peers.of(&[&local, &id]).set(1.0);
        if member.id != own {
            m.active_peers.of(&[&local, &id]).set(0.0);
        }
    }
    for id in peers.connected() {
        m.active_peers.of(&[&local, &format!("{id:x}")]).set(1.0);
    }
    for (id, count) in peers.counts() {
        let id = format!("{id:x}");
        m.peer_sent.of(&[&id]).set(count.sent_bytes());
        m.peer_received.of(&[&id]).set(count.received_bytes());
        m.peer_send_failures.of(&[&id]).set(count.sent_failures());
        m.peer_receive_failures.of(&[&id]).set(count.received_failures());
        m.disconnected_peers.of(&[&local, &id]).set(count.disconnects());
        let (going, sent, unsent) = count.snapshots_sent.read();
        m.snapshot_sending.of(&[&id]).set(going as f64);
        m.snapshot_send_success.of(&[&id]).set(sent);
        m.snapshot_send_failures.of(&[&id]).set(unsent);
        let (coming, taken, untaken) = count.snapshots_received.read();
        m.snapshot_receiving.of(&[&id]).set(coming as f64);
        m.snapshot_receive_success.of(&[&id]).set(taken);
        m.snapshot_receive_failures.of(&[&id]).set(untaken);
    }
}

fn show_calls(m: &Metrics, counters: &api::Counters) {
    for row in counters.read() {
        let (service, method, kind) = row.method.labels();
        let labels = [method, service, kind];
        m.grpc_started.of(&labels).set(row.started);
        m.grpc_received.of(&labels).set(row.received);
        m.grpc_sent.of(&labels).set(row.sent);
        for (code, count) in row.handled.iter().enumerate() {
            m.grpc_handled.of(&[api::counters::CODE_NAMES[code], method, service, kind]).set(*count);
        }
    }
}
