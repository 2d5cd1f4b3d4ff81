//! Talking to members: who they are, how they are, and changes of membership.
//!
//! Pods are reached by address, so that nothing depends on name lookups; certificates are checked against the pod's host name.
//!
//! Invariant: what is asked for twice is done once: adding what is there, removing what is not, and promoting who votes succeed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{join_all, maybe_done};
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config, Error, EtcdError, Pem, TlsConfig};

use crate::pod_page;
use crate::types::Ordinal;

/// The port of a member's probes and metrics.
const PROBE_PORT: u16 = 2381;

/// How long a member may take to answer. A slow one must not hold the others up for long.
const PATIENCE: Duration = Duration::from_secs(3);
/// A healthy member responds within this time. Only then does a survey look for the cause of a silence.
const PROMPT_RESPONSE: Duration = Duration::from_millis(200);
/// Changes wait for a quorum's disks.
pub const CHANGE_PATIENCE: Duration = Duration::from_secs(10);
/// A real etcd that stands in the place of a member rewrites its whole file, and answers afterwards.
const DEFRAGMENT_PATIENCE: Duration = Duration::from_secs(60);

/// Where a slot's pod is.
#[derive(Clone, Debug)]
pub struct MemberAddress {
    /// The slot.
    pub slot: Ordinal,
    /// The pod's address.
    pub ip: IpAddr,
    /// The pod's host name.
    pub host: String,
}

/// What the operator shows to members, PEM. None for a cluster without TLS.
#[derive(Clone)]
pub struct Identity {
    /// Authorities.
    pub authorities: Vec<u8>,
    /// Own certificate.
    pub certificate: Vec<u8>,
    /// Its key.
    pub key: Vec<u8>,
}

/// What one round of questions brought.
#[derive(Clone, Debug, Default)]
pub struct ClusterProbe {
    /// Answers of members, by slot.
    pub answers: BTreeMap<Ordinal, pb::StatusResponse>,
    /// The store's cluster id, if any member told it.
    pub cluster_id: Option<u64>,
    /// How many different stores answered.
    pub stores: usize,
    /// The members, read through a quorum. Every member without a vote in Raft is a learner here.
    pub members: Option<Vec<pb::Member>>,
    /// Slots whose server says that it has not joined.
    pub at_gate: Vec<Ordinal>,
    /// Alarms, by name.
    pub alarms: Vec<String>,
    /// An alarm of damage that names no member: the whole store has stopped.
    pub stopped: bool,
    /// A migration has closed the store for writes, because another cluster took over.
    pub closed: bool,
    /// Terms and indexes at which the logs of members end. Asked for only when no quorum answers.
    pub positions: BTreeMap<Ordinal, (u64, u64)>,
    /// Everything before this revision is forgotten. Asked for only when somebody wants to know, or an alarm is on.
    pub compacted: Option<i64>,
    /// What counts against the quota, bytes, by slot. Asked for with the former.
    pub counted: BTreeMap<Ordinal, i64>,
    /// What the files of members take on disk, and what of that is live, bytes, by slot. As `counted`.
    pub disks: BTreeMap<Ordinal, (i64, i64)>,
    /// A member reports that the store has no room for new objects. Quota protection raises no alarm then.
    pub is_full: bool,
    /// The members that report a failure to free disk space. As `counted`.
    pub failed_reclaims: Vec<Ordinal>,
    /// A member is still defragmenting, or its metrics are unreadable. As `counted`.
    pub is_defragmenting: bool,
    /// Why members did not answer, or not for a quorum, by slot.
    pub failures: BTreeMap<Ordinal, String>,
}

impl ClusterProbe {
    /// Returns true if the member in `slot` reports that it cannot write.
    pub fn is_disk_full(&self, slot: Ordinal) -> bool {
        self.answers
            .get(&slot)
            .is_some_and(|status| status.errors.iter().any(|error| error.starts_with(quorate_client::proto::DISK_FULL)))
    }

    /// Returns why the member in `slot` sends its clients to other members.
    pub fn outage(&self, slot: Ordinal) -> Option<&str> {
        self.answers
            .get(&slot)?
            .errors
            .iter()
            .find_map(|error| error.strip_prefix(quorate_client::proto::NOT_SERVING)?.strip_prefix(": "))
    }

    /// Returns the description of two members with different histories, if a member reports any.
    pub fn history_conflict(&self) -> Option<&str> {
        let mut errors = self.answers.values().flat_map(|status| &status.errors);
        errors.find_map(|error| error.strip_prefix(quorate_client::proto::HISTORY_CONFLICT)?.strip_prefix(": "))
    }

    /// Settles which store is spoken of.
    fn choose(&mut self, known: Option<u64>) {
        let id = |answer: &pb::StatusResponse| answer.header.as_ref().map(|header| header.cluster_id).filter(|id| *id != 0);
        let mut ids: Vec<u64> = self.answers.values().filter_map(id).collect();
        self.cluster_id = known.filter(|known| ids.contains(known)).or(ids.first().copied());
        ids.sort_unstable();
        ids.dedup();
        self.stores = ids.len();
        let Some(meant) = self.cluster_id.filter(|meant| Some(*meant) == known) else { return };
        let strangers = self.answers.extract_if(.., |_, answer| id(answer).is_some_and(|id| id != meant));
        self.failures.extend(strangers.map(|(slot, _)| (slot, "it belongs to another cluster".to_string())));
    }
}

/// The members of one cluster as they can be reached at this moment.
pub struct Members {
    clients: Vec<(MemberAddress, Client)>,
    change_timeout: Duration,
}

/// What came of asking for a promotion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promotion {
    /// It votes.
    Done,
    /// It is still behind.
    NotYet,
}

impl Members {
    /// Prepares connections; none is opened yet. `extra_time` extends their timeouts.
    pub fn new(targets: Vec<MemberAddress>, identity: Option<&Identity>, extra_time: Duration) -> Result<Self, Error> {
        let mut clients = Vec::with_capacity(targets.len());
        for target in targets {
            let client = connect(std::slice::from_ref(&target), identity, extra_time)?;
            clients.push((target, client));
        }
        Ok(Self { clients, change_timeout: CHANGE_PATIENCE + extra_time })
    }

    /// There is nobody to ask.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    /// Asks everyone. `known`: the store that is meant; who serves another one counts as one that does not answer, if any serves it.
    /// `space`: also up to where history is forgotten, and what it takes. The list of members is read before the gates are looked at: whoever is in the list as started and then still
    /// waits at the gate has lost what it knew.
    pub async fn survey(&self, known: Option<u64>, space: bool) -> ClusterProbe {
        let mut survey = ClusterProbe::default();
        let asked = self.clients.iter().map(|(target, client)| async move {
            (target, or_probe_gate(status_of(client), (target.ip, PROBE_PORT).into()).await)
        });
        let mut unjoined = Vec::new();
        for (target, answer) in join_all(asked).await {
            match answer {
                Ok(answer) => drop(survey.answers.insert(target.slot, answer)),
                Err((error, is_at_gate)) => {
                    survey.failures.insert(target.slot, error);
                    unjoined.extend(is_at_gate.then_some(target));
                }
            }
        }
        survey.choose(known);
        let clients = self.answering(&survey);
        // Without a leader nobody can answer for a quorum, and asking would only take time.
        let led = survey.answers.values().any(|answer| answer.leader != 0);
        let mut refusals = Vec::new();
        for (slot, client) in clients.iter().filter(|_| led) {
            match client.raft_roles().member_list(pb::MemberListRequest { linearizable: true }).await {
                Ok(list) => {
                    survey.members = Some(list.members);
                    break;
                }
                Err(error) => refusals.push((*slot, error.to_string())),
            }
        }
        if let Some((_, client)) = clients.first() {
            let request = pb::AlarmRequest { action: pb::alarm_request::AlarmAction::Get.into(), ..Default::default() };
            if let Ok(answer) = client.alarm(request).await {
                survey.stopped = answer.alarms.iter().any(|known| known.alarm() == pb::AlarmType::Corrupt && known.member_id == 0);
                survey.closed = answer.alarms.iter().any(|known| quorate_client::proto::is_cutover_alarm(known.member_id));
                survey.alarms = answer.alarms.iter().map(|alarm| alarm.alarm().as_str_name().to_string()).collect();
                survey.alarms.sort_unstable();
                survey.alarms.dedup();
            }
        }
        let known = self.clients.iter().filter(|(target, _)| survey.answers.contains_key(&target.slot)).map(|(target, _)| target);
        if survey.members.is_none() {
            let ends = join_all(known.clone().map(|target| async move { (target.slot, log_end(target.ip).await) })).await;
            // A server that does not tell where its log ends still tells what of it is committed.
            let committed = |slot: Ordinal| Some((0, survey.answers.get(&slot)?.raft_index));
            survey.positions = ends.into_iter().filter_map(|(slot, end)| Some((slot, end.or_else(|| committed(slot))?))).collect();
        }
        // No member reports a full store below 95% of the quota.
        let is_near_quota =
            survey.answers.values().any(|status| status.db_size_quota > 0 && status.db_size >= status.db_size_quota / 100 * 95);
        if (space || is_near_quota || !survey.alarms.is_empty()) && survey.members.is_some() {
            let told = join_all(known.map(|target| async move { (target.slot, Space::of(target.ip).await) })).await;
            // Without its metrics, the member's status decides.
            let is_at_quota =
                |slot| survey.answers.get(slot).is_some_and(|status| (1..=status.db_size).contains(&status.db_size_quota));
            survey.is_full = told.iter().any(|(slot, space)| space.is_full.unwrap_or_else(|| is_at_quota(slot)));
            survey.failed_reclaims = told.iter().filter(|(_, space)| space.is_reclaim_failing).map(|(slot, _)| *slot).collect();
            survey.is_defragmenting = told.iter().any(|(_, space)| space.is_defragmenting);
            survey.compacted = told.iter().filter_map(|(_, space)| space.compacted).max();
            survey.counted = told.iter().filter_map(|(slot, space)| Some((*slot, space.counted?))).collect();
            survey.disks = told.iter().filter_map(|(slot, space)| Some((*slot, space.disk?))).collect();
        }
        if survey.members.is_none() {
            survey.failures.extend(refusals);
        }
        let confirm = |target: &MemberAddress| {
            let slot = target.slot;
            waits_at_gate((target.ip, PROBE_PORT).into()).map(move |waits| (slot, waits))
        };
        let gates = join_all(unjoined.into_iter().map(confirm).collect::<Vec<_>>()).await;
        survey.at_gate = gates.into_iter().filter_map(|(slot, waits)| waits.then_some(slot)).collect();
        survey
    }

    /// Those who answered, the leader first.
    fn answering(&self, survey: &ClusterProbe) -> Vec<(Ordinal, &Client)> {
        let leads = |slot: &Ordinal| {
            let answer = survey.answers.get(slot);
            answer.is_some_and(|answer| answer.header.as_ref().is_some_and(|header| header.member_id == answer.leader))
        };
        let mut clients: Vec<_> = self.clients.iter().filter(|(target, _)| survey.answers.contains_key(&target.slot)).collect();
        clients.sort_by_key(|(target, _)| !leads(&target.slot));
        clients.into_iter().map(|(target, client)| (target.slot, client)).collect()
    }

    /// The leader, or who else answers, for changes.
    ///
    /// # Errors
    /// When nobody does.
    pub fn leader(&self, survey: &ClusterProbe) -> Result<Client, Error> {
        let first = self.answering(survey).into_iter().next().ok_or_else(|| Error::Connect("no member answers".into()));
        Ok(first?.1.timeout(Some(self.change_timeout)))
    }

    /// Adds a learner, unless there is a member of this peer URL.
    pub async fn add_learner(&self, survey: &ClusterProbe, peer_url: &str) -> Result<(), Error> {
        let request = pb::MemberAddRequest { peer_urls: vec![peer_url.to_string()], is_learner: true };
        let answer = self.change(survey, |client| {
            let request = request.clone();
            async move { client.member_add(request).await.map(drop) }
        });
        match answer.await {
            Err(error) if matches!(error.etcd(), Some(EtcdError::PeerUrlExists | EtcdError::MemberExists)) => Ok(()),
            other => other,
        }
    }

    /// Promotes a learner to a voting member.
    pub async fn promote(&self, survey: &ClusterProbe, id: u64) -> Result<Promotion, Error> {
        let answer =
            self.change(survey, |client| async move { client.member_promote(pb::MemberPromoteRequest { id }).await.map(drop) });
        match answer.await {
            Ok(()) => Ok(Promotion::Done),
            Err(error) if error.etcd() == Some(EtcdError::MemberNotLearner) => Ok(Promotion::Done),
            Err(error) if error.etcd() == Some(EtcdError::LearnerNotReady) => Ok(Promotion::NotYet),
            Err(error) => Err(error),
        }
    }

    /// Takes a member out, unless it is out.
    pub async fn remove(&self, survey: &ClusterProbe, id: u64) -> Result<(), Error> {
        let answer =
            self.change(survey, |client| async move { client.member_remove(pb::MemberRemoveRequest { id }).await.map(drop) });
        match answer.await {
            Err(error) if error.etcd() == Some(EtcdError::MemberNotFound) => Ok(()),
            other => other,
        }
    }

    /// Hands leadership over; done when somebody else leads already.
    pub async fn move_leader(&self, survey: &ClusterProbe, to: u64) -> Result<(), Error> {
        match self.leader(survey)?.move_leader(pb::MoveLeaderRequest { target_id: to }).await {
            Err(error) if error.etcd() == Some(EtcdError::NotLeader) => Ok(()),
            other => other.map(drop),
        }
    }

    /// Removes superseded revisions below a revision; done when that is forgotten already.
    pub async fn compact(&self, survey: &ClusterProbe, revision: i64) -> Result<(), Error> {
        let request = pb::CompactionRequest { revision, physical: false };
        match self.change(survey, |client| async move { client.compact(request).await.map(drop) }).await {
            Err(error) if error.etcd() == Some(EtcdError::Compacted) => Ok(()),
            other => other,
        }
    }

    /// Asks one member to give free space back.
    pub async fn defragment(&self, slot: Ordinal) -> Result<(), Error> {
        let Some((target, client)) = self.clients.iter().find(|(target, _)| target.slot == slot) else {
            return Err(Error::Connect(format!("member {slot} has no running pod")));
        };
        let result = client.timeout(Some(DEFRAGMENT_PATIENCE)).defragment(pb::DefragmentRequest {}).await;
        // A large store takes longer than the request. The planner then waits for it.
        let is_running = |page: String| Space::read(&page).is_defragmenting;
        match result {
            Err(_) if metrics(target.ip).await.is_some_and(is_running) => Ok(()),
            result => result.map(drop),
        }
    }

    /// Lets writes in again: clears every alarm of that kind.
    pub async fn disarm(&self, survey: &ClusterProbe) -> Result<(), Error> {
        use pb::alarm_request::AlarmAction;
        let nospace = || pb::AlarmRequest { alarm: pb::AlarmType::Nospace.into(), ..Default::default() };
        let client = self.leader(survey)?;
        let raised = client.alarm(pb::AlarmRequest { action: AlarmAction::Get.into(), ..nospace() }).await?;
        for alarm in raised.alarms.iter().filter(|alarm| alarm.alarm() == pb::AlarmType::Nospace) {
            let request = pb::AlarmRequest { action: AlarmAction::Deactivate.into(), member_id: alarm.member_id, ..nospace() };
            client.alarm(request).await?;
        }
        Ok(())
    }

    /// Sends a change to one member after the other until one takes it. A change that timed out is not sent again: the next survey
    /// shows whether it happened.
    async fn change<F, R>(&self, survey: &ClusterProbe, send: F) -> Result<(), Error>
    where
        F: Fn(Client) -> R,
        R: Future<Output = Result<(), Error>>,
    {
        let mut last = Error::Connect("no member answers".into());
        for (_, client) in self.answering(survey) {
            match send(client.timeout(Some(self.change_timeout))).await {
                Err(error @ Error::Connect(_)) => last = error,
                other => return other,
            }
        }
        Err(last)
    }
}

/// A client of these members, which moves on to the next when one does not answer. Their certificates are valid for each other's names. No
/// connection is opened yet. `extra_time` extends the timeouts.
///
/// # Errors
/// When the identity cannot be used, or there is no member.
pub fn connect(targets: &[MemberAddress], identity: Option<&Identity>, extra_time: Duration) -> Result<Client, Error> {
    let scheme = if identity.is_some() { "https" } else { "http" };
    let url = |target: &MemberAddress| match target.ip {
        IpAddr::V4(ip) => format!("{scheme}://{ip}:2379"),
        IpAddr::V6(ip) => format!("{scheme}://[{ip}]:2379"),
    };
    let mut config = Config::new(targets.iter().map(url));
    config.timeout = Some(PATIENCE + extra_time);
    config.dial_timeout += extra_time;
    config.tls = identity.map(|identity| TlsConfig {
        authorities: Some(Pem::Text(identity.authorities.clone())),
        identity: Some((Pem::Text(identity.certificate.clone()), Pem::Text(identity.key.clone()))),
        server_name: targets.first().map(|target| target.host.clone()),
        insecure_skip_verify: false,
    });
    Client::new(config)
}

/// Returns the member's status. Fails as soon as a connection does, which the client would retry until its timeout.
async fn status_of(client: &Client) -> Result<pb::StatusResponse, String> {
    let mut call = std::pin::pin!(client.status(pb::StatusRequest {}));
    loop {
        match (tokio::time::timeout(PROMPT_RESPONSE, &mut call).await, client.connect_error()) {
            (Ok(Ok(status)), _) => return Ok(status),
            (_, Some(error)) => return Err(error),
            (Ok(Err(error)), None) => return Err(error.to_string()),
            (Err(_), None) => (),
        }
    }
}

/// Returns the result of `call`, and with an error whether the member at `probe` has not joined.
/// The requests overlap, so that an unreachable member costs one timeout.
async fn or_probe_gate<T>(call: impl Future<Output = Result<T, String>>, probe: std::net::SocketAddr) -> Result<T, (String, bool)> {
    let mut gate = std::pin::pin!(maybe_done(tokio::time::sleep(PROMPT_RESPONSE).then(|()| waits_at_gate(probe))));
    let result = tokio::select! {
        result = call => result,
        never = gate.as_mut().then(|()| std::future::pending()) => never,
    };
    match result {
        Ok(response) => Ok(response),
        Err(error) => {
            gate.as_mut().await;
            Err((error, gate.take_output() == Some(true)))
        }
    }
}

/// Whether the server at this address says that it has not joined a cluster.
async fn waits_at_gate(address: std::net::SocketAddr) -> bool {
    let response = pod_page::get(address, "/readyz", PATIENCE).await;
    response.is_ok_and(|response| response.headers().get("quorate-state").is_some_and(|state| state == "unjoined"))
}

/// Term and index of the newest entry in a member's log, committed or not: what elections go by.
async fn log_end(ip: IpAddr) -> Option<(u64, u64)> {
    let page = metrics(ip).await?;
    let whole = |name| read_figure(&page, name).map(|value| value as u64);
    Some((whole("quorate_log_last_term")?, whole("quorate_log_last_index")?))
}

/// What a member's figures say of its space.
#[derive(Debug, Default, PartialEq)]
struct Space {
    /// History is forgotten up to this revision.
    compacted: Option<i64>,
    /// What counts against the quota.
    counted: Option<i64>,
    /// What the files take, and what of that is live.
    disk: Option<(i64, i64)>,
    is_full: Option<bool>,
    is_reclaim_failing: bool,
    is_defragmenting: bool,
}

impl Space {
    async fn of(ip: IpAddr) -> Self {
        let unknown = Self { is_defragmenting: true, ..Self::default() };
        metrics(ip).await.map_or(unknown, |page| Self::read(&page))
    }

    fn read(page: &str) -> Self {
        let whole = |name| read_figure(page, name).map(|value| value as i64);
        Self {
            compacted: whole("etcd_debugging_mvcc_compact_revision"),
            counted: whole("quorate_quota_usage_bytes"),
            is_full: whole("quorate_store_full").map(|value| value > 0),
            is_reclaim_failing: whole("quorate_reclaim_failing") == Some(1),
            is_defragmenting: whole("etcd_disk_defrag_inflight") == Some(1),
            disk: whole("quorate_db_disk_bytes").zip(whole("quorate_db_disk_live_bytes")),
        }
    }
}

fn read_figure(page: &str, name: &str) -> Option<f64> {
    page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok())
}

async fn metrics(ip: IpAddr) -> Option<String> {
    let response = pod_page::get((ip, PROBE_PORT).into(), "/metrics", PATIENCE).await.ok()?;
    response.status().is_success().then(|| response.into_body())
}

#[cfg(test)]
mod tests {
    use super::waits_at_gate;
    use super::{ClusterProbe, Space, pb, read_figure};
    use crate::pod_page;

    /// Of two stores that answer the one that is known counts, and the other's members do not; of a cluster that has none yet both are
    /// told of.
    #[test]
    fn two_stores() {
        let seen = |known| {
            let answer = |cluster_id| pb::StatusResponse {
                header: Some(pb::ResponseHeader { cluster_id, member_id: 7, ..Default::default() }),
                ..Default::default()
            };
            let answers = [(0, answer(1)), (1, answer(2)), (2, answer(2))].into();
            let mut survey = ClusterProbe { answers, ..ClusterProbe::default() };
            survey.choose(known);
            (survey.cluster_id, survey.stores, survey.answers.into_keys().collect::<Vec<_>>())
        };
        assert_eq!(seen(Some(2)), (Some(2), 2, vec![1, 2]));
        assert_eq!(seen(Some(3)), (Some(1), 2, vec![0, 1, 2]));
        assert_eq!(seen(None), (Some(1), 2, vec![0, 1, 2]));
    }

    #[tokio::test]
    async fn only_the_header_says_that_a_member_has_not_joined() {
        for (state, expected) in [("unjoined", true), ("joined", false)] {
            let response = (axum::http::StatusCode::SERVICE_UNAVAILABLE, [("quorate-state", state)], "not joined");
            assert_eq!(waits_at_gate(pod_page::serve(response).await).await, expected);
        }
    }

    #[tokio::test]
    async fn gate_is_probed_while_the_call_waits_and_delays_no_response() {
        let (probed, mut probes) = tokio::sync::mpsc::unbounded_channel();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let respond = move || {
            probed.send(()).unwrap();
            std::future::ready((axum::http::StatusCode::SERVICE_UNAVAILABLE, [("quorate-state", "unjoined")]))
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        let fails_after_the_probe = async { probes.recv().await.map_or(Ok(()), |()| Err("silent".into())) };
        assert!(matches!(super::or_probe_gate(fails_after_the_probe, address).await, Err((_, true))));
        let response = futures::FutureExt::now_or_never(super::or_probe_gate(std::future::ready(Ok(7)), address));
        assert!(matches!(response, Some(Ok(7))));
    }

    #[tokio::test]
    async fn refused_connection_fails_without_the_timeout() {
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let config = super::Config { timeout: None, ..super::Config::new([format!("http://{}", closed.local_addr().unwrap())]) };
        let error = super::status_of(&super::Client::new(config).unwrap()).await.unwrap_err();
        assert!(error.contains("refused"), "{error}");
    }

    /// A figure is found by its whole name, and comments are none.
    #[test]
    fn figures() {
        let page = "# TYPE a gauge\na_b 7\na 12\nbad x\n";
        assert_eq!((read_figure(page, "a"), read_figure(page, "a_b")), (Some(12.0), Some(7.0)));
        assert_eq!((read_figure(page, "bad"), read_figure(page, "c")), (None, None));
    }

    /// What the quota counts and what the disk holds are two things.
    #[test]
    fn space_of_a_member() {
        let quota = "etcd_debugging_mvcc_compact_revision 5\netcd_mvcc_db_total_size_in_bytes 900\nquorate_quota_usage_bytes 700\n";
        assert_eq!(Space::read(quota), Space { compacted: Some(5), counted: Some(700), ..Space::default() });
        assert_eq!(Space::read("quorate_store_full 1\n").is_full, Some(true));
        let page = format!("{quota}quorate_db_disk_bytes 90\nquorate_db_disk_live_bytes 40\n");
        assert_eq!(Space::read(&page).disk, Some((90, 40)));
        assert_eq!(Space::read(""), Space::default());
    }
}
