//! Members talking to members, on three channels a peer, so that nothing waits behind bulk.
//!
//! In: raft messages and forwarded proposals from the node, member lists to follow. Out: the same, handed to the other member's
//! node; reports of peers that cannot be reached. Each channel is a connection of its own: *control* (votes, heartbeats, read
//! rounds) and *append* (entries, in order, and forwarded proposals) are lines of plain frames; *snapshot* (on demand) and short
//! questions are gRPC.
//!
//! Invariants: what travels on a channel arrives in the order it was sent or not at all; after a newer stream of a sender has begun,
//! nothing from its older ones is delivered; every queue is bounded, and what does not fit is dropped and reported to raft as
//! unreachable, never waited for.
//!
//! [`Transport`] is what the node and the API hold; [`remote`] keeps one peer's connections; [`outbox`] holds what waits for them;
//! [`framed_stream`] is how messages travel; [`service`] is the receiving side; [`snapshot_sender`] and [`snapshot_receiver`] are the two
//! sides of a snapshot; [`lease`] asks the leader about leases, [`change`] for changes of members; [`hash`] asks for hashes; [`refusal`]
//! names what a refused member acts on; [`dial`] opens connections, encrypted or not; [`unjoined`] answers for a member that has no cluster
//! yet; [`usage()`] tells how full this one is.

mod backups;
mod change;
mod compression;
mod counts;
mod decode;
mod dial;
pub mod etcd;
mod etcd_log;
mod framed_stream;
mod hash;
mod lease;
pub mod outbox;
mod refusal;
mod remote;
mod service;
mod snapshot_receiver;
mod snapshot_sender;
pub mod stream_generation;
mod unjoined;
pub mod unlisted;
mod usage;

pub use change::{ChangeFuture, MemberChangeHandler, NoAnswer};
pub use counts::{PeerCount, PeerCounts};
pub use decode::decode_raft_messages;
pub use dial::{Dial, Dialing, PeerStream, PlainDial};
pub use framed_stream::{ChannelKind, FramedStream};
pub use hash::ask_hash;
pub use lease::LeaseForwarder;
pub use refusal::REMOVED;
pub use service::Service;
pub use unjoined::vacant;
pub use usage::usage;

use crate::node::{NodeHandle, PeerLink, PeerSink};
use crate::types::MemberId;
use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_proto::peer::peer_client::PeerClient;
use quorate_proto::peer::peer_server::PeerServer;
use quorate_proto::peer::{BatchId, ChangeResponse, MembersRequest, MembersResponse};
use quorate_proto::state::MemberChange;
use raft::eraftpb::Message;
use refusal::Refusal;
use remote::RemotePeer;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use unlisted::UnlistedPeers;

/// Largest message either side takes, in bytes: an entry may be as large as the largest request, which is configurable.
pub(crate) const MAX_MESSAGE: usize = 512 << 20;

/// What the transport is told.
pub struct PeerSettings {
    pub cluster_id: u64,
    pub member_id: MemberId,
    /// The election timeout: a peer that is silent for so long is taken for gone.
    pub election: Duration,
    /// Bytes a second at which a snapshot goes to a peer, > 0; `None` is no bound.
    pub snapshot_rate: Option<u64>,
    /// Compresses the log entries and proposals that this member sends.
    pub compresses_entries: bool,
    pub dial: Arc<dyn Dial>,
    /// What this member tells the others of its program.
    pub speaks: MemberVersion,
    /// Whose disk it tells them of.
    pub data_dir: PathBuf,
    /// Where connections to the peers live, and the node's loop beside them. A runtime of one thread, whose listener for peers belongs
    /// there too: then no message changes threads.
    pub home: Handle,
    /// Where snapshots are sent from: nothing else waits behind them.
    pub bulk: Handle,
}

/// What a member says of its program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberVersion {
    /// The highest feature level it knows; 0 of a program that does not say, which knows level 1.
    pub feature_level: u32,
    /// The version it shows to clients.
    pub version: String,
    /// Its own version.
    pub build: String,
}

/// Only `follow_members` adds to `links`. A new stream registers in `callers` and then checks again
/// that its sender is not removed, so a concurrent removal either cancels or rejects the stream.
pub(crate) struct Inner {
    pub cluster_id: u64,
    pub member_id: MemberId,
    pub election: Duration,
    pub snapshot_rate: Option<u64>,
    pub compresses_entries: bool,
    pub dial: Arc<dyn Dial>,
    /// Tells this process's streams from those of an earlier life.
    pub boot: u64,
    pub node: OnceLock<NodeHandle>,
    pub links: ArcSwap<BTreeMap<MemberId, Arc<RemotePeer>>>,
    pub counts: PeerCounts,
    pub home: Handle,
    pub bulk: Handle,
    pub stop: CancellationToken,
    /// Carries out changes of members when this member leads. It knows the transport as well, so it is let go when that stops.
    pub membership: Mutex<Option<Arc<dyn MemberChangeHandler>>>,
    /// What this member tells the others about its backups.
    pub backup_announcement: Mutex<String>,
    /// Cancelled when another member said that this one was removed.
    pub removed: CancellationToken,
    /// What it said.
    pub removal_notice: OnceLock<String>,
    /// Members that are not on the list yet and talk to this one.
    pub strangers: Mutex<UnlistedPeers>,
    /// Cancelled when the caller of that id was removed: its streams end, and its next ones are told why.
    pub callers: Mutex<BTreeMap<MemberId, CancellationToken>>,
    /// A member that is not listed is new.
    pub met: Notify,
    pub speaks: MemberVersion,
    pub data_dir: PathBuf,
}

impl Inner {
    /// Replaces the links, unless the transport has stopped. Each link refers to this struct, so a
    /// link that outlived a concurrent `stop` would keep the node and its database open.
    fn set_links(&self, links: BTreeMap<MemberId, Arc<RemotePeer>>) {
        self.links.store(Arc::new(links));
        if self.stop.is_cancelled() {
            self.links.store(Arc::default());
        }
    }

    /// Where the list says that this member is.
    fn own_urls(&self) -> Vec<String> {
        let members = self.node.get().map(|node| node.shared().members()).unwrap_or_default();
        members.iter().find(|m| m.id == self.member_id).map(|m| m.peer_urls.clone()).unwrap_or_default()
    }

    /// Looks whether a refusal says that this member was removed: only members of its own cluster, or of what became of it, say so.
    fn heed(&self, status: &tonic::Status) {
        if Refusal::of(status) == Some(Refusal::Removed) {
            // The first to say so is believed; all say the same.
            let _ = self.removal_notice.set(status.message().to_string());
            self.removed.cancel();
        }
    }
}

/// The way to the other members and back. Cheap to clone.
#[derive(Clone)]
pub struct Transport {
    inner: Arc<Inner>,
}

impl Transport {
    /// Opens the transport. Nothing is sent before [`Transport::attach`].
    pub fn new(settings: PeerSettings) -> Self {
        let inner = Arc::new(Inner {
            cluster_id: settings.cluster_id,
            member_id: settings.member_id,
            election: settings.election,
            snapshot_rate: settings.snapshot_rate,
            compresses_entries: settings.compresses_entries,
            dial: settings.dial,
            boot: rand::random(),
            node: OnceLock::new(),
            links: ArcSwap::default(),
            counts: PeerCounts::default(),
            home: settings.home,
            bulk: settings.bulk,
            stop: CancellationToken::new(),
            membership: Mutex::new(None),
            backup_announcement: Mutex::default(),
            removed: CancellationToken::new(),
            removal_notice: OnceLock::new(),
            strangers: Mutex::default(),
            callers: Mutex::default(),
            met: Notify::new(),
            speaks: settings.speaks,
            data_dir: settings.data_dir,
        });
        Self { inner }
    }

    /// Names the node that it serves; from here on links follow its member list. Only the first call counts.
    pub fn attach(&self, node: NodeHandle) {
        if self.inner.node.set(node).is_ok() {
            let (inner, stop) = (self.inner.clone(), self.inner.stop.clone());
            self.inner.home.spawn(async move { stop.run_until_cancelled(follow_members(inner)).await });
        }
    }

    /// Names who carries out changes of members that others ask this member for.
    pub fn attach_membership(&self, membership: Arc<dyn MemberChangeHandler>) {
        *self.inner.membership.lock() = Some(membership);
    }

    /// Asks another member, the leader, to carry a change out, which it judges as this member does if that is `strict`.
    ///
    /// # Errors
    /// When it cannot be asked, or gives no answer within `timeout`.
    pub async fn ask_change(
        &self,
        leader: MemberId,
        change: MemberChange,
        strict: bool,
        timeout: Duration,
    ) -> Result<ChangeResponse, NoAnswer> {
        change::ask(&self.inner, leader, change, strict, timeout).await
    }

    /// Cancelled once another member has said that this one was removed from the cluster.
    pub fn removed(&self) -> CancellationToken {
        self.inner.removed.clone()
    }

    /// What the member that said so gave as the reason.
    pub fn removal_notice(&self) -> Option<String> {
        self.inner.removal_notice.get().cloned()
    }

    /// Members that have been connected without a break for at least `least`.
    pub fn connected_for(&self, least: Duration) -> Vec<MemberId> {
        let links = self.inner.links.load();
        links.iter().filter(|(_, l)| l.connected_for().is_some_and(|d| d >= least)).map(|(id, _)| *id).collect()
    }

    /// The receiving side, for the peer listener.
    pub fn service(&self) -> PeerServer<Service> {
        PeerServer::new(Service::new(self.inner.clone()))
            .max_decoding_message_size(MAX_MESSAGE)
            .max_encoding_message_size(MAX_MESSAGE)
    }

    /// The receiving side of raft's messages, for the same listener's HTTP.
    pub fn lines(&self) -> axum::Router {
        framed_stream::routes(Service::new(self.inner.clone())).merge(etcd::routes())
    }

    /// Lease questions, answered here when this member leads and by the leader when not. `timeout` bounds each question.
    pub fn leases(&self, timeout: Duration) -> LeaseForwarder {
        LeaseForwarder::new(self.inner.clone(), timeout)
    }

    /// Traffic with each peer so far.
    pub fn counts(&self) -> Vec<(MemberId, Arc<PeerCount>)> {
        self.inner.counts.all()
    }

    /// Peers that a control stream is open to at this moment.
    pub fn connected(&self) -> Vec<MemberId> {
        self.inner.links.load().iter().filter(|(_, l)| l.is_connected()).map(|(id, _)| *id).collect()
    }

    /// Closes every connection.
    pub fn stop(&self) {
        // `set_links` relies on the cancellation coming first.
        self.inner.stop.cancel();
        *self.inner.membership.lock() = None;
        self.inner.links.store(Arc::default());
    }
}

impl PeerSink for Transport {
    fn send(&self, messages: Vec<Message>) {
        let links = self.inner.links.load();
        for message in messages {
            match links.get(&message.to) {
                Some(link) => link.send(message),
                None => {
                    tracing::trace!(to = format!("{:016x}", message.to), "dropped a message to a member without a known address")
                }
            }
        }
    }

    fn link(&self, peer: MemberId) -> PeerLink {
        self.inner.links.load().get(&peer).map(|link| link.state()).unwrap_or_default()
    }

    fn forward(&self, leader: MemberId, id: BatchId, proposals: Vec<Bytes>) {
        match self.inner.links.load().get(&leader) {
            Some(link) => link.forward(id, proposals),
            None => {
                tracing::debug!(leader = format!("{leader:016x}"), "dropped proposals to a leader without a known address")
            }
        }
    }

    fn home(&self) -> Option<Handle> {
        Some(self.inner.home.clone())
    }
}

/// Keeps one link for each other member, listed or not yet, under its newest addresses.
async fn follow_members(inner: Arc<Inner>) {
    let node = inner.node.get().expect("attach set it").clone();
    let mut seen = None;
    let mut met = false;
    let mut changes = node.shared().cluster_changes();
    loop {
        changes.mark_unchanged();
        let members = node.shared().members();
        if met || seen.as_ref().is_none_or(|s| !Arc::ptr_eq(s, &members)) {
            let mut links = BTreeMap::clone(&inner.links.load());
            let wanted = inner.strangers.lock().with_members(&members, |id| node.shared().is_removed(id), inner.member_id);
            links.retain(|id, link| {
                let stays = wanted.contains_key(id);
                if !stays {
                    link.close();
                    inner.counts.forget(*id);
                }
                stays
            });
            for (id, urls) in wanted {
                match links.get(&id) {
                    Some(link) => link.set_urls(&urls),
                    None => {
                        links.insert(id, RemotePeer::open(inner.clone(), id, urls));
                    }
                }
            }
            inner.set_links(links);
            // One that has nothing to say, a learner above all, would never be told otherwise.
            inner.callers.lock().retain(|id, caller| {
                let removed = node.shared().is_removed(*id);
                if removed {
                    caller.cancel();
                }
                !removed
            });
            seen = Some(members);
        }
        met = tokio::select! {
            () = inner.met.notified() => true,
            _ = changes.changed() => false,
        };
    }
}

/// Asks the member at `url` who belongs to its cluster: the first question of a member that wants to join. `from` and `cluster` are
/// the asker's, 0 when it has none yet.
///
/// # Errors
/// When nobody answers in time, or the member belongs to another cluster.
pub async fn ask_members(
    dial: &Arc<dyn Dial>,
    url: &str,
    cluster: u64,
    from: MemberId,
    timeout: Duration,
) -> Result<MembersResponse, tonic::Status> {
    let ask = async {
        let channel = dial::connect(dial, url, timeout).await.map_err(|e| tonic::Status::unavailable(refusal::causes(&e)))?;
        let answer = PeerClient::new(channel).members(MembersRequest { cluster, from }).await?;
        Ok(answer.into_inner())
    };
    tokio::time::timeout(timeout, ask)
        .await
        .map_err(|_| tonic::Status::deadline_exceeded(format!("{url} did not answer in time")))?
}
