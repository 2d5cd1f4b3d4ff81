//! Has the members convert the bulk of their data while etcd serves, and waits for them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quorate_cli::switch::{PreparationAnswer, PreparationRequest, PreparationState, Program};
use quorate_client::proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_client::proto::etcdserverpb::{AlarmRequest, AlarmType, Member};
use quorate_client::{Client, Code, Config, Error};

use super::check::{self, MemberView};
use super::{POLL_INTERVAL, POLL_TIMEOUT, observe};

/// A member that gives no answer for this long is not waited for.
const MAX_SILENCE: Duration = Duration::from_secs(10);
/// A switch with a longer pause needs the user's consent.
const SHORT_PAUSE: Duration = Duration::from_secs(5);
const LACKS_SPACE: &str = "it has too little free disk space; the switch needs 1.5 times etcd's database plus 128 MiB";
const ADVICE: &str = "to convert during the pause instead, pass --accept-long-pause";

fn answer(view: &MemberView) -> Option<PreparationAnswer> {
    view.readiness()?.preparation
}

/// Sends `request` until the future is dropped, or etcd denies it. The members remove their copies some time after that.
pub async fn keep_requesting(cluster: &Client, request: PreparationRequest) -> Error {
    let request =
        AlarmRequest { action: AlarmAction::Deactivate.into(), member_id: request.member_id(), alarm: AlarmType::Corrupt.into() };
    loop {
        match cluster.timeout(Some(POLL_TIMEOUT)).alarm(request).await {
            Err(error) if error.code() == Some(Code::PermissionDenied) => return error,
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Has the members remove their copies, and waits a short time for that.
pub async fn release(config: &Config, cluster: &Client, members: &[Member], views: &[MemberView]) {
    let mut answers = Answers { request: PreparationRequest::RELEASE, ..Answers::new(views, true, POLL_TIMEOUT) };
    let wait = async {
        while answers.poll(config, members, views).await == Ok(None) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        () = wait => {}
        _ = keep_requesting(cluster, PreparationRequest::RELEASE) => {}
    }
}

/// What the members have answered to one request.
pub struct Answers {
    pub request: PreparationRequest,
    /// The members need only show that they have the space.
    accepts_long_pause: bool,
    /// The members whose data is so small that they need no copy for a short pause.
    small: BTreeSet<u64>,
    limit: Duration,
    began: Instant,
    /// When each member last answered, or else first responded.
    answered: BTreeMap<u64, Duration>,
}

impl Answers {
    /// Chooses a request that none of `views` has answered. The members may take `limit` for their copies.
    pub fn new(views: &[MemberView], accepts_long_pause: bool, limit: Duration) -> Self {
        let request = PreparationRequest::unanswered(&views.iter().filter_map(answer).collect::<Vec<_>>());
        let answered = views.iter().filter(|view| view.readiness().is_some()).map(|view| (view.id, Duration::ZERO)).collect();
        let is_small = |view: &&MemberView| {
            view.readiness().is_some() && check::estimate(std::slice::from_ref(view), &BTreeSet::new()) < SHORT_PAUSE
        };
        let small = views.iter().filter(is_small).map(|view| view.id).collect();
        Self { request, accepts_long_pause, small, limit, began: Instant::now(), answered }
    }

    /// Asks the members that respond in `views`. Returns those with a current copy once none is left to wait for,
    /// or the reasons not to switch.
    pub async fn poll(
        &mut self,
        config: &Config,
        members: &[Member],
        views: &[MemberView],
    ) -> Result<Option<BTreeSet<u64>>, Vec<String>> {
        let config = Config { timeout: Some(POLL_TIMEOUT), ..config.clone() };
        let urls = views.iter().filter(|view| view.readiness().is_some()).flat_map(|view| view.urls.clone()).collect();
        let views = observe::poll(&config, members, &urls).await;
        self.update(&views, self.began.elapsed())
    }

    /// Works like [`Self::poll`] for the `views` of the time `now`.
    fn update(&mut self, views: &[MemberView], now: Duration) -> Result<Option<BTreeSet<u64>>, Vec<String>> {
        let (mut problems, mut current, mut is_pending) = (Vec::new(), BTreeSet::new(), false);
        for view in views {
            let state = answer(view).filter(|answer| answer.request == self.request).map(|answer| answer.state);
            if state.is_some() || (view.readiness().is_some() && !self.answered.contains_key(&view.id)) {
                self.answered.insert(view.id, now);
            }
            let mut fail = |problem: &str| problems.push(format!("{}: {problem}", view.name));
            match state {
                Some(PreparationState::Current) => drop(current.insert(view.id)),
                Some(PreparationState::LacksSpace) => fail(LACKS_SPACE),
                Some(_) if self.accepts_long_pause => {}
                Some(PreparationState::Failed) => fail(&format!("it cannot convert a copy of its data, and logs why; {ADVICE}")),
                Some(PreparationState::Copying) if now > self.limit => {
                    fail(&format!("its copy is unfinished after {} s. Each compaction restarts it; {ADVICE}", now.as_secs()));
                }
                Some(PreparationState::Copying) => is_pending = true,
                // Another command has switched this member.
                None if view.runs(Program::Quorate, 0) => drop(current.insert(view.id)),
                None => is_pending |= self.answered.get(&view.id).is_some_and(|at| now < self.limit.min(*at + MAX_SILENCE)),
            }
        }
        if problems.is_empty() && !is_pending && !self.accepts_long_pause && current.union(&self.small).count() <= views.len() / 2 {
            problems.push(format!("only {} of {} members report a copy of their data; {ADVICE}", current.len(), views.len()));
        }
        if problems.is_empty() { Ok((!is_pending).then_some(current)) } else { Err(problems) }
    }
}

#[cfg(test)]
mod tests {
    use quorate_cli::switch::PreparationState::{Copying, Current, Failed, LacksSpace};
    use quorate_cli::switch::Readiness;

    use super::super::check::State;
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn views(request: PreparationRequest, states: [Option<PreparationState>; 3]) -> Vec<MemberView> {
        let view = |(state, id): (Option<PreparationState>, u64)| {
            let preparation = state.map(|state| PreparationAnswer { request, state });
            let state = State::Supervised(Readiness { preparation, ..Readiness::default() }.into());
            MemberView { id, name: format!("m{id}"), urls: Vec::new(), is_learner: false, state, bytes: 1 << 30 }
        };
        states.into_iter().zip(1..).map(view).collect()
    }

    #[test]
    fn fence_needs_a_majority_with_a_copy_for_this_request() {
        let stale = views(PreparationRequest::unanswered(&[]), [Some(Current); 3]);
        let mut answers = Answers::new(&stale, false, 200 * SECOND);
        assert_eq!(answers.update(&stale, SECOND), Ok(None));
        let mut update = |states, seconds: u32| answers.update(&views(answers.request, states), seconds * SECOND);

        assert_eq!(update([Some(Current), Some(Current), Some(Copying)], 100), Ok(None));
        assert_eq!(update([Some(Current), Some(Current), None], 101), Ok(None));
        assert_eq!(update([Some(Current), Some(Current), None], 110), Ok(Some([1, 2].into())));
        for (states, seconds, problem) in [
            ([Some(Current), None, None], 120, "only 1 of 3"),
            ([Some(Copying), Some(LacksSpace), None], 121, "m2: it has too little"),
            ([Some(Current), Some(Current), Some(Failed)], 122, "m3: it cannot"),
            ([Some(Current), Some(Current), Some(Copying)], 201, "m3: its copy is unfinished"),
        ] {
            let problems = update(states, seconds).unwrap_err();
            assert!(problems.len() == 1 && problems[0].starts_with(problem), "{problems:?}");
        }
    }

    #[test]
    fn small_store_needs_no_copy() {
        let silent = views(PreparationRequest::RELEASE, [None; 3]).into_iter().map(|view| MemberView { bytes: 1 << 20, ..view });
        let silent: Vec<_> = silent.collect();
        assert_eq!(Answers::new(&silent, false, SECOND).update(&silent, MAX_SILENCE), Ok(Some(BTreeSet::new())));
    }

    #[test]
    fn long_pause_needs_only_the_space() {
        let mut answers = Answers::new(&[], true, SECOND);
        let mut update = |states| answers.update(&views(answers.request, states), SECOND);
        assert_eq!(update([Some(Copying), Some(Failed), Some(Current)]), Ok(Some([3].into())));
        assert!(update([Some(Copying), Some(LacksSpace), None]).is_err());
    }
}
