//! `-w table`, and the rows that it shares with the simple format.

use quorate_cli::drawing::draw;
use quorate_proto::etcdserverpb as pb;

use super::{From, Health, Printer, write};
use crate::failure::CommandResult;
use crate::go_format;

/// The printer.
pub struct Table;

const MEMBERS: &[&str] = &["ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"];
const HEALTH: &[&str] = &["endpoint", "health", "took", "error"];
const STATUS: &[&str] = &[
    "endpoint",
    "ID",
    "version",
    "storage version",
    "db size",
    "in use",
    "percentage not in use",
    "quota",
    "is leader",
    "is learner",
    "raft term",
    "raft index",
    "raft applied index",
    "errors",
    "downgrade target version",
    "downgrade enabled",
];
const HASHES: &[&str] = &["endpoint", "hash", "hash revision"];

impl Printer for Table {
    fn name(&self) -> &'static str {
        "table"
    }

    fn member_list(&self, answer: &pb::MemberListResponse) -> CommandResult {
        write(draw(MEMBERS, &member_rows(answer)))
    }

    fn endpoint_health(&self, answers: &[Health]) -> CommandResult {
        let rows: Vec<Vec<String>> = answers
            .iter()
            .map(|health| vec![health.endpoint.clone(), health.healthy.to_string(), health.took.clone(), health.error.clone()])
            .collect();
        write(draw(HEALTH, &rows))
    }

    fn endpoint_status(&self, answers: &[From<pb::StatusResponse>]) -> CommandResult {
        write(draw(STATUS, &status_rows(answers)))
    }

    fn endpoint_hash_kv(&self, answers: &[From<pb::HashKvResponse>]) -> CommandResult {
        write(draw(HASHES, &hash_rows(answers)))
    }
}

/// A row per member.
pub fn member_rows(answer: &pb::MemberListResponse) -> Vec<Vec<String>> {
    let row = |member: &pb::Member| {
        let status = if member.name.is_empty() { "unstarted" } else { "started" };
        vec![
            format!("{:x}", member.id),
            status.to_string(),
            member.name.clone(),
            member.peer_urls.join(","),
            member.client_urls.join(","),
            member.is_learner.to_string(),
        ]
    };
    answer.members.iter().map(row).collect()
}

/// A row per endpoint.
pub fn status_rows(answers: &[From<pb::StatusResponse>]) -> Vec<Vec<String>> {
    let row = |(endpoint, status): &From<pb::StatusResponse>| {
        let member = status.header.map_or(0, |header| header.member_id);
        let downgrade = status.downgrade_info.clone().unwrap_or_default();
        // A server that reports no size at all has nothing to divide by.
        let unused = 100 - (i128::from(status.db_size_in_use) * 100).checked_div(i128::from(status.db_size)).unwrap_or(100);
        vec![
            endpoint.clone(),
            format!("{member:x}"),
            status.version.clone(),
            status.storage_version.clone(),
            go_format::size(status.db_size as u64),
            go_format::size(status.db_size_in_use as u64),
            format!("{unused}%"),
            go_format::size(status.db_size_quota as u64),
            (status.leader == member).to_string(),
            status.is_learner.to_string(),
            status.raft_term.to_string(),
            status.raft_index.to_string(),
            status.raft_applied_index.to_string(),
            status.errors.join(", "),
            downgrade.target_version,
            downgrade.enabled.to_string(),
        ]
    };
    answers.iter().map(row).collect()
}

/// A row per endpoint.
pub fn hash_rows(answers: &[From<pb::HashKvResponse>]) -> Vec<Vec<String>> {
    let row = |(endpoint, answer): &From<pb::HashKvResponse>| {
        vec![endpoint.clone(), answer.hash.to_string(), answer.hash_revision.to_string()]
    };
    answers.iter().map(row).collect()
}
