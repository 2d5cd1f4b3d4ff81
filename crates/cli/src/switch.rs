//! What `quoratectl switch` and the members exchange: the preparation, the fence, and each member's readiness.

use serde::{Deserialize, Serialize};

/// The page on which a Quorate member reports its [`Readiness`].
pub const READINESS_PATH: &str = "/debug/switch";
/// The same page, after the member has measured its store for etcd and repeated its other checks.
pub const CHECK_PATH: &str = "/debug/switch/check";
/// Precedes the [`Readiness`] in etcd's `argv[0]`, which etcd reports in `/debug/vars`.
pub const ARGV_PREFIX: &str = "etcd quorate-switch=";
/// The upper half of a fence's member ID, in ASCII: "SWCH" to Quorate, and "BACK" to etcd.
const MARKS: [(Program, u64); 2] = [(Program::Quorate, 0x5357_4348), (Program::Etcd, 0x4241_434b)];

/// The CORRUPT alarm that starts an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fence {
    pub attempt: u32,
    pub target: Program,
}

impl Fence {
    /// Returns the fence that an alarm of `member_id` stands for, if any.
    pub fn of(member_id: u64) -> Option<Self> {
        let (target, _) = MARKS.into_iter().find(|(_, mark)| *mark == member_id >> 32)?;
        Some(Self { attempt: member_id as u32, target })
    }

    pub fn member_id(self) -> u64 {
        MARKS[usize::from(self.target == Program::Etcd)].1 << 32 | u64::from(self.attempt)
    }

    /// Returns true if the fence starts nothing in a cluster that runs `program` and has ended the attempt `ended`.
    pub fn is_stale(self, program: Program, ended: u32) -> bool {
        self.target == program || self.attempt <= ended
    }
}

/// Asks the members to copy the data of their running etcd, and to keep the copy current.
///
/// It is sent as a request to clear an alarm that does not exist, which the members find in etcd's WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreparationRequest(u8);

impl PreparationRequest {
    const NUMBERS: u8 = 8;
    /// Asks the members to remove their copies instead. They answer once they have none.
    pub const RELEASE: Self = Self(Self::NUMBERS - 2);
    /// The upper half of the alarm's member ID: "PREP" in ASCII.
    const MARK: u64 = 0x5052_4550;

    /// Returns a request that no member already seems to have answered.
    pub fn unanswered(answers: &[PreparationAnswer]) -> Self {
        // The usual descriptor limits look like answers to the first and the last number.
        let unused = (1..Self::RELEASE.0).map(Self).find(|request| answers.iter().all(|answer| answer.request != *request));
        unused.unwrap_or(Self(0))
    }

    /// Returns the request that `member_id` stands for, if any.
    pub fn of(member_id: u64) -> Option<Self> {
        (member_id >> 32 == Self::MARK).then_some(Self(member_id as u8 % Self::NUMBERS))
    }

    pub fn member_id(self) -> u64 {
        Self::MARK << 32 | u64::from(self.0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreparationState {
    Current,
    LacksSpace,
    Failed,
    /// Go sets the soft limit to the hard limit minus 1, which usually reads as this harmless state.
    Copying,
}

/// A member's answer to a [`PreparationRequest`].
///
/// It is the lowest five bits of etcd's soft limit of open files. That is the one value in etcd's
/// `/debug/vars` that a supervisor can change while etcd runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreparationAnswer {
    pub request: PreparationRequest,
    pub state: PreparationState,
}

impl PreparationAnswer {
    const STATES: [PreparationState; 4] =
        [PreparationState::Current, PreparationState::LacksSpace, PreparationState::Failed, PreparationState::Copying];
    const CODES: u64 = PreparationRequest::NUMBERS as u64 * Self::STATES.len() as u64;

    pub fn of(soft_limit: u64) -> Self {
        let code = (soft_limit % Self::CODES) as usize;
        Self { request: PreparationRequest((code / Self::STATES.len()) as u8), state: Self::STATES[code % Self::STATES.len()] }
    }

    /// Returns the highest soft limit up to `hard_limit` that gives this answer.
    pub fn soft_limit(self, hard_limit: u64) -> u64 {
        let code = u64::from(self.request.0) * Self::STATES.len() as u64 + self.state as u64;
        hard_limit - hard_limit.saturating_sub(code) % Self::CODES
    }
}

/// Returns the number of the next attempt. `ended` is the highest that the responding members know.
///
/// A member that joined later knows none, and the others may be down. The Raft `term` still exceeds
/// every earlier number, because each attempt ends with an election.
pub fn next_attempt(ended: u32, term: u64) -> u32 {
    ended.saturating_add(1).max(u32::try_from(term).unwrap_or(u32::MAX))
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Program {
    #[default]
    Etcd,
    Quorate,
}

impl Program {
    #[must_use]
    pub fn other(self) -> Self {
        if self == Self::Etcd { Self::Quorate } else { Self::Etcd }
    }
}

impl std::fmt::Display for Program {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if *self == Self::Etcd { "etcd" } else { "Quorate" })
    }
}

/// A timed conversion of etcd's data, or a timed pass over Quorate's. `bytes` is the size of etcd's database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rehearsal {
    pub bytes: u64,
    pub millis: u64,
}

/// The files of the program that served before a switch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptDirectory {
    pub path: String,
    pub bytes: u64,
}

/// Whether a member can switch to the other program. Under etcd, it dates from etcd's start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readiness {
    /// 0 under etcd, which reports its ID on the same page.
    pub member_id: u64,
    pub program: Program,
    /// The number of the last attempt whose outcome the member knows.
    pub ended: u32,
    /// Why the member could not convert its data in that attempt.
    pub failure: Option<String>,
    /// Why a switch would fail.
    pub problem: Option<String>,
    /// What a switch would leave behind.
    pub warning: Option<String>,
    /// The member converts etcd's data even if it has v2 keys.
    pub discards_v2_keys: bool,
    /// Why the member's etcd could not take over from Quorate.
    pub no_way_back: Option<String>,
    pub kept: Vec<KeptDirectory>,
    /// Under Quorate, the number of keys.
    pub keys: u64,
    pub rehearsal: Option<Rehearsal>,
    /// Under etcd, the answer that the command found beside this readiness.
    #[serde(skip)]
    pub preparation: Option<PreparationAnswer>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_answer_survives_its_encoding_and_no_request_is_a_fence() {
        for request in (0..PreparationRequest::NUMBERS).map(PreparationRequest) {
            assert_eq!((PreparationRequest::of(request.member_id()), Fence::of(request.member_id())), (Some(request), None));
            for (state, hard_limit) in PreparationAnswer::STATES.into_iter().zip([1000, 1024, 65_535, 1_073_741_816]) {
                let answer = PreparationAnswer { request, state };
                assert!((hard_limit - 31..=hard_limit).contains(&answer.soft_limit(hard_limit)));
                assert_eq!(PreparationAnswer::of(answer.soft_limit(hard_limit)), answer);
                assert_ne!(PreparationRequest::unanswered(&[answer]), request);
            }
        }
    }
}
