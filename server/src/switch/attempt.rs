//! Runs a stopped member's part in one attempt: convert, agree, and install or discard.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_cli::switch::{Fence, Program};

use super::agreement::{self, Action, Report, Step};
use super::gossip::Gossip;
use super::preparer::Preparer;
use super::record::{Ballot, Outcome, Plan, Record, Vote};
use super::{POLL_INTERVAL, blocking, kept, program_of, readiness};
use crate::config::Config;
use crate::data_dir::{self, StoppedMember, Switch};
use crate::env::failpoint::{self, Failpoint};
use crate::exit::ExitError;
use crate::peer::etcd::is_etcd;
use crate::snapshot::{EtcdCluster, EtcdMember, RestoreOptions};
use crate::startup::{HeldPorts, disk_settings};
use crate::tools::conversion_options;
use quorate_cli::exit_code;

/// The new log starts after the next multiples of these. Members whose logs differ by a few rejected
/// writes thus agree, and no entry or token of the old log is ahead of the new one.
const TERM_STEP: u64 = 100;
const INDEX_STEP: u64 = 1_000_000;
/// A conversion may be what kills the process, so a member votes against the switch after this many.
const MAX_CONVERSIONS: u32 = 2;
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The longest wait for another member's etcd to start.
const MAX_START_DELAY: Duration = Duration::from_secs(5);

/// Converts `member` into the staging directory.
fn convert(
    switch: &mut Switch,
    member: &StoppedMember,
    attempt: u32,
    program: Program,
    (options, quota): (RestoreOptions, Option<u64>),
) -> Result<Plan, ExitError> {
    let refuse = |text: &str| Err(ExitError { text: text.into(), code: exit_code::WRONG_DATA });
    if member.alarms.iter().any(|id| Fence::of(*id).is_none()) {
        return refuse("the store has a CORRUPT alarm");
    }
    if member.cluster.members.iter().any(|member| member.is_learner) {
        return refuse("the cluster has a learner");
    }
    let round_up = |number: u64, step: u64| (number / step).saturating_add(1).saturating_mul(step);
    let (term, index) = (round_up(member.cluster.term, TERM_STEP), round_up(member.cluster.index, INDEX_STEP));
    // Raft takes equal positions for equal data, so two attempts never start at the same one.
    let index = index.saturating_add(attempt.into());
    let origin = switch.stage_converted(member, EtcdCluster { term, index, ..member.cluster.clone() }, options, quota)?;
    Ok(Plan { attempt, program, origin, term, index, members: member.cluster.members.clone() })
}

/// Returns the first ballot's vote, and the reason if the conversion failed.
fn first_vote(
    switch: &mut Switch,
    member: Result<&StoppedMember, String>,
    mut vote: Vote,
    to: Program,
    options: (RestoreOptions, Option<u64>),
) -> (Vote, Option<String>) {
    let converted = member.and_then(|member| {
        (vote.members, vote.log_end) = (member.cluster.members.clone(), Some(member.cluster.index));
        // Without the fence, this member lags, or an administrator has lifted the fence.
        let is_fenced = member.alarms.contains(&Fence { attempt: vote.attempt, target: to }.member_id());
        is_fenced.then(|| convert(switch, member, vote.attempt, to, options).map_err(|error| error.text)).transpose()
    });
    vote.converted = converted.clone().unwrap_or_default();
    vote.ballot =
        Some(Ballot { round: 1, preference: vote.converted.clone().map_or(Outcome::Cancel, Outcome::Switch), proposal: None });
    (vote, converted.err())
}

/// Takes part in the attempt of `vote` until it has ended. The directory then holds the data to serve.
/// Returns true if that data is new.
pub async fn run(
    config: &Config,
    etcd: &Path,
    gossip: &Arc<Gossip>,
    record: Record,
    vote: Vote,
    preparer: Option<Preparer>,
) -> Result<bool, ExitError> {
    let (dir, settings, began) = (&config.data_dir, disk_settings(config), Instant::now());
    let Vote { attempt, cluster_id, member_id, .. } = vote;
    let may_convert = record.stops <= MAX_CONVERSIONS;
    let mut own = Report { cluster_id, member_id, program: program_of(dir), record: Record { vote: Some(vote.clone()), ..record } };
    let (to, members, has_voted) = (own.program.other(), vote.members.clone(), vote.ballot.is_some());
    failpoint::visit(Failpoint::SwitchStopped);
    tracing::info!(attempt, "stopped serving, to switch to {to}");
    let ports = HeldPorts::open(config, "switching between etcd and Quorate", gossip.routes())?;
    let prepare = async {
        let problem =
            if to == Program::Etcd && !has_voted { readiness::etcd_problem(etcd, config.file.as_deref()).await } else { None };
        let options = (conversion_options(config), config.quota_bytes);
        blocking(move || {
            let mut switch = Switch::begin(&settings, preparer.and_then(Preparer::finish))?;
            let member = if may_convert {
                switch.inspect().map_err(|error| error.to_string())
            } else {
                Err(format!("the process ended during {MAX_CONVERSIONS} conversions; check its memory limit"))
            };
            let usable = problem.map_or(member.as_ref().map_err(Clone::clone), Err);
            let first = (!has_voted).then(|| first_vote(&mut switch, usable, vote, to, options));
            Ok::<_, ExitError>((switch, member, first))
        })
        .await
    };
    let (mut switch, member, first) = reporting(gossip, &own, &members, prepare).await?;
    if let Some((vote, failure)) = first {
        if may_convert {
            failpoint::visit(Failpoint::SwitchConverted);
        }
        failure.iter().for_each(|error| tracing::warn!(error, "cannot convert this member's data"));
        (own.record.vote, own.record.failure) = (Some(vote), failure);
        own.record.store(dir)?;
        failpoint::visit(Failpoint::SwitchVoted);
    }
    // The vote describes the log that was converted. If the old image or a recovery has extended it, the vote is void.
    let log_end = own.record.vote.as_ref().and_then(|vote| vote.log_end).unwrap_or(u64::MAX);
    let has_moved = member.as_ref().is_ok_and(|member| member.cluster.index > log_end || member.cluster.cluster_id != cluster_id);
    let (action, record) = if has_moved || config.force_new_cluster {
        (Action::Keep, own.record.after(attempt))
    } else {
        agree(gossip, &mut own, dir).await?
    };
    failpoint::visit(Failpoint::SwitchDecided);
    let peers = gossip.exchange(&own, &members);
    let finished = Report { record: record.clone(), ..own.clone() };
    let (data_dir, is_empty) = (dir.clone(), matches!(action, Action::InstallEmpty(_)));
    // A holder passed the checks of v2 keys and the quota when it voted, and must now follow its vote.
    let options = (RestoreOptions { discards_v2_keys: true, ..conversion_options(config) }, None);
    let install = blocking(move || {
        match action {
            Action::Keep => return record.store(&data_dir).and_then(|()| Ok(switch.discard().map(|()| None)?)),
            Action::InstallConverted(_) if !has_voted => {}
            // The restart removed the staged member. This one may be the last copy, so it never starts empty.
            Action::InstallConverted(plan) => {
                let member = member.as_ref().map_err(|text| ExitError { text: text.clone(), code: exit_code::WRONG_DATA })?;
                if convert(&mut switch, member, attempt, to, options)? != plan {
                    return Err(ExitError {
                        text: "this member's data has changed since it voted for the switch".into(),
                        code: exit_code::WRONG_DATA,
                    });
                }
            }
            Action::InstallEmpty(Plan { program, term, index, members, .. }) => {
                switch.stage_empty(EtcdCluster { cluster_id, member_id, term, index, members }, program == Program::Etcd)?;
            }
        }
        record.store(&switch.staging())?;
        let former = switch.install()?;
        if let Err(error) = remove_superseded(&data_dir, &record) {
            tracing::warn!(error = error.text, "cannot remove the files of an earlier switch");
        }
        Ok(Some(former))
    });
    let kept = reporting(gossip, &own, &members, install).await?;
    let (program, seconds) = (program_of(dir), began.elapsed().as_secs_f32());
    match &kept {
        Some(kept) if is_empty => tracing::warn!(
            attempt,
            former_files = %kept.display(),
            "this member lacks the agreed data. It runs {program} without data until it has received a snapshot from the leader"
        ),
        Some(kept) => tracing::info!(attempt, seconds, former_files = %kept.display(), "switched this member to {program}"),
        None if program == Program::Etcd => tracing::warn!(
            attempt,
            "etcd continues on this member. If the switch was cancelled and writes still fail, run `quoratectl alarm disarm`"
        ),
        None => tracing::warn!(attempt, "Quorate continues on this member"),
    }
    if program == Program::Etcd && config.features.initial_corrupt_check {
        let earlier = |member: &&EtcdMember| member.id < member_id && peers.iter().any(|peer| peer.member_id == member.id);
        let wait = wait_for_etcd(gossip, members.iter().filter(earlier));
        let _ = reporting(gossip, &Report { program, ..finished }, &members, tokio::time::timeout(MAX_START_DELAY, wait)).await;
    }
    ports.close().await;
    Ok(kept.is_some())
}

fn remove_superseded(data_dir: &Path, record: &Record) -> Result<(), ExitError> {
    for path in kept::superseded(data_dir, record) {
        data_dir::remove_kept(data_dir, &path)?;
        tracing::info!(path = %path.display(), "removed the files of an earlier switch, which newer copies of both programs supersede");
    }
    Ok(())
}

/// Keeps exchanging `own` with `members` until `work` has completed.
async fn reporting<T>(gossip: &Arc<Gossip>, own: &Report, members: &[EtcdMember], work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        gossip.exchange(own, members);
        if let Ok(result) = tokio::time::timeout(POLL_INTERVAL, &mut work).await {
            return result;
        }
    }
}

/// Votes until the outcome is known. Like Raft, it waits for a majority without a time limit.
async fn agree(gossip: &Arc<Gossip>, own: &mut Report, dir: &Path) -> Result<(Action, Record), ExitError> {
    let (members, mut logged) = (own.record.vote.as_ref().map(|vote| vote.members.clone()).unwrap_or_default(), Instant::now());
    loop {
        let heard = gossip.exchange(own, &members);
        match agreement::step(own, &heard) {
            Step::Finish(action, record) => return Ok((action, *record)),
            Step::Cast(ballot) => {
                own.record.vote.iter_mut().for_each(|vote| vote.ballot = Some(ballot.clone()));
                own.record.store(dir)?;
                ballot.proposal.inspect(|_| failpoint::visit(Failpoint::SwitchProposed));
            }
            Step::Wait => gossip.wait(POLL_INTERVAL).await,
        }
        if logged.elapsed() > LOG_INTERVAL {
            logged = Instant::now();
            let advice = "Start the other members. If you have put the old image back on them, do so here too. Only if a \
                majority is lost permanently, start this member once with --force-new-cluster";
            let advice = agreement::advice_on_missed_switch(own, &heard).unwrap_or_else(|| advice.into());
            tracing::warn!(responding = heard.len() + 1, members = members.len(), "waiting for a majority to agree. {advice}");
        }
    }
}

/// Waits until the etcd of each of `members` responds. etcds that start together would wait for each
/// other's initial corruption check, for 7 s per peer.
async fn wait_for_etcd(gossip: &Gossip, members: impl Iterator<Item = &EtcdMember>) {
    for url in members.filter_map(|member| member.peer_urls.first()) {
        while !is_etcd(&gossip.dial, url, MAX_START_DELAY).await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
