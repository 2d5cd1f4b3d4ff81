//! How old an answer may be that a member without a leader gave: a line on stderr, for people.
//!
//! In: the member's status. A member of Quorate lists among its errors when the last change was made and since when it has no leader;
//! of one of etcd only the missing leader is known.

use std::time::Duration;

use quorate_client::Client;
use quorate_proto::etcdserverpb::{StatusRequest, StatusResponse};

/// Longest wait for the member to say it: the answer itself is there already.
const PATIENCE: Duration = Duration::from_secs(2);

/// Whether one of a status' errors tells how old the data are, and nothing else.
pub fn is_age(error: &str) -> bool {
    error.starts_with(quorate_proto::LAST_CHANGE)
}

/// What people are to know of a member's answer; `None` when it has a leader.
pub fn warning(status: &StatusResponse) -> Option<String> {
    if status.leader != 0 {
        return None;
    }
    let member = status.header.map_or(0, |header| header.member_id);
    let age = status.errors.iter().find(|error| is_age(error)).map_or(String::new(), |age| format!(": {age}"));
    Some(format!("member {member:x} has no leader, others may have newer data{age}"))
}

/// Says it on stderr, if the member that the client talks to has no leader. With `member` only of that one, which gave the answer.
pub async fn warn(client: &Client, member: Option<u64>) {
    let Ok(status) = client.timeout(Some(PATIENCE)).status(StatusRequest {}).await else { return };
    let same = member.is_none() || status.header.map(|header| header.member_id) == member;
    if let Some(warning) = warning(&status).filter(|_| same) {
        eprintln!("{warning}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a leader there is nothing to say; without one the age is told where the member tells it.
    #[test]
    fn said_of_members_without_a_leader() {
        let mut status = StatusResponse { leader: 1, errors: vec!["memberID:1 alarm:NOSPACE".into()], ..Default::default() };
        assert_eq!(warning(&status), None);
        status.leader = 0;
        status.errors.insert(0, "etcdserver: no leader".into());
        assert_eq!(warning(&status).unwrap(), "member 0 has no leader, others may have newer data");
        status.errors.push("last change 3 h ago (then); leader lost 5 min ago (later)".into());
        assert_eq!(
            warning(&status).unwrap(),
            "member 0 has no leader, others may have newer data: last change 3 h ago (then); leader lost 5 min ago (later)"
        );
    }
}
