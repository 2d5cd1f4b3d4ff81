//! Versions: what every member's program knows, and what the cluster therefore may use.
//!
//! In: what the members say of their programs, and the cluster's own version, feature level and downgrade. Out: proposals of the
//! leader: the version clients are shown, the end of a downgrade, a requested feature level. [`steps`] is pure; [`run`] asks and proposes.
//! Invariants: the level rises only when every member has said that it knows the higher one; it never falls. While a downgrade of
//! the API's version is under way nothing rises.

use crate::node::{NodeHandle, ProposeError};
use crate::peer::{Dial, MemberVersion, ask_members};
use quorate_proto::entry::{self, Command, command::Op};
use quorate_proto::state::Member;
use std::sync::Arc;
use std::time::Duration;

/// `major.minor`, the part of a version that counts.
type Minor = (u64, u64);

/// Reads the first two numbers of a version.
pub fn minor(version: &str) -> Option<Minor> {
    let mut parts = version.split(['.', '-', '+']);
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// A cluster's version as it is kept and shown.
pub fn whole((major, minor): Minor) -> String {
    format!("{major}.{minor}.0")
}

/// Where a cluster of a version may be downgraded to.
pub fn downgrade_target((major, minor): Minor) -> Option<Minor> {
    minor.checked_sub(1).map(|m| (major, m))
}

/// The cluster as the leader sees it.
pub struct VersionView<'a> {
    /// The cluster's version; `None` before there is one.
    pub version: Option<Minor>,
    pub downgrade: Option<Minor>,
    pub own: &'a MemberVersion,
    /// What each other member says; `None` of one that does not answer.
    pub others: &'a [Option<MemberVersion>],
}

/// What the leader proposes next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum VersionDecision {
    Version(Minor),
    EndDowngrade,
}

impl VersionView<'_> {
    /// The oldest version among the members that answered; the leader's own for those that do not say.
    fn oldest(&self) -> Option<Minor> {
        let own = minor(&self.own.version)?;
        Some(self.others.iter().flatten().filter_map(|s| minor(&s.version)).fold(own, Minor::min))
    }

    fn all_answer(&self) -> bool {
        self.others.iter().all(Option::is_some)
    }
}

/// What is to be proposed, if anything.
pub fn steps(scene: &VersionView<'_>) -> Option<VersionDecision> {
    let oldest = scene.oldest()?;
    // A member that is silent at the founding speaks no older version than the first that there was.
    let Some(version) = scene.version else { return Some(VersionDecision::Version(oldest)) };
    if let Some(target) = scene.downgrade {
        if version != target {
            return (downgrade_target(version) == Some(target)).then_some(VersionDecision::Version(target));
        }
        let at_target = |s: &MemberVersion| minor(&s.version) == Some(target);
        let done = at_target(scene.own) && scene.others.iter().all(|s| s.as_ref().is_some_and(at_target));
        return done.then_some(VersionDecision::EndDowngrade);
    }
    (scene.all_answer() && version < oldest).then_some(VersionDecision::Version(oldest))
}

/// Pause between two looks.
const LOOK: Duration = Duration::from_millis(500);

async fn ask(dial: &Arc<dyn Dial>, cluster: u64, own: u64, member: Member) -> Option<MemberVersion> {
    for url in &member.peer_urls {
        if let Ok(answer) = ask_members(dial, url, cluster, own, dial.query_timeout()).await
            && !answer.empty
        {
            return Some(MemberVersion { feature_level: answer.feature_level, version: answer.version, build: answer.build });
        }
    }
    None
}

async fn ask_all(node: &NodeHandle, dial: &Arc<dyn Dial>) -> Vec<Option<MemberVersion>> {
    let status = node.status();
    let members = node.shared().members();
    let others = members.iter().filter(|m| m.id != status.member_id).cloned();
    let asking: Vec<_> = others
        .map(|member| {
            let dial = dial.clone();
            tokio::spawn(async move { ask(&dial, status.cluster_id, status.member_id, member).await })
        })
        .collect();
    let mut answers = Vec::with_capacity(asking.len());
    for answer in asking {
        answers.push(answer.await.ok().flatten());
    }
    answers
}

/// True when no answer of any member could lead to a step.
fn is_settled(node: &NodeHandle, own: &MemberVersion) -> bool {
    let shared = node.shared();
    minor(&shared.cluster_version()) == minor(&own.version) && shared.downgrade().is_none()
}

fn version(version: String) -> Command {
    Command { op: Some(Op::ClusterVersion(entry::ClusterVersion { version })) }
}

async fn carry_out(node: &NodeHandle, step: &VersionDecision) -> Result<(), ProposeError> {
    match step {
        VersionDecision::Version(to) => {
            let (from, to) = (node.shared().cluster_version(), whole(*to));
            node.propose(version(to.clone())).await?;
            tracing::info!(from = from.as_str(), cluster_version = to, "updated cluster version");
        }
        VersionDecision::EndDowngrade => {
            node.propose(Command { op: Some(Op::Downgrade(entry::Downgrade::default())) }).await?;
            tracing::info!(cluster_version = node.shared().cluster_version().as_str(), "the cluster has been downgraded");
        }
    }
    Ok(())
}

/// How often a level is written down before this is given up: the leader may change, or look after the versions at the same time.
const TRIES: usize = 5;

/// Withdraws a raised level, also if the call is cancelled. The members' versions are known only for this attempt.
struct Raising<'a>(&'a NodeHandle);

impl Drop for Raising<'_> {
    fn drop(&mut self) {
        self.0.raise_level(0);
    }
}

/// Raises the cluster to a level that it does not reach by itself. Only the leader can, and only when the programs of all members know it.
///
/// # Errors
/// One sentence on what stands in the way.
pub async fn raise_to(node: &NodeHandle, dial: &Arc<dyn Dial>, own: &MemberVersion, level: u32) -> Result<(), String> {
    let shared = node.shared();
    if shared.feature_level() >= level {
        return Ok(());
    }
    if shared.downgrade().is_some() {
        return Err("a downgrade of the cluster is in progress: complete or cancel it first".into());
    }
    let others = ask_all(node, dial).await;
    if others.iter().any(Option::is_none) {
        return Err("a member does not answer: all members must run, so that their versions are known".into());
    }
    if others.iter().flatten().chain([own]).any(|member| member.feature_level < level) {
        return Err("a member's version is too old for this: upgrade all members first".into());
    }
    for _ in 0..TRIES {
        // The entry carries the level. Its command changes nothing.
        node.raise_level(level);
        let _raising = Raising(node);
        node.propose(version(shared.cluster_version().to_string())).await.map_err(|e| e.to_string())?;
        if shared.feature_level() >= level {
            tracing::info!(
                feature_level = level,
                "raised the feature level: all members support it; older versions can no longer join"
            );
            return Ok(());
        }
    }
    Err("did not raise the feature level: another member is the leader now".into())
}

/// Looks after the cluster's versions as long as this member leads. `downgrade_check` is the time between two looks whether a
/// downgrade has come to its end; `None` leaves it to the operator.
pub async fn run(node: NodeHandle, dial: Arc<dyn Dial>, own: MemberVersion, downgrade_check: Option<Duration>) {
    let mut leader = node.leader_changes();
    let mut changes = node.shared().cluster_changes();
    let mut looked: Option<tokio::time::Instant> = None;
    loop {
        changes.mark_unchanged();
        let shared = node.shared();
        let has_work = node.status().is_leader && !is_settled(&node, &own);
        if has_work {
            let version = minor(&shared.cluster_version());
            let downgrade = shared.downgrade().as_ref().as_deref().and_then(minor);
            let reached = downgrade.is_some() && downgrade == version;
            let due = !reached || downgrade_check.is_some_and(|every| looked.is_none_or(|at| at.elapsed() >= every));
            if due {
                looked = Some(tokio::time::Instant::now());
                let others = ask_all(&node, &dial).await;
                let scene = VersionView { version, downgrade, own: &own, others: &others };
                if let Some(step) = steps(&scene) {
                    match carry_out(&node, &step).await {
                        Ok(()) => continue,
                        Err(ProposeError::Stopped) => return,
                        Err(e) => tracing::debug!(error = %e, "could not change the cluster version yet; retrying"),
                    }
                }
            }
        }
        tokio::select! {
            changed = leader.changed() => if changed.is_err() { return },
            _ = changes.changed() => {}
            () = tokio::time::sleep(LOOK), if has_work => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speaks(version: &str, feature_level: u32) -> MemberVersion {
        MemberVersion { feature_level, version: version.into(), build: String::new() }
    }

    fn next(version: Option<Minor>, downgrade: Option<Minor>, others: &[Option<MemberVersion>]) -> Option<VersionDecision> {
        steps(&VersionView { version, downgrade, own: &speaks("3.7.3", 2), others })
    }

    /// The first version is the oldest anyone speaks; it rises when all members are known to be further; a
    /// silent one holds it back.
    #[test]
    fn version_rises_with_the_last_member() {
        let new = Some(speaks("3.7.3", 2));
        assert_eq!(next(None, None, &[new.clone(), None]), Some(VersionDecision::Version((3, 7))));
        assert_eq!(next(None, None, &[Some(speaks("3.6.1", 1)), None]), Some(VersionDecision::Version((3, 6))));
        assert_eq!(next(Some((3, 6)), None, &[new.clone(), None]), None);
        assert_eq!(next(Some((3, 6)), None, std::slice::from_ref(&new)), Some(VersionDecision::Version((3, 7))));
        assert_eq!(next(Some((3, 7)), None, &[new.clone(), new]), None);
    }

    /// A downgrade lowers the version by one, holds everything there, and ends when every member is of that version.
    #[test]
    fn a_downgrade_goes_one_step_and_ends() {
        let (new, old) = (Some(speaks("3.7.3", 2)), Some(speaks("3.6.9", 2)));
        assert_eq!(next(Some((3, 7)), Some((3, 6)), &[None]), Some(VersionDecision::Version((3, 6))));
        assert_eq!(next(Some((3, 7)), Some((3, 5)), &[None]), None);
        assert_eq!(next(Some((3, 6)), Some((3, 6)), std::slice::from_ref(&new)), None, "it neither ends nor rises");
        let own = speaks("3.6.9", 2);
        let scene = VersionView { version: Some((3, 6)), downgrade: Some((3, 6)), own: &own, others: &[old] };
        assert_eq!(steps(&scene), Some(VersionDecision::EndDowngrade));
        assert_eq!(minor("3.7.0-rc.1"), Some((3, 7)));
        assert_eq!(minor(""), None);
        assert_eq!(downgrade_target((4, 0)), None);
    }
}
