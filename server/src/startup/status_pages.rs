//! What the HTTP pages and the metrics read of the other modules.

use super::cluster_view::{Certificates, ClusterObserver};
use crate::api;
use crate::auth::SignIn;
use crate::config::{self, Config};
use crate::gateway::{self, HealthSource, ReadFuture, StatusSources, Versions};
use crate::node::NodeHandle;
use crate::peer::Transport;
use crate::telemetry::Metrics;
use crate::v2::{Position, members::Membership};
use crate::watch::WatchHub;
use quorate_proto::entry;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// What /health and its kin ask.
struct HealthState(NodeHandle, Arc<SignIn>);

impl HealthSource for HealthState {
    /// A member that is set aside is ill itself; the others go on, and are well.
    fn alarms(&self) -> Vec<gateway::Alarm> {
        let shared = self.0.shared();
        let on = |kind| shared.has_alarm(kind);
        let no_space = on(entry::AlarmKind::Nospace).then_some(gateway::Alarm::NoSpace);
        let corrupt = (on(entry::AlarmKind::Corrupt) || self.0.is_fenced()).then_some(gateway::Alarm::Corrupt);
        no_space.into_iter().chain(corrupt).collect()
    }

    fn has_leader(&self) -> bool {
        self.0.has_leader()
    }

    fn waits_for_space(&self) -> bool {
        self.0.waits_for_space()
    }

    fn is_learner(&self) -> bool {
        self.0.status().is_learner
    }

    fn read(&self, linearizable: bool) -> ReadFuture<'_> {
        Box::pin(async move {
            if linearizable {
                tokio::select! {
                    biased;
                    Some(outage) = self.0.wait_for_outage(|outage| outage.is_some_and(|outage| outage.is_reported())) => {
                        return Err(format!("this member cannot serve: {}", outage.cause));
                    }
                    result = self.0.read_barrier() => result.map_err(|e| format!("etcdserver: {e}"))?,
                }
                self.1.lockout(self.0.shared().auth()).map_or(Ok(()), Err)?;
            }
            let probe = entry::Range { key: bytes::Bytes::from_static(b"health"), limit: 1, ..Default::default() };
            let store = self.0.store().clone();
            let read = move || store.range(&probe).map(|_| ()).map_err(|e| format!("etcdserver: mvcc: {e}"));
            if !self.0.store().has_slow_reads() {
                return read();
            }
            // Probes do not queue behind clients, because kubelet would restart a busy member.
            tokio::task::spawn_blocking(read).await.map_err(|e| e.to_string())?
        })
    }
}

pub(super) fn pages(config: &Config, node: &NodeHandle, metrics: &Arc<Metrics>, cluster: ClusterObserver) -> StatusSources {
    let versions = versions(node);
    let live = {
        let (node, client_cert_auth, backups) = (node.clone(), config.client_tls.cert_auth, cluster.backups.clone());
        move || {
            let (s, store) = (node.status(), node.store());
            let sizes = store.sizes();
            serde_json::json!({
                "version": config::VERSION,
                "member_id": format!("{:016x}", s.member_id),
                "cluster_id": format!("{:016x}", s.cluster_id),
                "leader": format!("{:016x}", s.leader),
                "term": s.term,
                "committed_index": s.raft_index,
                "applied_index": s.applied_index,
                "revision": store.revision(),
                "last_change": api::age::last_change(&node).map(|at| at.to_string()),
                "leaderless": api::age::of(&node),
                "compact_revision": store.compact_revision(),
                "gc_revision": store.swept_revision(),
                // Deprecated: its name of before.
                "swept_revision": store.swept_revision(),
                "bytes_on_disk": sizes.on_disk,
                "bytes_in_use": sizes.live,
                "quota_usage_bytes": sizes.quota_usage,
                "leases": node.shared().lease_count(),
                "members": node.shared().members().len(),
                "feature_level": node.shared().feature_level(),
                "recoveries": node.shared().recoveries().iter().map(|r| r.id.clone()).collect::<Vec<_>>(),
                "client_cert_auth": client_cert_auth,
                "pending_proposals": node.proposals().0,
                "log_read_failures": node.log_read_failures(),
                "backup": backups.as_ref().map(|backups| backups.status().to_json()),
            })
        }
    };
    StatusSources {
        health: Arc::new(HealthState(node.clone(), cluster.sign_in.clone())),
        metrics: metrics.clone(),
        versions,
        live: Arc::new(live),
        cluster: Arc::new(cluster),
    }
}

/// Lets the metrics page show how long certificates hold.
pub(super) fn observe_certificates(metrics: &Metrics, certificates: Certificates) {
    metrics.sample_with(move |m| {
        for (listener, tls) in &certificates {
            let Some(time) = tls.validity() else { continue };
            m.certificate_start.with(&[listener]).set(time.from.as_second() as f64);
            m.certificate_end.with(&[listener]).set(time.until.as_second() as f64);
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

/// Where this member stands, as the headers of the v2 API say it.
pub(super) fn position(node: &NodeHandle) -> Arc<dyn Fn() -> Position + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let status = node.status();
        Position { cluster_id: status.cluster_id, raft_index: status.raft_index, raft_term: status.term }
    })
}

/// Returns the source of the v2 API's membership endpoints.
pub(super) fn membership(node: &NodeHandle) -> Arc<dyn Fn() -> Membership + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let status = node.status();
        Membership { members: node.shared().members().to_vec(), own_id: status.member_id, leader_id: status.leader }
    })
}

/// What /version says of this member.
pub(super) fn versions(node: &NodeHandle) -> Arc<dyn Fn() -> Versions + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let cluster = Some(node.shared().cluster_version().to_string()).filter(|v| !v.is_empty());
        Versions { server: config::ETCD_VERSION.to_string(), storage: cluster.clone(), cluster }
    })
}

/// The member list as peers and tools read it from the peer port.
pub(super) fn members(node: &NodeHandle) -> Arc<dyn Fn() -> serde_json::Value + Send + Sync> {
    let node = node.clone();
    Arc::new(move || {
        let member = |m: &quorate_proto::state::Member| {
            let mut out = serde_json::json!({ "id": m.id, "peerURLs": m.peer_urls, "name": m.name, "clientURLs": m.client_urls });
            if m.learner {
                out["isLearner"] = true.into();
            }
            out
        };
        node.shared().members().iter().map(member).collect()
    })
}

/// Counters of calls, with their times when the page is to show everything.
pub(super) fn counters(config: &Config, metrics: &Metrics) -> api::Counters {
    if !config.extensive_metrics {
        return api::Counters::default();
    }
    api::Counters::timed(|method| {
        let (service, name, kind) = method.labels();
        metrics.grpc_seconds.with(&[name, service, kind])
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
        metrics.feature_enabled.with(&[name, stage.name()]).set(flag(on));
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
    m.alarms.reset();
    for alarm in node.shared().alarms().iter() {
        m.alarms.with(&[alarm.kind.as_str_name().trim_start_matches("ALARM_KIND_"), &format!("{:x}", alarm.member)]).set(1.0);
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
    m.known_peers.reset();
    m.active_peers.reset();
    for member in node.shared().members().iter() {
        let id = format!("{:x}", member.id);
        m.known_peers.with(&[&local, &id]).set(1.0);
        if member.id != own {
            m.active_peers.with(&[&local, &id]).set(0.0);
        }
    }
    for id in peers.connected() {
        m.active_peers.with(&[&local, &format!("{id:x}")]).set(1.0);
    }
    for (id, count) in peers.counts() {
        let id = format!("{id:x}");
        m.peer_sent.with(&[&id]).set(count.sent_bytes());
        m.peer_received.with(&[&id]).set(count.received_bytes());
        m.peer_send_failures.with(&[&id]).set(count.sent_failures());
        m.peer_receive_failures.with(&[&id]).set(count.received_failures());
        m.peer_round_trip.show(&[&id], count.round_trips().clone());
        m.disconnected_peers.with(&[&local, &id]).set(count.disconnects());
        let (going, sent, unsent) = count.snapshots_sent.read();
        m.snapshot_sending.with(&[&id]).set(going as f64);
        m.snapshot_send_success.with(&[&id]).set(sent);
        m.snapshot_send_failures.with(&[&id]).set(unsent);
        m.snapshot_send_seconds.show(&[&id], count.snapshots_sent.times().clone());
        let (coming, taken, untaken) = count.snapshots_received.read();
        m.snapshot_receiving.with(&[&id]).set(coming as f64);
        m.snapshot_receive_success.with(&[&id]).set(taken);
        m.snapshot_receive_failures.with(&[&id]).set(untaken);
        m.snapshot_receive_seconds.show(&[&id], count.snapshots_received.times().clone());
    }
}

fn show_calls(m: &Metrics, counters: &api::Counters) {
    for row in counters.read() {
        let (service, method, kind) = row.method.labels();
        let labels = [method, service, kind];
        m.grpc_started.with(&labels).set(row.started);
        m.grpc_received.with(&labels).set(row.received);
        m.grpc_sent.with(&labels).set(row.sent);
        for (code, count) in row.handled.iter().enumerate() {
            m.grpc_handled.with(&[api::counters::CODE_NAMES[code], method, service, kind]).set(*count);
        }
    }
}
