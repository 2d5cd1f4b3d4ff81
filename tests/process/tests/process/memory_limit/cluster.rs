//! Three members that back up to S3, each in a cgroup of its own.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use harness::Member;
use process_tests::backup::Place;
use process_tests::cgroup::Cgroup;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config, Error};

pub(super) const MEMBERS: usize = 3;
/// The time limit for one request with its retries, or for a member to catch up.
const PATIENCE: Duration = Duration::from_secs(300);
const MIN_AGENT_BYTES: usize = 32 << 20;
const MIN_SHARED_BYTES: usize = 96 << 20;

struct Slot {
    // The process is dropped before its cgroup.
    member: RefCell<Member>,
    cgroup: Cgroup,
    should_run: Cell<bool>,
}

pub(super) struct Cluster {
    slots: Vec<Slot>,
    /// Where the agents run if the limit has no room for them, like the operator's agents in their own pods.
    agents: Option<Cgroup>,
    pub client: Client,
    pub backup_url: String,
    /// The most anonymous memory seen in one cgroup.
    pub peak_bytes: Cell<usize>,
}

/// Repeats `request` until it succeeds.
pub(super) async fn retry<T>(request: impl AsyncFn() -> Result<T, Error>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match request().await {
            Ok(response) => return response,
            Err(error) => assert!(Instant::now() < deadline, "a request keeps failing: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

pub(super) async fn wait_until(what: &str, condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition().await {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

pub(super) fn client(endpoints: impl IntoIterator<Item = String>) -> Client {
    Client::new(Config { timeout: Some(Duration::from_secs(60)), spread: true, ..Config::new(endpoints) }).unwrap()
}

impl Cluster {
    /// Members that share their cgroup with the agent find their limit there, as they do in a container.
    pub fn start(limit_bytes: usize, bucket: &Place) -> Self {
        let flag = |name| bucket.flags.iter().find_map(|flag| flag.strip_prefix(name)).unwrap();
        let backup_url = format!("s3://{}/kv?endpoint={}", flag("--bucket="), flag("--s3-endpoint="));
        let program = harness::required_path("RELEASE_BIN");
        let members: Vec<_> = (0..MEMBERS).map(|index| Member::new(&program, &format!("m{index}"))).collect();
        let (initial_cluster, client) =
            (harness::initial_cluster(&members), client(members.iter().map(|member| member.client.clone())));
        let agents = (limit_bytes < MIN_SHARED_BYTES).then(|| Cgroup::new("agents", 512 << 20));
        let limit_flag = agents.is_some().then(|| format!("--memory-limit={}", limit_bytes + MIN_AGENT_BYTES));
        let slots = members.into_iter().map(|mut member| {
            member.args(&limit_flag);
            let cgroup = Cgroup::new(&member.name, limit_bytes);
            (member.wrapper, member.initial_cluster) = (cgroup.wrapper(), Some(initial_cluster.clone()));
            member.environment.clone_from(&bucket.environment);
            member
                .env("AWS_EC2_METADATA_DISABLED", "true")
                .args(["--backup-url", &backup_url, "--backup-full-interval=2m"])
                .start();
            Slot { member: member.into(), cgroup, should_run: true.into() }
        });
        Self { slots: slots.collect(), agents, client, backup_url, peak_bytes: 0.into() }
    }

    /// Panics as soon as the kernel kills a process, or a member exits by itself.
    pub async fn guard(&self) -> ! {
        loop {
            self.assert_healthy();
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub fn assert_healthy(&self) {
        for Slot { member, cgroup, should_run } in &self.slots {
            let mut member = member.borrow_mut();
            if let Some(agents) = &self.agents {
                cgroup.move_others(member.process().id(), agents);
            }
            self.peak_bytes.update(|peak| peak.max(cgroup.anonymous_bytes()));
            let (status, kills) = (member.exit_status().filter(|_| should_run.get()), cgroup.oom_kills());
            assert!(
                status.is_none() && kills == 0,
                "{}: {kills} OOM kills, exit status {status:?}:\n{}",
                member.name,
                member.log()
            );
        }
    }

    pub fn url(&self, index: usize) -> String {
        self.slots[index].member.borrow().client.clone()
    }

    pub fn client_of(&self, index: usize) -> Client {
        client([self.url(index)])
    }

    pub fn installed_snapshots(&self, index: usize) -> usize {
        self.slots[index].member.borrow().full_log().matches("installed a snapshot").count()
    }

    pub fn kill(&self, index: usize) {
        self.assert_healthy();
        self.slots[index].should_run.set(false);
        self.slots[index].member.borrow_mut().kill();
    }

    pub fn restart(&self, index: usize) {
        self.kill(index);
        self.slots[index].member.borrow_mut().start();
        self.slots[index].should_run.set(true);
    }

    /// Kills all members, and starts the first as a cluster of its own.
    pub fn force_new_cluster(&self) {
        (0..MEMBERS).for_each(|index| self.kill(index));
        self.slots[0].member.borrow_mut().args(["--force-new-cluster"]);
        self.restart(0);
    }

    /// Removes a member, and adds it again without its data.
    pub async fn replace(&self, index: usize) {
        self.kill(index);
        let (peer, dir) = {
            let member = self.slots[index].member.borrow();
            (member.peer.clone(), member.dir.clone())
        };
        let find = async || -> Result<Option<u64>, Error> {
            let list = self.client.member_list(pb::MemberListRequest { linearizable: true }).await?;
            Ok(list.members.iter().find(|member| member.peer_urls == [peer.as_str()]).map(|member| member.id))
        };
        while let Some(id) = retry(find).await {
            if self.client.member_remove(pb::MemberRemoveRequest { id }).await.is_err() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
        wait_until("the member is added", async || {
            let _ = self.client.member_add(pb::MemberAddRequest { peer_urls: vec![peer.clone()], is_learner: false }).await;
            retry(find).await.is_some()
        })
        .await;
        std::fs::remove_dir_all(dir).unwrap();
        self.slots[index].member.borrow_mut().args(["--initial-cluster-state=existing"]);
        self.restart(index);
    }
}
