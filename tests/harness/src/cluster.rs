//! The members of one cluster. Dropping it kills them.

use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use quorate_client::proto::etcdserverpb::StatusRequest;
use quorate_client::{Client, Config};
use tempfile::TempDir;

use crate::{Member, TIMEOUT, initial_cluster};

/// Members, by index.
pub struct Cluster {
    pub members: Vec<Member>,
    /// A directory for the test's own files.
    pub scratch: TempDir,
    /// The flags and variables that [`Cluster::spawn`] gives every member. A member's own take precedence.
    pub flags: Vec<&'static str>,
    pub environment: Vec<(&'static str, String)>,
}

/// Calls `look` until it returns a value. Panics after [`TIMEOUT`].
pub fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(begun.elapsed() < TIMEOUT, "never came: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

impl Cluster {
    /// Returns `count` stopped members of `program`, named m0 and so on.
    #[must_use]
    pub fn new(program: impl AsRef<Path>, count: usize) -> Self {
        (0..count).map(|at| Member::new(program.as_ref(), &format!("m{at}"))).collect()
    }

    /// Starts a new cluster with `flags`, without waiting for it.
    #[must_use]
    pub fn start(program: impl AsRef<Path>, count: usize, flags: &[&str]) -> Self {
        let mut cluster = Self::new(program, count);
        cluster.iter_mut().for_each(|member| _ = member.args(flags));
        cluster.start_all();
        cluster
    }

    /// Gives every member the list of all as its `--initial-cluster`.
    pub fn list_all(&mut self) {
        let list = initial_cluster(&self.members);
        self.iter_mut().for_each(|member| member.initial_cluster = Some(list.clone()));
    }

    /// Starts all members as they are configured, as a new cluster.
    pub fn start_all(&mut self) {
        self.list_all();
        self.iter_mut().for_each(|member| _ = member.start());
    }

    /// Returns the `--initial-cluster` of the members `of`.
    #[must_use]
    pub fn list(&self, of: &[usize]) -> String {
        initial_cluster(of.iter().map(|at| &self[*at]))
    }

    /// Starts a member with `flags` instead of its previous ones.
    pub fn spawn(&mut self, at: usize, flags: &[&str], failpoint: Option<&str>) {
        let member = &mut self.members[at];
        let own = std::mem::replace(&mut member.environment, self.environment.clone());
        member.environment.extend(own.iter().cloned());
        member.environment.extend(failpoint.map(|failpoint| ("QUORATE_FAILPOINT", failpoint.into())));
        member.flags.clear();
        member.args(&self.flags).args(flags).start();
        member.environment = own;
    }

    /// Spawns all members as a new cluster, and waits until they serve.
    pub fn found(&mut self) {
        let list = initial_cluster(&self.members);
        (0..self.len()).for_each(|at| self.spawn(at, &["--initial-cluster", &list], None));
        self.iter_mut().for_each(Member::assert_ready);
    }

    /// Waits until a member reports itself as the leader, and returns its index. Must not be called on a Tokio runtime.
    #[must_use]
    pub fn leader(&self) -> usize {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let is_leader = |member: &Member| {
            let config = Config { timeout: Some(Duration::from_secs(1)), ..Config::new([member.client.clone()]) };
            let status = runtime.block_on(async { Client::new(config)?.status(StatusRequest {}).await });
            status.is_ok_and(|status| status.header.is_some_and(|header| header.member_id == status.leader))
        };
        until("a leader", || self.iter().position(is_leader))
    }

    /// Waits until a member serves clients.
    pub fn ready(&mut self, at: usize) {
        self[at].assert_ready();
    }

    /// Waits until a member ends by itself.
    pub fn exit(&mut self, at: usize) -> ExitStatus {
        self[at].wait()
    }

    pub fn kill(&mut self, at: usize) {
        self[at].kill();
    }

    pub fn stop(&mut self, at: usize) -> ExitStatus {
        self[at].stop()
    }

    /// Returns what a member has logged since its last start.
    #[must_use]
    pub fn log(&self, at: usize) -> String {
        self[at].log()
    }

    #[must_use]
    pub fn dir(&self, at: usize) -> &Path {
        &self[at].dir
    }
}

impl FromIterator<Member> for Cluster {
    fn from_iter<I: IntoIterator<Item = Member>>(members: I) -> Self {
        let scratch = TempDir::new().expect("a temporary directory");
        Self { members: Vec::from_iter(members), scratch, flags: Vec::new(), environment: Vec::new() }
    }
}

impl Deref for Cluster {
    type Target = Vec<Member>;

    fn deref(&self) -> &Vec<Member> {
        &self.members
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Vec<Member> {
        &mut self.members
    }
}
