//! Decisions: what a change makes of the nodes that it found. Pure; whoever carries it out sees to it that nothing moved meanwhile.
//!
//! A node hangs on the lease that ends first among its own and those of the directories above it, so that nothing outlives its directory.

use std::collections::HashMap;

use super::error::{Error, ErrorCode};
use super::node::{NodePath, Record, Stored};
use super::request::KeyRequest;

/// Nodes below a directory that can get another lease at once.
pub const MAX_MOVED: usize = 10_000;

/// What a client wants done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Set,
    Create,
    Update,
    CompareAndSwap,
    Delete,
    CompareAndDelete,
}

impl Action {
    pub fn name(self) -> &'static str {
        match self {
            Self::Set => "set",
            Self::Create => "create",
            Self::Update => "update",
            Self::CompareAndSwap => "compareAndSwap",
            Self::Delete => "delete",
            Self::CompareAndDelete => "compareAndDelete",
        }
    }

    /// By the conditions of a request that writes, or removes.
    pub fn of(request: &KeyRequest, removes: bool) -> Self {
        let compares = request.prev_index > 0 || !request.prev_value.is_empty();
        match (removes, request.prev_exist, compares) {
            (true, _, true) => Self::CompareAndDelete,
            (true, _, false) => Self::Delete,
            (false, Some(false), _) => Self::Create,
            (false, _, true) => Self::CompareAndSwap,
            (false, Some(true), false) => Self::Update,
            (false, None, false) => Self::Set,
        }
    }
}

/// What there was at one revision.
#[derive(Clone, Debug, Default)]
pub struct Found {
    pub index: i64,
    /// The directories that lead to the node, the outermost first, and the node.
    pub way: Vec<(NodePath, Option<Stored>)>,
    /// What is below the node: up to one more than [`MAX_MOVED`] for an update, and otherwise one node at most.
    pub below: Vec<Stored>,
}

impl Found {
    /// The node, unless something on the way is missing or no directory.
    pub fn node(&self) -> Result<&Stored, Error> {
        self.check_way()?;
        let missing = self.way.iter().find(|(_, node)| node.is_none());
        let last = self.way.last().and_then(|(_, node)| node.as_ref());
        match (missing, last) {
            (None, Some(node)) => Ok(node),
            (missing, _) => {
                let cause = missing.map_or("/", |(path, _)| path.shown());
                Err(Error::new(ErrorCode::KeyNotFound, cause, self.index))
            }
        }
    }

    /// Refuses a way that leads through a file.
    fn check_way(&self) -> Result<(), Error> {
        let above = self.way.iter().rev().skip(1).rev().filter_map(|(_, node)| node.as_ref());
        match above.into_iter().find(|node| !node.is_dir()) {
            Some(file) => Err(Error::new(ErrorCode::NotDir, file.path.shown(), self.index)),
            None => Ok(()),
        }
    }

    /// The lease of the nearest directory, and when it ends.
    fn inherited(&self) -> Tenure {
        let above = || self.way.iter().rev().skip(1).filter_map(|(_, node)| node.as_ref());
        let Some(lease) = above().map(|dir| dir.lease).next().filter(|lease| *lease != 0) else { return Tenure::default() };
        let ends = above().filter(|dir| dir.lease == lease).filter_map(|dir| dir.record.expires).min();
        Tenure { lease: Lease::Of(lease), ends }
    }
}

/// A lease that is there (0 for none), or one to be granted: its place among [`Plan::grants`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lease {
    Of(i64),
    New(usize),
}

/// A lease, and when it ends; `None` is never.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Tenure {
    lease: Lease,
    ends: Option<i64>,
}

impl Default for Tenure {
    fn default() -> Self {
        Self { lease: Lease::Of(0), ends: None }
    }
}

impl Tenure {
    /// Whether a node that is to go at `expires` goes before this ends.
    fn outlives(&self, expires: i64) -> bool {
        self.ends.is_none_or(|ends| expires < ends)
    }
}

/// A node to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub path: NodePath,
    pub record: Record,
    pub lease: Lease,
}

/// What is to be done, provided that all that was found is still so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub action: Action,
    pub path: NodePath,
    pub prev: Option<Stored>,
    /// The node's own write comes last; none of it when the node goes.
    pub writes: Vec<Write>,
    /// The nodes of the first writes: those below, which get another lease.
    pub moved: Vec<Stored>,
    /// When the leases end that are to be granted.
    pub grants: Vec<i64>,
}

/// Decides. `now` is in milliseconds since 1970.
pub fn decide(action: Action, request: &KeyRequest, path: &NodePath, found: &Found, now: i64) -> Result<Plan, Error> {
    let refuse = |code, cause: &str| Err(Error::new(code, cause, found.index));
    if path.is_root() {
        return refuse(ErrorCode::RootReadOnly, "/");
    }
    found.check_way()?;
    let there = found.way.last().and_then(|(_, node)| node.as_ref());
    let is_dir = there.is_some_and(Stored::is_dir);
    match action {
        Action::Set if request.refresh => drop(found.node()?),
        Action::Create if there.is_some() => return refuse(ErrorCode::NodeExist, path.shown()),
        Action::Set | Action::Create => {}
        _ => drop(found.node()?),
    }
    let not_file = match action {
        Action::Set | Action::CompareAndSwap | Action::CompareAndDelete => is_dir,
        Action::Update => is_dir && !request.value.is_empty(),
        Action::Delete => is_dir && !request.dir && !request.recursive,
        Action::Create => false,
    };
    if not_file {
        return refuse(ErrorCode::NotFile, path.shown());
    }
    if let (Action::CompareAndSwap | Action::CompareAndDelete, Some(node)) = (action, there)
        && let Some(cause) = difference(request, node)
    {
        return refuse(ErrorCode::TestFailed, &cause);
    }
    if action == Action::Delete && is_dir && !request.recursive && !found.below.is_empty() {
        return refuse(ErrorCode::DirNotEmpty, path.shown());
    }
    let mut plan =
        Plan { action, path: path.clone(), prev: there.cloned(), writes: Vec::new(), moved: Vec::new(), grants: Vec::new() };
    if !matches!(action, Action::Delete | Action::CompareAndDelete) {
        write(&mut plan, request, found, now)?;
    }
    Ok(plan)
}

/// Why a node is not as its client expects it.
fn difference(request: &KeyRequest, node: &Stored) -> Option<String> {
    let value = node.record.value.as_deref().unwrap_or_default();
    let by_value =
        (!request.prev_value.is_empty() && request.prev_value != value).then(|| format!("[{} != {value}]", request.prev_value));
    let index = node.modified();
    let by_index = (request.prev_index > 0 && request.prev_index != index).then(|| format!("[{} != {index}]", request.prev_index));
    let causes: Vec<String> = by_value.into_iter().chain(by_index).collect();
    (!causes.is_empty()).then(|| causes.join(" "))
}

/// Adds the writes: directories that are missing, nodes below that get another lease, and the node.
fn write(plan: &mut Plan, request: &KeyRequest, found: &Found, now: i64) -> Result<(), Error> {
    let inherited = found.inherited();
    for (path, _) in found.way.iter().rev().skip(1).rev().filter(|(_, node)| node.is_none()) {
        plan.writes.push(Write { path: path.clone(), record: Record::default(), lease: inherited.lease });
    }
    let prev = plan.prev.clone();
    let stays = matches!(plan.action, Action::Update | Action::CompareAndSwap);
    let is_dir = if stays { prev.as_ref().is_some_and(Stored::is_dir) } else { request.dir };
    let kept = prev.as_ref().and_then(|prev| prev.record.value.clone()).filter(|_| request.refresh);
    let expires = request.ttl.map(|ttl| now.saturating_add(ttl.saturating_mul(1000)));
    let record = Record {
        value: (!is_dir).then(|| kept.unwrap_or_else(|| request.value.clone())),
        created: prev.as_ref().filter(|_| stays).map(Stored::created),
        modified: None,
        expires,
    };
    let tenure = match expires {
        Some(expires) if inherited.outlives(expires) => {
            plan.grants.push(expires);
            Tenure { lease: Lease::New(0), ends: Some(expires) }
        }
        _ => inherited,
    };
    if let Some(dir) = prev.filter(|_| stays && is_dir) {
        let changes = tenure.lease != Lease::Of(dir.lease);
        if changes && found.below.len() > MAX_MOVED {
            let cause = format!("the TTL of a directory with more than {MAX_MOVED} nodes cannot be changed");
            return Err(Error::new(ErrorCode::InvalidField, cause, found.index));
        }
        if changes {
            hang_below(plan, &dir, tenure, &found.below, now);
        }
    }
    plan.writes.push(Write { path: plan.path.clone(), record, lease: tenure.lease });
    Ok(())
}

/// Hangs what is below a directory on the lease that now ends first, from the top down.
fn hang_below(plan: &mut Plan, dir: &Stored, tenure: Tenure, below: &[Stored], now: i64) {
    let mut nodes: Vec<&Stored> = below.iter().collect();
    nodes.sort_by_key(|node| node.path.way().len());
    // Of each directory: its lease of before, and what holds from now on.
    let mut above = HashMap::from([(dir.path.clone(), (dir.lease, tenure))]);
    for node in nodes {
        let Some(&(before, inherited)) = above.get(&node.path.parent()) else { continue };
        let tenure = match node.record.expires {
            Some(expires) if inherited.outlives(expires) => {
                let lease = if node.lease != before { Lease::Of(node.lease) } else { Lease::New(plan.grants.len()) };
                if let Lease::New(_) = lease {
                    plan.grants.push(expires.max(now));
                }
                Tenure { lease, ends: Some(expires) }
            }
            _ => inherited,
        };
        above.insert(node.path.clone(), (node.lease, tenure));
        if tenure.lease != Lease::Of(node.lease) {
            let record = Record { created: Some(node.created()), modified: Some(node.modified()), ..node.record.clone() };
            plan.writes.push(Write { path: node.path.clone(), record, lease: tenure.lease });
            plan.moved.push(node.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_000_000;

    fn stored(path: &str, value: Option<&str>, lease: i64, ends_in: Option<i64>) -> Stored {
        let record = Record { value: value.map(str::to_owned), expires: ends_in.map(|s| NOW + s * 1000), ..Default::default() };
        Stored { path: NodePath::new(path), record, revision: 5, lease }
    }

    fn found(path: &str, there: &[Stored], below: &[Stored]) -> Found {
        let node = |path: NodePath| (path.clone(), there.iter().find(|node| node.path == path).cloned());
        Found { index: 9, way: NodePath::new(path).way().into_iter().map(node).collect(), below: below.to_vec() }
    }

    fn put(ttl: Option<i64>) -> KeyRequest {
        KeyRequest { ttl, ..Default::default() }
    }

    fn leases(plan: &Plan) -> Vec<(&str, Lease)> {
        plan.writes.iter().map(|write| (write.path.shown(), write.lease)).collect()
    }

    /// A node goes with its directory at the latest, and before it when its own time is over sooner.
    #[test]
    fn nothing_outlives_its_directory() {
        let there = [stored("d", None, 7, Some(30)), stored("d/e", None, 7, None)];
        let lease = |ttl| {
            let path = NodePath::new("d/e/f/g");
            let plan = decide(Action::Set, &put(ttl), &path, &found("d/e/f/g", &there, &[]), NOW).unwrap();
            (leases(&plan).iter().map(|(path, lease)| (path.to_string(), *lease)).collect::<Vec<_>>(), plan.grants)
        };
        let of = |lease| vec![("/d/e/f".to_owned(), Lease::Of(7)), ("/d/e/f/g".to_owned(), lease)];
        assert_eq!(lease(None), (of(Lease::Of(7)), vec![]));
        assert_eq!(lease(Some(60)), (of(Lease::Of(7)), vec![]));
        assert_eq!(lease(Some(10)), (of(Lease::New(0)), vec![NOW + 10_000]));
    }

    /// Another time for a directory moves what hangs on it, and what would outlive it; a node whose own time ends sooner gets a lease of
    /// its own, and keeps the one that it has.
    #[test]
    fn a_directory_takes_its_nodes_along() {
        let dir = stored("d", None, 7, Some(30));
        let below = [
            stored("d/a", Some("1"), 7, None),
            stored("d/b", Some("1"), 7, Some(40)),
            stored("d/c", Some("1"), 8, Some(10)),
            stored("d/e", None, 9, Some(20)),
            stored("d/e/f", Some("1"), 9, None),
        ];
        let update = |ttl| {
            let found = found("d", std::slice::from_ref(&dir), &below);
            decide(Action::Update, &put(ttl), &NodePath::new("d"), &found, NOW).unwrap()
        };
        let longer = update(Some(60));
        let new = Lease::New;
        assert_eq!(leases(&longer), [("/d/a", new(0)), ("/d/b", new(1)), ("/d", new(0))]);
        assert_eq!(longer.grants, [NOW + 60_000, NOW + 40_000]);
        assert_eq!((longer.writes[0].record.modified, longer.moved.len()), (Some(5), 2));
        let shorter = update(Some(15));
        let moved = ["/d/a", "/d/b", "/d/e", "/d/e/f", "/d"].map(|path| (path, new(0)));
        assert_eq!(leases(&shorter), moved);
        assert_eq!(leases(&update(None))[..2], [("/d/a", Lease::Of(0)), ("/d/b", new(0))]);
        let many = vec![below[0].clone(); MAX_MOVED + 1];
        let found = found("d", std::slice::from_ref(&dir), &many);
        let refusal = decide(Action::Update, &put(Some(9)), &NodePath::new("d"), &found, NOW).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::InvalidField);
    }
}
