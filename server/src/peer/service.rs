//! Service: the receiving side, mounted on the peer listener.
//!
//! In: other members' streams and calls, on whatever thread serves their connection. Out: messages and proposals for the node, in
//! the order of their stream. A caller of another cluster, or one that means another member, is refused with the reason.

use super::counts::PeerCount;
use super::decode::decode_supported;
use super::framed_stream::{ChannelKind, FramedStream};
use super::refusal::{LEFT_BEHIND, REMOVED, Refusal, ack_of};
use super::snapshot_receiver::SnapshotStreamReceiver;
use super::stream_generation::StreamGeneration;
use super::{Inner, MemberVersion, etcd_log, usage};
use crate::node::{NodeHandle, ProposeError};
use crate::types::MemberId;
use bytes::Bytes;
use parking_lot::Mutex;
use quorate_http2::ConnectionAccount;
use quorate_proto::peer::peer_server::Peer;
use quorate_proto::peer::{
    Ack, BackupsResponse, ChangeRequest, ChangeResponse, Envelope, HashRequest, HashResponse, LeaseRenewRequest,
    LeaseRenewResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, MembersRequest, MembersResponse, SnapshotChunk,
    SnapshotReceipt,
};
use raft::eraftpb::MessageType;
use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

/// A peer identifies itself within this time, or within the election timeout if that is longer.
const GREETING: Duration = Duration::from_secs(5);
/// What came is acknowledged at most this often. A sender only measures round trips by it: raft answers for its messages itself.
const ACK_PAUSE: Duration = Duration::from_millis(250);
/// Keys of a lease told at most: they travel in one message.
const MAX_LEASE_IDS: usize = 10_000;

/// The newest generation of each peer's streams, by channel.
type StreamGenerations = HashMap<(MemberId, &'static str), Arc<Mutex<StreamGeneration>>>;

/// The gRPC service of this member towards its peers.
#[derive(Clone)]
pub struct Service {
    inner: Arc<Inner>,
    newest: Arc<Mutex<StreamGenerations>>,
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl Service {
    pub(super) fn new(inner: Arc<Inner>) -> Self {
        Self { inner, newest: Arc::default() }
    }

    fn node(&self) -> Result<&NodeHandle, Status> {
        self.inner.node.get().ok_or_else(|| Status::unavailable("this member is still starting"))
    }

    fn check_cluster(&self, cluster: u64) -> Result<(), Status> {
        if cluster == self.inner.cluster_id {
            return Ok(());
        }
        let own = self.inner.cluster_id;
        let recoveries = self.node()?.shared().recoveries();
        if let Some(recovery) = recoveries.iter().find(|r| r.former == cluster) {
            return Err(Refusal::removed(format!("{LEFT_BEHIND} (recovery {}, cluster {own:016x})", recovery.id)));
        }
        Err(Refusal::other_cluster(own, cluster))
    }

    /// A caller of this cluster, as long as it belongs to it: a removed member is told, so that it need not find out.
    fn check_caller(&self, cluster: u64, from: MemberId) -> Result<(), Status> {
        self.check_cluster(cluster)?;
        match self.node()?.shared().is_removed(from) {
            true => Err(Refusal::removed(REMOVED)),
            false => Ok(()),
        }
    }

    fn check_to(&self, to: MemberId) -> Result<(), Status> {
        if to == self.inner.member_id {
            return Ok(());
        }
        let own = self.inner.member_id;
        Err(Status::failed_precondition(format!(
            "this is member {own:016x}, not member {to:016x}: check the peer URLs of both (`quoratectl member list`)"
        )))
    }

    /// Serves a line to its end, or until a newer one of the same sender takes over.
    /// Until the sender has identified itself, `memory` may also end the line.
    pub(super) async fn receive(&self, kind: ChannelKind, mut line: FramedStream, memory: Option<Arc<ConnectionAccount>>) {
        let Some(hello) = read_hello(&mut line, GREETING.max(self.inner.election), memory).await else {
            tracing::debug!(channel = kind.name(), "closed a peer connection that did not identify itself");
            return;
        };
        let (reader, caller) = match self.admit(kind, &hello) {
            Ok(admitted) => admitted,
            Err(status) => {
                if kind == ChannelKind::Control {
                    self.log_rejection(&hello, &status);
                }
                // Who is gone needs no reason.
                let _ = line.send(&ack_of(&status)).await;
                return;
            }
        };
        line.trust();
        etcd_log::established(self.inner.member_id, hello.from, kind);
        tokio::select! {
            () = self.inner.stop.cancelled() => {}
            () = caller.cancelled() => {}
            ended = reader.run(line) => if let Err(e) = ended {
                tracing::debug!(peer = format!("{:016x}", hello.from), error = %e, "a peer's connection broke");
            }
        }
    }

    fn log_rejection(&self, hello: &Envelope, status: &Status) {
        let (own, Ok(node)) = (self.inner.member_id, self.node()) else { return };
        let is_from_member = hello.cluster == self.inner.cluster_id && node.shared().members().iter().any(|m| m.id == hello.from);
        if Refusal::of(status) == Some(Refusal::OtherCluster) {
            etcd_log::request_from_other_cluster(own, self.inner.cluster_id, hello);
        } else if is_from_member && hello.to != own && !node.shared().is_removed(hello.to) {
            // A caller that asks for a removed member is only behind.
            etcd_log::request_for_other_member(own, hello);
        }
    }

    /// Lets a sender's new line take the place of its older one. The token is cancelled when the sender is removed.
    fn admit(&self, kind: ChannelKind, hello: &Envelope) -> Result<(Reader, CancellationToken), Status> {
        let node = self.node()?.clone();
        self.check_caller(hello.cluster, hello.from)?;
        self.check_to(hello.to)?;
        let caller = self.inner.callers.lock().entry(hello.from).or_default().clone();
        // Whoever is removed from here on finds the caller's lines.
        self.check_caller(hello.cluster, hello.from)?;
        let slot = self.newest.lock().entry((hello.from, kind.name())).or_default().clone();
        if !slot.lock().admit(hello.boot, hello.generation) {
            return Err(Status::aborted("the same peer has opened a newer connection"));
        }
        if self.inner.strangers.lock().meet(&node.shared().members(), hello.from, &hello.urls) {
            self.inner.met.notify_one();
        }
        if let Some(link) = self.inner.links.load().get(&hello.from) {
            link.seen();
        }
        let count = self.inner.counts.of(hello.from);
        let reader = Reader { node, slot, boot: hello.boot, generation: hello.generation, count, from: hello.from };
        Ok((reader, caller))
    }

    /// How a lease question of another member is refused.
    fn lease_refusal(e: ProposeError) -> Status {
        match e {
            ProposeError::NotLeader => Refusal::not_leader(),
            ProposeError::TooManyKeys => Refusal::TooManyKeys.status(tonic::Code::Unavailable, e.to_string()),
            e => Status::unavailable(e.to_string()),
        }
    }
}

async fn read_hello(line: &mut FramedStream, timeout: Duration, memory: Option<Arc<ConnectionAccount>>) -> Option<Envelope> {
    let hello = async { tokio::time::timeout(timeout, line.next()).await.ok()?.ok()? };
    let Some(memory) = memory else { return hello.await };
    let hello = async {
        tokio::select! {
            biased;
            () = std::future::poll_fn(|cx| memory.poll_excess(cx)) => {
                memory.reject();
                None
            }
            hello = hello => hello,
        }
    };
    memory.run(hello).await
}

struct Reader {
    node: NodeHandle,
    slot: Arc<Mutex<StreamGeneration>>,
    boot: u64,
    generation: u64,
    count: Arc<PeerCount>,
    from: MemberId,
}

impl Reader {
    /// Takes in what comes until the line is over.
    async fn run(self, mut line: FramedStream) -> io::Result<()> {
        line.partial_reads = self.count.partial_reads.clone();
        let max_forwarded_bytes = Some(self.node.memory().entries as u64);
        // Release 0.4.0 reads the two flags.
        line.send(&Ack { received: 1, accepts_zstd: true, accepts_batch_ids: true, max_forwarded_bytes, ..Default::default() })
            .await?;
        let (mut received, mut told) = (1, None::<Instant>);
        while let Some(envelope) = line.next::<Envelope>().await? {
            received += 1;
            self.count.received(line.last_frame_bytes());
            // Who says nothing asks whether we are there.
            let asks = envelope.messages.is_empty() && envelope.proposals.is_empty();
            if !envelope.messages.is_empty() && !self.deliver(envelope.messages).await {
                return Ok(());
            }
            if let Some(id) = envelope.batch {
                // An error must end the connection, so that the sender repeats the batch.
                self.node.forwarded(self.from, id, envelope.proposals).map_err(io::Error::other)?;
            }
            if asks || told.is_none_or(|at| at.elapsed() >= ACK_PAUSE) {
                told = Some(Instant::now());
                line.send(&Ack { received, ..Default::default() }).await?;
            }
        }
        Ok(())
    }

    /// Hands messages to the node; false when this line is over. The check and the hand-over are one step, so that nothing of an
    /// older line comes after a newer one's first message.
    async fn deliver(&self, messages: Vec<Bytes>) -> bool {
        let mut decoded = match decode_supported(messages) {
            Ok(decoded) => decoded,
            Err(e) => {
                self.count.failed_receive();
                tracing::warn!(peer = format!("{:016x}", self.from), error = %e, "refused a message of a peer");
                return false;
            }
        };
        // The line's own name counts: a message cannot speak for another member.
        decoded.extract_if(.., |message| message.from != self.from).for_each(|_| self.count.failed_receive());
        // A longer wait would delay the acknowledgements that keep the connection open.
        self.node.wait_for_room(&decoded, ACK_PAUSE).await;
        if self.node.shared().is_removed(self.from) {
            // Its next line is told why.
            return false;
        }
        let newest = self.slot.lock();
        if !newest.passes(self.boot, self.generation) {
            return false;
        }
        match self.node.peer_messages(decoded) {
            Ok(()) => true,
            // Raft sends again what it misses.
            Err(ProposeError::TooManyRequests) => {
                self.count.failed_receive();
                true
            }
            Err(_) => false,
        }
    }
}

#[tonic::async_trait]
impl Peer for Service {
    type SnapshotStream = Answers<SnapshotReceipt>;

    async fn snapshot(&self, request: Request<Streaming<SnapshotChunk>>) -> Result<Response<Self::SnapshotStream>, Status> {
        let node = self.node()?.clone();
        let mut inbound = request.into_inner();
        let late = |_| Status::deadline_exceeded("the stream did not announce its snapshot");
        let first = tokio::time::timeout(GREETING.max(self.inner.election), inbound.message()).await.map_err(late)??;
        let offer = first.and_then(|c| c.offer).ok_or_else(|| Status::invalid_argument("a snapshot must begin with an offer"))?;
        self.check_caller(offer.cluster, offer.from)?;
        self.check_to(offer.to)?;
        let unreadable = |e| Status::invalid_argument(format!("cannot decode the announcing message: {e}"));
        let message = decode_supported(vec![offer.message]).map_err(unreadable)?.remove(0);
        if message.from != offer.from || message.get_msg_type() != MessageType::MsgSnapshot {
            return Err(Status::invalid_argument("the announcing message names another sender"));
        }
        let (intake, receipt) = SnapshotStreamReceiver::begin(node, self.inner.counts.of(offer.from), offer.id, message).await?;
        let (answers, answered) = mpsc::channel(4);
        answers.try_send(Ok(receipt)).expect("an empty channel takes one");
        let stop = self.inner.stop.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = intake.run(inbound, answers) => {}
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(answered))))
    }

    async fn lease_renew(&self, request: Request<LeaseRenewRequest>) -> Result<Response<LeaseRenewResponse>, Status> {
        let request = request.into_inner();
        self.check_caller(request.cluster, request.from)?;
        if request.batch.len() > MAX_LEASE_IDS {
            return Err(Status::invalid_argument(format!("more than {MAX_LEASE_IDS} leases in one request")));
        }
        let ttls = super::lease::serve_renewals(self.node()?, &request).await.map_err(Self::lease_refusal)?;
        Ok(Response::new(LeaseRenewResponse { ttls, error: String::new() }))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        let request = request.into_inner();
        self.check_caller(request.cluster, request.from)?;
        let node = self.node()?;
        let Some(view) = node.lease(request.id).await.map_err(Self::lease_refusal)? else {
            return Ok(Response::new(LeaseTimeToLiveResponse::default()));
        };
        let keys = match request.keys {
            true => super::lease::keys_of(node, request.id).await.map_err(Self::lease_refusal)?,
            false => Vec::new(),
        };
        let (granted_ttl, remaining_ttl) = (view.granted, view.remaining);
        Ok(Response::new(LeaseTimeToLiveResponse { found: true, granted_ttl, remaining_ttl, keys, error: String::new() }))
    }

    async fn change(&self, request: Request<ChangeRequest>) -> Result<Response<ChangeResponse>, Status> {
        let request = request.into_inner();
        self.check_caller(request.cluster, request.from)?;
        let change = request.change.ok_or_else(|| Status::invalid_argument("the request names no change"))?;
        let membership = self.inner.membership.lock().clone();
        let membership = membership.ok_or_else(|| Status::unavailable("this member is still starting"))?;
        Ok(Response::new(membership.change(change, request.strict).await))
    }

    async fn hash(&self, request: Request<HashRequest>) -> Result<Response<HashResponse>, Status> {
        let request = request.into_inner();
        self.check_caller(request.cluster, request.from)?;
        let node = self.node()?.clone();
        let hashed =
            quorate_http2::admission::run_cancellable(move |is_cancelled| node.hash_history(request.revision, is_cancelled)).await;
        let hashed = hashed.map_err(|e| Status::internal(format!("the hash did not finish: {e}")))?;
        hashed.map(Response::new).map_err(Status::data_loss)
    }

    async fn backups(&self, request: Request<MembersRequest>) -> Result<Response<BackupsResponse>, Status> {
        self.check_caller(request.get_ref().cluster, request.get_ref().from)?;
        Ok(Response::new(BackupsResponse { announcement: self.inner.backup_announcement.lock().clone() }))
    }

    async fn members(&self, request: Request<MembersRequest>) -> Result<Response<MembersResponse>, Status> {
        let request = request.into_inner();
        if request.cluster != 0 {
            self.check_cluster(request.cluster)?;
        }
        let node = self.node()?;
        let members = node.shared().members().as_ref().clone();
        let applied = node.status().applied_index;
        let recoveries = node.shared().recoveries().iter().map(|r| r.id.clone()).collect();
        let MemberVersion { feature_level, version, build } = self.inner.speaks.clone();
        let cluster = self.inner.cluster_id;
        Ok(Response::new(MembersResponse {
            cluster,
            members,
            applied,
            recoveries,
            feature_level,
            version,
            build,
            usage: Some(usage(node, self.inner.data_dir.clone()).await),
            ..Default::default()
        }))
    }
}
