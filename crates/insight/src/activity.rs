//! Who writes: calls summed up by group and client, for one interval after another.

use std::sync::Arc;

use quorate_cli::{drawing, go_format::size};
use quorate_proto::insight as pb;
use serde_json::{Value, json};

use crate::bounded::{Sum, Sums};
use crate::grouping::Grouping;
use crate::listing::{columns, put_key, shown};

/// Groups and clients that are summed up at a time.
const ROOM: usize = 4096;

impl Sum for pb::Calls {
    fn merge(&mut self, other: &Self) {
        self.writes += other.writes;
        self.written_bytes += other.written_bytes;
        self.reads += other.reads;
        self.slow += other.slow;
        self.failed += other.failed;
    }

    fn weight(&self) -> u64 {
        // A write without bytes and a read count, too.
        self.written_bytes + 100 * (self.writes + self.failed) + self.reads
    }
}

/// Who calls: a user and an address, each empty when it is not known.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Client {
    /// The name that they signed in with or that their certificate has.
    pub user: String,
    /// Without a port: a client has many connections.
    pub address: String,
}

/// Calls of one interval.
pub struct Tally {
    grouping: Grouping,
    total: pb::Calls,
    rows: Sums<(Vec<u8>, Arc<Client>), pb::Calls>,
}

impl Tally {
    /// Nothing yet.
    pub fn new(grouping: Grouping) -> Self {
        Self { grouping, total: pb::Calls::default(), rows: Sums::new(ROOM) }
    }

    /// Counts what a client did with a key.
    pub fn add(&mut self, key: &[u8], client: &Arc<Client>, calls: &pb::Calls) {
        let Some(group) = self.grouping.group(key) else { return };
        self.rows.of(&(group.to_vec(), client.clone())).merge(calls);
        self.total.merge(calls);
    }

    /// The sums so far; it begins anew.
    pub fn take(&mut self, milliseconds: u32, limit: usize) -> pb::ActivityResponse {
        let Self { total, rows, .. } = std::mem::replace(self, Self::new(self.grouping.clone()));
        let (rows, others, _) = rows.heaviest(limit);
        let row = |((prefix, client), calls): ((Vec<u8>, Arc<Client>), _)| pb::GroupCalls {
            prefix: prefix.into(),
            user: client.user.clone(),
            address: client.address.clone(),
            calls: Some(calls),
            watchers: 0,
        };
        let groups = rows.into_iter().map(row).collect();
        pb::ActivityResponse { milliseconds, total: Some(total), groups, others: Some(others), ..Default::default() }
    }
}

/// What happened in an interval and how it is to be shown.
pub struct Report<'a> {
    /// The sums.
    pub activity: &'a pb::ActivityResponse,
    /// The rule they were made by.
    pub grouping: &'a Grouping,
    /// Reads, watches, slow calls and clients are known, too; a real etcd does not tell of them.
    pub whole: bool,
}

impl Report<'_> {
    /// Per second, to a tenth.
    fn rate(&self, count: u64) -> f64 {
        (count as f64 * 10_000.0 / f64::from(self.activity.milliseconds.max(1))).round() / 10.0
    }

    fn rates(&self, calls: Option<&pb::Calls>) -> Value {
        let calls = calls.copied().unwrap_or_default();
        let mut out = json!({
            "writes": calls.writes, "writtenBytes": calls.written_bytes,
            "writesPerSecond": self.rate(calls.writes), "bytesPerSecond": self.rate(calls.written_bytes),
        });
        if self.whole {
            (out["reads"], out["readsPerSecond"], out["slow"]) =
                (json!(calls.reads), json!(self.rate(calls.reads)), json!(calls.slow));
            out["failed"] = json!(calls.failed);
        }
        out
    }

    /// An event for programs: exact counts, without what is not known.
    pub fn json(&self, time: &str) -> Value {
        let group = |group: &pb::GroupCalls| {
            let mut out = self.rates(group.calls.as_ref());
            put_key(&mut out, "prefix", &group.prefix);
            if let Some((resource, namespace)) = self.grouping.resource(&group.prefix) {
                (out["resource"], out["namespace"]) = (json!(resource), json!(namespace));
            }
            if self.whole {
                (out["user"], out["address"], out["watchers"]) = (json!(group.user), json!(group.address), json!(group.watchers));
            }
            out
        };
        let mut out = json!({
            "time": time,
            "milliseconds": self.activity.milliseconds,
            "total": self.rates(self.activity.total.as_ref()),
            "groups": self.activity.groups.iter().map(group).collect::<Vec<_>>(),
            "others": self.rates(self.activity.others.as_ref()),
        });
        if self.whole {
            (out["watchers"], out["slowMilliseconds"]) = (json!(self.activity.watchers), json!(self.activity.slow_ms));
        }
        out
    }

    /// One line about all calls.
    pub fn headline(&self) -> String {
        let total = self.activity.total.unwrap_or_default();
        let mut out = format!("{} writes/s, {}/s", self.rate(total.writes), size(self.rate(total.written_bytes) as u64));
        if self.whole {
            let (reads, watchers) = (self.rate(total.reads), self.activity.watchers);
            out += &format!(", {reads} reads/s, {watchers} watches, {} calls over {} ms", total.slow, self.activity.slow_ms);
        }
        out
    }

    /// For people: a line for each group and client.
    pub fn text(&self, framed: bool) -> String {
        let mut headings = vec!["RESOURCE OR PREFIX", "NAMESPACE"];
        if self.whole {
            headings.push("CLIENT");
        }
        let words = headings.len();
        headings.extend(["WRITES/S", "BYTES/S"]);
        if self.whole {
            headings.extend(["READS/S", "SLOW", "WATCHES", "FAILED"]);
        }
        let named = |text: &[u8]| if text.is_empty() { "-".to_string() } else { shown(text) };
        let row = |group: &pb::GroupCalls| {
            let calls = group.calls.unwrap_or_default();
            let name = self.grouping.resource(&group.prefix);
            let (resource, namespace) =
                name.unwrap_or_else(|| (String::from_utf8_lossy(&group.prefix).into_owned(), String::new()));
            let mut row = vec![named(resource.as_bytes()), named(namespace.as_bytes())];
            if self.whole {
                let parts = [&group.user, &group.address].into_iter().filter(|part| !part.is_empty());
                row.push(named(parts.cloned().collect::<Vec<_>>().join("@").as_bytes()));
            }
            row.extend([self.rate(calls.writes).to_string(), size(self.rate(calls.written_bytes) as u64)]);
            if self.whole {
                row.extend([self.rate(calls.reads).to_string(), calls.slow.to_string(), group.watchers.to_string()]);
                row.push(calls.failed.to_string());
            }
            row
        };
        let rows: Vec<_> = self.activity.groups.iter().map(row).collect();
        if framed { drawing::draw(&headings, &rows) } else { columns(&headings, words, &rows) }
    }
}

/// Puts what several members tell of the same interval together.
pub fn merged(answers: Vec<pb::ActivityResponse>) -> pb::ActivityResponse {
    let mut whole = pb::ActivityResponse::default();
    let mut rows = std::collections::BTreeMap::<_, (pb::Calls, u64)>::new();
    let (mut total, mut others) = (pb::Calls::default(), pb::Calls::default());
    for answer in answers {
        whole.milliseconds = whole.milliseconds.max(answer.milliseconds);
        whole.slow_ms = whole.slow_ms.max(answer.slow_ms);
        whole.watchers += answer.watchers;
        total.merge(&answer.total.unwrap_or_default());
        others.merge(&answer.others.unwrap_or_default());
        for group in answer.groups {
            let row = rows.entry((group.prefix, group.user, group.address)).or_default();
            row.0.merge(&group.calls.unwrap_or_default());
            row.1 += group.watchers;
        }
    }
    let group =
        |((prefix, user, address), (calls, watchers))| pb::GroupCalls { prefix, user, address, calls: Some(calls), watchers };
    whole.groups = rows.into_iter().map(group).collect();
    whole.groups.sort_by_key(|group| std::cmp::Reverse(group.calls.unwrap_or_default().weight()));
    (whole.total, whole.others) = (Some(total), Some(others));
    whole
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls of one interval are told once, by group and client, and members' answers add up.
    #[test]
    fn intervals() {
        let rule = Grouping::new(&pb::Grouping::default());
        let mut tally = Tally::new(rule.clone());
        let client = Arc::new(Client { user: "api\x1bserver".into(), address: "10.0.0.1".into() });
        let write = pb::Calls { writes: 1, written_bytes: 500, ..Default::default() };
        for name in ["a", "b", "c"] {
            tally.add(format!("/registry/leases/kube-system/{name}").as_bytes(), &client, &write);
        }
        tally.add(b"/app/x", &Arc::default(), &pb::Calls { reads: 1, slow: 1, ..Default::default() });
        let first = tally.take(2000, 10);
        assert_eq!(tally.take(2000, 10).total, Some(pb::Calls::default()));
        let both = merged(vec![first.clone(), first]);
        let report = Report { activity: &both, grouping: &rule, whole: true };
        let told = report.json("now");
        assert_eq!(told["total"]["writes"], 6);
        assert_eq!(told["groups"][0]["writesPerSecond"], 3.0);
        assert_eq!((&told["groups"][0]["resource"], &told["groups"][0]["namespace"]), (&json!("leases"), &json!("kube-system")));
        let text = report.text(false);
        let words: Vec<&str> = text.lines().nth(1).unwrap_or_default().split_whitespace().collect();
        assert_eq!(words, ["leases", "kube-system", r#""api\x1bserver@10.0.0.1""#, "3", "1.5", "kB", "0", "0", "0", "0"], "{text}");
        let etcd = Report { activity: &both, grouping: &rule, whole: false };
        assert!(etcd.json("now")["groups"][0].get("watchers").is_none());
        assert!(!etcd.text(false).contains("CLIENT"));
    }
}
