//! What the health checks read of the member.

use crate::auth::SignIn;
use crate::gateway::{self, HealthSource, ReadFuture};
use crate::node::NodeHandle;
use quorate_proto::entry;
use std::sync::Arc;

/// What /health and its kin ask.
pub(super) struct HealthState(pub NodeHandle, pub Arc<SignIn>);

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
