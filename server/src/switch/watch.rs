//! Watches a serving member until it must stop for an attempt.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use quorate_cli::switch::{Fence, PreparationRequest, Program};
use quorate_proto::entry::{Alarm, AlarmAction, AlarmKind, Command, command::Op};

use super::POLL_INTERVAL;
use super::agreement::{self, Report};
use super::gossip::{self, Gossip};
use super::record::{Record, Vote};
use crate::node::NodeHandle;
use crate::snapshot::{EtcdAlarms, EtcdMember};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A serving member's view of its cluster.
pub struct Watcher<'a> {
    gossip: &'a Arc<Gossip>,
    data_dir: &'a Path,
    own: Report,
    pub members: Vec<EtcdMember>,
    /// Why the member's settings forbid it to stop. To an attempt, it is then a member that is down.
    blocker: Option<String>,
    /// The last warning, so that each is logged once.
    warned: String,
}

impl<'a> Watcher<'a> {
    pub fn new(gossip: &'a Arc<Gossip>, data_dir: &'a Path, program: Program, record: Record, blocker: Option<String>) -> Self {
        let own = Report { program, record, ..Report::default() };
        Self { gossip, data_dir, own, members: Vec::new(), blocker, warned: String::new() }
    }

    /// Returns a vote once the member must stop.
    fn poll(&mut self, (cluster_id, member_id): (u64, u64), alarms: impl Iterator<Item = u64>) -> Option<Vote> {
        (self.own.cluster_id, self.own.member_id) = (cluster_id, member_id);
        let heard = self.gossip.exchange(&self.own, &self.members);
        let warning = if let Some(attempt) =
            agreement::attempt_to_join(&self.own, &self.members, alarms.filter_map(Fence::of), &heard)
        {
            let unknown = || self.members.is_empty().then(|| "it cannot list the members at its own peer URL".into());
            let record = Record { failure: None, stops: self.own.record.stops + 1, ..self.own.record.clone() };
            // A member that cannot write its record could not vote either.
            let Some(why) = self.blocker.clone().or_else(unknown).or_else(|| Some(record.store(self.data_dir).err()?.text)) else {
                return Some(Vote { attempt, cluster_id, member_id, members: self.members.clone(), ..Vote::default() });
            };
            format!("this member cannot take part in the switch: {why}. If no member does, run `quoratectl alarm disarm`")
        } else {
            agreement::advice_on_missed_switch(&self.own, &heard)?
        };
        if std::mem::replace(&mut self.warned, warning) != self.warned {
            tracing::warn!("{}", self.warned);
        }
        None
    }

    /// Reads etcd's WAL once. Returns a vote if the member must stop.
    pub fn poll_etcd(&mut self, alarms: &mut EtcdAlarms) -> Option<Vote> {
        let raised = alarms.poll().clone();
        self.poll(Some(alarms.ids()).filter(|(cluster_id, _)| *cluster_id != 0)?, raised.into_iter())
    }

    /// Watches the etcd whose peer URL is `url`, and passes the requests for a preparation to `preparer`.
    pub async fn watch_etcd(mut self, mut alarms: EtcdAlarms, url: &str, preparer: Sender<PreparationRequest>) -> Vote {
        let (latest, dial) = (parking_lot::Mutex::new(None), &self.gossip.dial);
        let list_members = async {
            loop {
                let members = gossip::etcd_members(dial, url).await;
                *latest.lock() = members;
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        let poll = async {
            loop {
                self.gossip.wait(POLL_INTERVAL).await;
                if let Some(members) = latest.lock().take() {
                    self.members = members;
                }
                if let Some(vote) = self.poll_etcd(&mut alarms) {
                    return vote;
                }
                let request = alarms.take_cleared().into_iter().filter_map(PreparationRequest::of).next_back();
                if let Some(request) = request.filter(|_| self.blocker.is_none()) {
                    let _ = preparer.send(request);
                }
            }
        };
        tokio::select! {
            vote = poll => vote,
            never = list_members => never,
        }
    }

    /// Watches Quorate. It also lifts stale fences.
    pub async fn watch_quorate(mut self, node: NodeHandle) -> Vote {
        let mut lifted: Option<Instant> = None;
        loop {
            let (status, alarms) = (node.status(), node.shared().alarms());
            let alarms = || alarms.iter().filter(|alarm| alarm.kind == AlarmKind::Corrupt).map(|alarm| alarm.member);
            self.members = node.shared().members().iter().cloned().map(Into::into).collect();
            if let Some(vote) = self.poll((status.cluster_id, status.member_id), alarms()) {
                return vote;
            }
            let stale =
                alarms().find(|id| Fence::of(*id).is_some_and(|fence| fence.is_stale(Program::Quorate, self.own.record.ended)));
            if let Some(member) = stale.filter(|_| lifted.is_none_or(|at| at.elapsed() > RETRY_INTERVAL)) {
                lifted = Some(Instant::now());
                let alarm = Alarm { action: AlarmAction::Clear.into(), member, kind: AlarmKind::Corrupt.into(), is_manual: false };
                let _ = tokio::time::timeout(RETRY_INTERVAL, node.propose(Command { op: Some(Op::Alarm(alarm)) })).await;
            }
            self.gossip.wait(POLL_INTERVAL).await;
        }
    }
}
