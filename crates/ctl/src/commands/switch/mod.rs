//! `switch`: checks the members, has them prepare, raises the fence, and reports the outcome.
//!
//! The members convert their data and agree without this command. `server/src/switch/DESIGN.md` has the protocol.

mod check;
mod clients;
mod observe;
mod prepare;
mod report;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate_cli::switch::{Fence, Program, next_attempt};
use quorate_client::proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_client::proto::etcdserverpb::{AlarmRequest, AlarmType, Member, MemberListRequest, MemberListResponse};
use quorate_client::{Client, Code, Config, TlsConfig};

use self::check::MemberView;
use self::prepare::Answers;
use crate::context::{Context, client};
use crate::failure::{self, CommandError, CommandResult};
use crate::flags::{Flag, Kind, flag};

pub const FLAGS: &[Flag] = &[
    flag("to", Kind::Text, "the program that is to serve: quorate (the default) or etcd"),
    flag(
        "check",
        Kind::Bool,
        "check the members, convert a temporary copy of etcd's data and estimate the pause, without switching",
    ),
    flag("accept-long-pause", Kind::Bool, "switch to Quorate without waiting until the members have converted their copies"),
];

const IF_IGNORED: &str = "If the members keep serving and reject writes, run `quoratectl alarm disarm`";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The limit of one poll, so that a member that hangs does not distort the observed pause.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// The command waits for ten times the estimate of a whole conversion, and at least for this long.
const MIN_WAIT: Duration = Duration::from_secs(120);
/// The longest wait for the remaining members after the cluster serves.
const STRAGGLER_WAIT: Duration = Duration::from_secs(30);

pub async fn run(mut cx: Context) -> CommandResult {
    let target = match (cx.flags.text("to").to_ascii_lowercase().as_str(), cx.args()) {
        ("" | "quorate", []) => Program::Quorate,
        ("etcd", []) => Program::Etcd,
        _ => return Err(failure::bad_args("switch takes no arguments, and --to is either quorate or etcd")),
    };
    let (is_check, accepts_long_pause) = (cx.flags.bool("check"), cx.flags.bool("accept-long-pause"));
    let (config, _) = cx.open()?;
    let survey = Survey::take(&config, target).await?;
    survey.views.iter().for_each(|view| println!("{}", report::member(view)));
    survey.check(&config, target, is_check).await?;
    let mut leases = Vec::new();
    if survey.program != target {
        // Reading the leases can take long, so it must not come between the preparation and the fence.
        leases = clients::short_leases(&survey.cluster, check::estimate(&survey.views, &survey.prepared)).await?;
    }
    let survey = if survey.program == Program::Etcd && target == Program::Quorate {
        let answers = Answers::new(&survey.views, accepts_long_pause, time_limit(&survey.views));
        let requests = prepare::keep_requesting(&survey.cluster, answers.request);
        let prepared = tokio::select! {
            prepared = survey.prepare(&config, answers, is_check) => prepared,
            error = requests => Err(error.into()),
        };
        if is_check || prepared.is_err() {
            prepare::release(&config, &survey.cluster, &survey.members, &survey.views).await;
        }
        prepared?
    } else {
        survey
    };
    if survey.program == target {
        println!("the cluster already runs {target}");
        return Ok(());
    }
    let Survey { cluster, members, views, ended, term, prepared, .. } = survey;
    let estimate = check::estimate(&views, &prepared);
    println!("estimated pause: {:.0} s", estimate.as_secs_f64().ceil());
    leases.retain(|(ttl, _)| (*ttl as f64) < estimate.as_secs_f64());
    report::short_leases(&leases).inspect(|warning| println!("{warning}"));
    let way_back = (target == Program::Quorate).then(|| report::way_back(&views));
    way_back.iter().for_each(|line| println!("{line}"));
    if is_check {
        return Ok(());
    }
    let config = Config { timeout: Some(POLL_TIMEOUT), ..config };
    let running = views.iter().filter(|view| view.readiness().is_some()).count();
    let (fence, limit) = (Fence { attempt: next_attempt(ended, term), target }, time_limit(&views));
    let urls = views.into_iter().flat_map(|view| view.urls).collect();
    Attempt { config, cluster, members, urls, fence }.run(running, limit).await?;
    way_back.iter().for_each(|line| println!("{line}"));
    Ok(())
}

/// Returns how long the command waits for the members to convert all their data.
fn time_limit(views: &[MemberView]) -> Duration {
    MIN_WAIT.max(10 * check::estimate(views, &BTreeSet::new()))
}

fn refusal(target: Program, problems: &[String]) -> CommandError {
    failure::error(format!("cannot switch to {target}:\n  {}", problems.join("\n  ")))
}

/// The cluster at one moment.
struct Survey {
    cluster: Client,
    members: Vec<Member>,
    views: Vec<MemberView>,
    /// The program of the majority.
    program: Program,
    /// The last attempt whose outcome a member knows.
    ended: u32,
    term: u64,
    /// The members that have converted the bulk of their data.
    prepared: BTreeSet<u64>,
}

impl Survey {
    async fn take(config: &Config, target: Program) -> CommandResult<Self> {
        let MemberListResponse { header, members } =
            client(config.clone()).await?.member_list(MemberListRequest { linearizable: true }).await?;
        let header = header.unwrap_or_default();
        let mut views = observe::survey(config, header.cluster_id, &members).await?;
        // Only the URLs at which members have identified themselves get the fence.
        let responding = views.iter().filter(|view| view.readiness().is_some()).flat_map(|view| &view.urls);
        let endpoints = responding.chain(&config.endpoints).cloned().collect();
        let cluster = client(Config { endpoints, ..config.clone() }).await?;
        let program = check::majority_program(&views, 0).unwrap_or(target.other());
        if program != target && target == Program::Etcd {
            observe::check_way_back(config, &mut views).await?;
        }
        let ended = views.iter().filter_map(MemberView::readiness).map(|readiness| readiness.ended).max().unwrap_or(0);
        Ok(Self { cluster, members, views, program, ended, term: header.raft_term, prepared: BTreeSet::new() })
    }

    /// Fails if the cluster cannot switch to `target`. Unless `is_check`, lifts stale fences.
    async fn check(&self, config: &Config, target: Program, is_check: bool) -> CommandResult {
        let &Self { ref cluster, ref views, program, ended, .. } = self;
        let mut problems = if program == target { Vec::new() } else { check::problems(views, program) };
        if program != target && problems.is_empty() {
            problems.extend(clients::v2_problem(config, views).await);
            let certificate = config.tls.as_ref().and_then(TlsConfig::identity_problem).filter(|_| target == Program::Quorate);
            problems.extend(certificate.map(|error| format!("Quorate would reject this command's certificate: {error}")));
        }
        for alarm in cluster.alarm(AlarmRequest::default()).await?.alarms {
            match Fence::of(alarm.member_id) {
                Some(fence) if !fence.is_stale(program, ended) => {
                    problems.push(format!("another switch has raised its fence. {IF_IGNORED}"))
                }
                Some(_) if is_check => {
                    problems.push("the fence of a cancelled switch blocks writes; run `quoratectl alarm disarm`".into())
                }
                Some(fence) => drop(cluster.alarm(request(AlarmAction::Deactivate, fence)).await?),
                None if program == target => {}
                None => problems.push(format!("member {:x} has a {} alarm", alarm.member_id, alarm.alarm().as_str_name())),
            }
        }
        if problems.is_empty() { Ok(()) } else { Err(refusal(target, &problems)) }
    }

    /// Waits for the members' copies. That can take minutes, so it then checks the cluster again.
    async fn prepare(&self, config: &Config, mut answers: Answers, is_check: bool) -> CommandResult<Self> {
        let refuse = |problems: Vec<String>| refusal(Program::Quorate, &problems);
        println!("the members convert a copy of their data while etcd serves");
        let mut latest: Option<Self> = None;
        loop {
            let Self { members, views, .. } = latest.as_ref().unwrap_or(self);
            while answers.poll(config, members, views).await.map_err(refuse)?.is_none() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            let survey = Self::take(config, Program::Quorate).await?;
            survey.check(config, Program::Quorate, is_check).await?;
            // A compaction may have restarted the copies meanwhile.
            if let Some(prepared) = answers.poll(config, &survey.members, &survey.views).await.map_err(refuse)? {
                for view in survey.views.iter().filter(|view| view.runs(Program::Etcd, 0) && !prepared.contains(&view.id)) {
                    println!("{}: has reported no copy, and may convert all its data during the pause", view.name);
                }
                return Ok(Self { prepared, ..survey });
            }
            latest = Some(survey);
        }
    }
}

fn request(action: AlarmAction, fence: Fence) -> AlarmRequest {
    AlarmRequest { action: action.into(), member_id: fence.member_id(), alarm: AlarmType::Corrupt.into() }
}

struct Attempt {
    config: Config,
    cluster: Client,
    members: Vec<Member>,
    urls: BTreeSet<String>,
    fence: Fence,
}

impl Attempt {
    /// Raises the fence, and waits for at most `limit` until the cluster serves. `running` members responded before.
    async fn run(&self, running: usize, limit: Duration) -> CommandResult {
        let (began, Fence { attempt, target }) = (Instant::now(), self.fence);
        match self.cluster.alarm(request(AlarmAction::Activate, self.fence)).await {
            Err(error) if !matches!(error.code(), None | Some(Code::Unavailable | Code::DeadlineExceeded)) => {
                return Err(error.into());
            }
            Err(error) => println!("the fence may not be raised ({error}); waiting for the members"),
            Ok(_) => println!("raised the fence; the members now switch even if this command is interrupted"),
        }
        let (mut views, program) = loop {
            let views = observe::poll(&self.config, &self.members, &self.urls).await;
            // Another command may have switched the cluster under another number.
            let switched = check::majority_program(&views, 0).filter(|program| *program == target);
            let program = switched.or(check::majority_program(&views, attempt));
            // etcd's WAL shows the fence as committed only with the next entry, and a list of alarms is an entry.
            // Lifting the fence proves that the cluster commits. It also covers a fence that was raised late.
            let request = if program.is_some() { request(AlarmAction::Deactivate, self.fence) } else { AlarmRequest::default() };
            if self.cluster.timeout(Some(POLL_TIMEOUT)).alarm(request).await.is_ok()
                && let Some(program) = program
            {
                break (views, program);
            }
            if began.elapsed() > limit {
                views.iter().for_each(|view| println!("{}", report::member(view)));
                let advice = format!("Start all members; their logs say what they wait for. {IF_IGNORED}");
                return Err(failure::error(format!("the outcome is unknown after {} s. {advice}", limit.as_secs())));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let pause = began.elapsed();
        let has_followed = |view: &MemberView| view.runs(program, if program == target { 0 } else { attempt });
        while views.iter().filter(|view| has_followed(view)).count() < running && began.elapsed() < pause + STRAGGLER_WAIT {
            tokio::time::sleep(POLL_INTERVAL).await;
            views = observe::poll(&self.config, &self.members, &self.urls).await;
        }
        if program == target {
            println!("switched to {target} after a pause of {:.1} s", pause.as_secs_f64());
            views.iter().flat_map(report::kept).for_each(|line| println!("{line}"));
        }
        for view in views.iter().filter(|view| !has_followed(view)) {
            println!("{}: does not serve yet, and may lack the data. It follows when it runs and reaches the others", view.name);
        }
        if program == target {
            return Ok(());
        }
        let failure = |view: &MemberView| Some(format!("{}: {}", view.name, view.readiness()?.failure.as_ref()?));
        let mut reasons: Vec<_> = views.iter().filter(|view| has_followed(view)).filter_map(failure).collect();
        if reasons.is_empty() {
            reasons.push("no majority of the members reported the fence and the same data".into());
        }
        Err(failure::error(format!("the members cancelled the switch, and {program} serves again:\n  {}", reasons.join("\n  "))))
    }
}
