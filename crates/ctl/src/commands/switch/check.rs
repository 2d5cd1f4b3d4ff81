//! Decides whether a cluster can switch, and estimates the pause. This module performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_cli::switch::{Program, Readiness};
use quorate_client::proto::etcdserverpb::Member;

/// The time to notice the fence, agree, start the other program and elect a leader.
const BASE_PAUSE: Duration = Duration::from_secs(4);
/// The assumed conversion rate for data that no rehearsal has covered.
const BYTES_PER_SECOND: f64 = (60 << 20) as f64;
/// The way back reads the store to measure, write and hash it. The other passes allow for the WAL, for etcd's start
/// and for a cold page cache.
const WAY_BACK_PASSES: u32 = 6;
/// The assumed rate at which a starting etcd indexes and hashes its keys.
const KEYS_PER_SECOND: f64 = 40_000.0;

/// The ID of the member at a URL, with its readiness if it is supervised; or why the URL does not respond.
pub type UrlState = Result<(u64, Option<Readiness>), String>;

pub enum State {
    /// The member does not respond, for this reason.
    Down(String),
    /// Another member responds at this member's URL, so its own state is unknown.
    Unreached(String),
    /// The member has published no client URL. It may hold data from before a restore.
    NeverStarted,
    /// The member runs, but reports no readiness.
    Unsupervised,
    Supervised(Box<Readiness>),
}

pub struct MemberView {
    pub id: u64,
    pub name: String,
    /// The URL at which the member has responded, or else those that it advertises.
    pub urls: Vec<String>,
    pub is_learner: bool,
    pub state: State,
    /// The size of the store.
    pub bytes: u64,
}

pub fn other_member(url: &str, id: u64) -> String {
    if id == 0 { format!("the server at {url} reports no member ID") } else { format!("{url} leads to the member {id:x}") }
}

impl MemberView {
    /// Finds `member`, one of `members`, among the `answers` of some URLs.
    pub fn new(member: &Member, members: &[Member], answers: &BTreeMap<String, UrlState>) -> Self {
        let advertised = || member.client_urls.iter().filter_map(|url| answers.get_key_value(url));
        // A URL that other members advertise too may be a load balancer's.
        let is_shared = |url: &String| members.iter().any(|other| other.id != member.id && other.client_urls.contains(url));
        let own = advertised().chain(answers).filter_map(|(url, answer)| Some((url, answer.as_ref().ok()?)));
        let own = own.filter(|(_, (id, _))| *id == member.id).min_by_key(|(url, _)| is_shared(url));
        let other = advertised().find_map(|(url, answer)| Some(other_member(url, answer.as_ref().ok()?.0)));
        let (urls, state) = match own {
            Some((url, (_, readiness))) => {
                (vec![url.clone()], readiness.clone().map_or(State::Unsupervised, |readiness| State::Supervised(readiness.into())))
            }
            None if member.client_urls.is_empty() => (Vec::new(), State::NeverStarted),
            None => {
                let error = || State::Down(advertised().find_map(|(_, answer)| answer.clone().err()).unwrap_or_default());
                (member.client_urls.clone(), other.map_or_else(error, State::Unreached))
            }
        };
        let name = if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() };
        Self { id: member.id, name, urls, is_learner: member.is_learner, state, bytes: 0 }
    }

    pub fn readiness(&self) -> Option<&Readiness> {
        if let State::Supervised(readiness) = &self.state { Some(readiness) } else { None }
    }

    /// Returns true if the member runs `program`, and knows the outcome of the attempt `ended`.
    pub fn runs(&self, program: Program, ended: u32) -> bool {
        self.readiness().is_some_and(|readiness| readiness.program == program && readiness.ended >= ended)
    }

    /// Returns why this member keeps a cluster that runs `program` from switching.
    fn problem(&self, program: Program) -> Option<String> {
        let readiness = match &self.state {
            _ if self.is_learner => return Some("it is a learner; promote or remove it".into()),
            State::Down(_) => return None,
            State::Unreached(reason) => return Some(format!("{reason}. Add this member's own address to --endpoints")),
            State::NeverStarted => return Some("it has never served in this cluster; start it, or remove it".into()),
            State::Unsupervised => {
                return Some(
                    "it must run under this release of Quorate with QUORATE_ETCD_PROGRAM set, and without --listen-client-http-urls. \
                     If that variable names a script, the script must pass argv[0] on to etcd"
                        .into(),
                );
            }
            State::Supervised(readiness) => readiness,
        };
        if readiness.program != program {
            return Some(format!(
                "it runs {}, unlike the majority. If it does not follow within a minute, replace it",
                readiness.program
            ));
        }
        let advice = if program == Program::Etcd { ". Correct this, and restart the member to repeat the check" } else { "" };
        readiness.problem.clone().map(|problem| problem + advice)
    }
}

/// Returns the program that a majority of the members runs with the outcome of the attempt `ended`.
pub fn majority_program(members: &[MemberView], ended: u32) -> Option<Program> {
    let runs = |program: &Program| members.iter().filter(|member| member.runs(*program, ended)).count() > members.len() / 2;
    [Program::Etcd, Program::Quorate].into_iter().find(runs)
}

/// Returns every reason why a cluster that runs `program` cannot switch.
pub fn problems(members: &[MemberView], program: Program) -> Vec<String> {
    let down = members.iter().filter(|member| matches!(member.state, State::Down(_))).count();
    let too_many = (down > 1 || 2 * down >= members.len()).then(|| format!("{down} of {} members do not respond", members.len()));
    members.iter().filter_map(|member| Some(format!("{}: {}", member.name, member.problem(program)?))).chain(too_many).collect()
}

/// Returns the first key at or below `node` of a v2 listing. Directories do not count.
pub fn first_v2_key(node: &serde_json::Value) -> Option<&str> {
    if node["dir"] == true { node["nodes"].as_array()?.iter().find_map(first_v2_key) } else { node["key"].as_str() }
}

/// Estimates the pause from the slowest member. Those that are `prepared` have converted their data.
pub fn estimate(members: &[MemberView], prepared: &BTreeSet<u64>) -> Duration {
    let conversion = |member: &MemberView| {
        let readiness = member.readiness().filter(|_| !prepared.contains(&member.id))?;
        let rehearsal = readiness.rehearsal.unwrap_or_default();
        let (passes, unrehearsed) = match readiness.program {
            Program::Etcd => (1, member.bytes.saturating_sub(rehearsal.bytes)),
            // The member's pass has not used the disk. The conversion writes the file, and etcd reads it.
            Program::Quorate => (WAY_BACK_PASSES, 2 * rehearsal.bytes),
        };
        let seconds = unrehearsed as f64 / BYTES_PER_SECOND + readiness.keys as f64 / KEYS_PER_SECOND;
        Some(passes * Duration::from_millis(rehearsal.millis) + Duration::from_secs_f64(seconds))
    };
    BASE_PAUSE + members.iter().filter_map(conversion).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_cli::switch::Rehearsal;

    fn member(state: State) -> MemberView {
        MemberView { id: 1, name: "m".into(), urls: Vec::new(), is_learner: false, state, bytes: 160 << 20 }
    }

    fn ready(change: impl FnOnce(&mut Readiness)) -> MemberView {
        let mut readiness = Readiness::default();
        change(&mut readiness);
        member(State::Supervised(readiness.into()))
    }

    #[test]
    fn one_member_may_be_down_and_every_other_obstacle_is_named() {
        let (up, down) = (|| ready(|_| {}), || member(State::Down("refused".into())));
        assert_eq!(problems(&[up(), up(), down()], Program::Etcd), [""; 0]);
        for (members, problem) in [
            (vec![up(), down()], "1 of 2 members"),
            (vec![up(), up(), up(), down(), down()], "2 of 5 members"),
            (vec![up(), up(), member(State::NeverStarted)], "never served"),
            (vec![member(State::Unsupervised)], "QUORATE_ETCD_PROGRAM"),
            (vec![MemberView { is_learner: true, ..up() }], "learner"),
            (vec![ready(|readiness| readiness.problem = Some("damaged".into()))], "damaged. Correct"),
            (vec![ready(|readiness| readiness.program = Program::Quorate)], "runs Quorate, unlike"),
        ] {
            let found = problems(&members, Program::Etcd);
            assert!(found.len() == 1 && found[0].contains(problem), "{found:?}");
        }
    }

    #[test]
    fn answer_counts_only_for_the_member_that_gave_it() {
        let members = [1, 2, 3].map(|id| Member { id, client_urls: vec!["shared".into()], ..Member::default() });
        let answer = |url: &str, id| (url.to_owned(), Ok((id, Some(Readiness::default()))));
        let answers = [answer("shared", 1), answer("own", 3)].into();
        let views = members.each_ref().map(|member| MemberView::new(member, &members, &answers));
        let balanced = [answer("shared", 1), answer("with-id-1", 1)].into();
        assert_eq!(MemberView::new(&members[0], &members, &balanced).urls, ["with-id-1"]);
        assert_eq!(views[2].urls, ["own"]);
        let found = problems(&views, Program::Etcd);
        assert!(found.len() == 1 && found[0].starts_with("2: shared leads to the member 1"), "{found:?}");
    }

    #[test]
    fn minority_never_decides_which_program_the_cluster_runs() {
        let switched = || ready(|readiness| (readiness.program, readiness.ended) = (Program::Quorate, 1));
        assert_eq!(majority_program(&[switched(), ready(|_| {}), ready(|_| {})], 0), Some(Program::Etcd));
        assert_eq!(majority_program(&[switched(), ready(|_| {}), ready(|_| {})], 1), None);
        assert_eq!(majority_program(&[switched(), member(State::Unsupervised), member(State::Unsupervised)], 0), None);
    }

    #[test]
    fn estimate_of_the_way_back_covers_a_million_small_keys() {
        let rehearsal = Some(Rehearsal { bytes: 330 << 20, millis: 1300 });
        let member = ready(|readiness| {
            *readiness = Readiness { program: Program::Quorate, keys: 1_000_000, rehearsal, ..Readiness::default() }
        });
        // `bench/switch.sh` measures 27 s.
        assert!(estimate(&[member], &BTreeSet::new()) > Duration::from_secs(40));
    }

    #[test]
    fn estimate_adds_the_growth_since_the_rehearsal() {
        let rehearsed = ready(|readiness| readiness.rehearsal = Some(Rehearsal { bytes: 100 << 20, millis: 5000 }));
        let members = [rehearsed, ready(|_| {})];
        assert_eq!(estimate(&members, &BTreeSet::new()), BASE_PAUSE + Duration::from_secs(6));
        assert_eq!(estimate(&members, &[1].into()), BASE_PAUSE);
    }
}
