//! What fills a store: rows summed up by group, the largest keys, and those that most was written to.

use quorate_cli::{drawing, go_format::size};
use quorate_proto::insight as pb;
use serde_json::{Value, json};

use crate::bounded::{Largest, Sum, Sums};
use crate::grouping::Grouping;
use crate::listing::{columns, put_key, shown};

/// Groups and keys that are summed up at a time: a few megabytes.
const ROOM: usize = 20_000;
/// Most groups and keys that are told of.
const MOST: usize = 10_000;
/// What a row takes in the quota beside its KeyValue; a deletion takes one more.
pub const ROW: u64 = 17;

/// A stored version of a key.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    /// The key.
    pub key: &'a [u8],
    /// What it takes.
    pub bytes: u64,
    /// It is the key's newest version, and no deletion.
    pub alive: bool,
    /// It was written after the newest compaction.
    pub recent: bool,
}

impl Sum for pb::Sizes {
    fn merge(&mut self, other: &Self) {
        self.keys += other.keys;
        self.bytes += other.bytes;
        self.old_versions += other.old_versions;
        self.old_bytes += other.old_bytes;
        self.writes += other.writes;
        self.written_bytes += other.written_bytes;
    }

    fn weight(&self) -> u64 {
        self.bytes + self.old_bytes
    }
}

/// Changes of one key, and what they wrote.
#[derive(Default)]
struct Written(u64, u64);

impl Sum for Written {
    fn merge(&mut self, other: &Self) {
        self.0 += other.0;
        self.1 += other.1;
    }

    fn weight(&self) -> u64 {
        self.1
    }
}

/// Sums that grow row by row.
pub struct Summary {
    grouping: Grouping,
    limit: usize,
    total: pb::Sizes,
    groups: Sums<Vec<u8>, pb::Sizes>,
    biggest: Largest,
    written: Sums<Vec<u8>, Written>,
}

impl Summary {
    /// Nothing yet.
    pub fn new(asked: &pb::UsageRequest) -> Self {
        let limit = (asked.limit as usize).min(MOST);
        Self {
            grouping: Grouping::new(&asked.grouping.clone().unwrap_or_default()),
            limit,
            total: pb::Sizes::default(),
            groups: Sums::new(ROOM),
            biggest: Largest::new(limit),
            written: Sums::new(ROOM),
        }
    }

    /// Counts a row.
    pub fn add(&mut self, row: Row<'_>) {
        let Some(group) = self.grouping.group(row.key) else { return };
        let (alive, recent) = (u64::from(row.alive), u64::from(row.recent));
        let sizes = pb::Sizes {
            keys: alive,
            bytes: alive * row.bytes,
            old_versions: 1 - alive,
            old_bytes: (1 - alive) * row.bytes,
            writes: recent,
            written_bytes: recent * row.bytes,
        };
        self.groups.of(group).merge(&sizes);
        self.total.merge(&sizes);
        if row.alive {
            self.biggest.offer(row.bytes, row.key);
        }
        if row.recent {
            self.written.of(row.key).merge(&Written(1, row.bytes));
        }
    }

    /// The whole, at a revision, with the newest compaction.
    pub fn finish(self, revision: i64, compacted: i64) -> pb::UsageResponse {
        let (groups, others, other_groups) = self.groups.heaviest(self.limit);
        let group = |(prefix, sizes): (Vec<u8>, _)| pb::GroupSizes { prefix: prefix.into(), sizes: Some(sizes) };
        let key = |key: Vec<u8>, bytes, writes| pb::KeySize { key: key.into(), bytes, writes };
        pb::UsageResponse {
            revision,
            reached: revision,
            compacted,
            total: Some(self.total),
            groups: groups.into_iter().map(group).collect(),
            others: Some(others),
            other_groups,
            biggest: self.biggest.into_sorted().into_iter().map(|(bytes, name)| key(name, bytes, 0)).collect(),
            most_written: self.written.heaviest(self.limit).0.into_iter().map(|(name, sum)| key(name, sum.1, sum.0)).collect(),
            quotas: Vec::new(),
        }
    }
}

/// A whole answer and how it is to be shown.
pub struct Report<'a> {
    /// The counts.
    pub usage: &'a pb::UsageResponse,
    /// The rule they were made by.
    pub grouping: Grouping,
    /// Old versions and what was written are counted, too; a real etcd does not tell of them.
    pub whole: bool,
}

impl Report<'_> {
    /// For programs: exact numbers, without what is not known.
    pub fn json(&self) -> Value {
        let group = |group: &pb::GroupSizes| {
            let mut out = self.numbers(group.sizes.as_ref());
            put_key(&mut out, "prefix", &group.prefix);
            if let Some((resource, namespace)) = self.grouping.resource(&group.prefix) {
                (out["resource"], out["namespace"]) = (json!(resource), json!(namespace));
            }
            out
        };
        let key = |key: &pb::KeySize| {
            let mut out = json!({ "bytes": key.bytes });
            put_key(&mut out, "key", &key.key);
            if key.writes > 0 {
                out["writes"] = json!(key.writes);
            }
            out
        };
        let mut out = json!({
            "revision": self.usage.revision,
            "total": self.numbers(self.usage.total.as_ref()),
            "groups": self.usage.groups.iter().map(group).collect::<Vec<_>>(),
            "otherGroups": self.numbers(self.usage.others.as_ref()),
            "biggestKeys": self.usage.biggest.iter().map(key).collect::<Vec<_>>(),
        });
        if self.whole {
            out["compactRevision"] = json!(self.usage.compacted);
            out["mostWrittenKeys"] = self.usage.most_written.iter().map(key).collect();
        }
        if !self.usage.quotas.is_empty() {
            let quota = |quota: &pb::PrefixQuota| {
                let mut out = json!({ "bytes": quota.usage_bytes, "limitBytes": quota.limit_bytes });
                put_key(&mut out, "prefix", &quota.prefix);
                out
            };
            out["quotas"] = self.usage.quotas.iter().map(quota).collect();
        }
        out
    }

    fn numbers(&self, sizes: Option<&pb::Sizes>) -> Value {
        let sizes = sizes.copied().unwrap_or_default();
        let mut out = json!({ "keys": sizes.keys, "bytes": sizes.bytes });
        if self.whole {
            out["oldVersions"] = json!(sizes.old_versions);
            out["oldBytes"] = json!(sizes.old_bytes);
            out["writes"] = json!(sizes.writes);
            out["writtenBytes"] = json!(sizes.written_bytes);
        }
        out
    }

    /// For people; `framed` draws only the groups and quotas, as etcd's tables.
    pub fn text(&self, framed: bool) -> String {
        let names: Vec<_> = self.usage.groups.iter().map(|group| self.grouping.resource(&group.prefix)).collect();
        let objects = names.iter().any(Option::is_some);
        let mut headings = if objects { vec!["RESOURCE", "NAMESPACE"] } else { vec!["PREFIX"] };
        let words = headings.len();
        headings.extend(["KEYS", "SIZE"]);
        if self.whole {
            headings.extend(["OLD VERSIONS", "THEIR SIZE", "WRITTEN"]);
        }
        let row = |first: String, second: String, sizes: Option<&pb::Sizes>| {
            let mut row = if objects { vec![first, second] } else { vec![first] };
            let sizes = sizes.copied().unwrap_or_default();
            row.extend([sizes.keys.to_string(), size(sizes.bytes)]);
            if self.whole {
                row.extend([sizes.old_versions.to_string(), size(sizes.old_bytes), size(sizes.written_bytes)]);
            }
            row
        };
        let mut rows = Vec::new();
        for (group, name) in self.usage.groups.iter().zip(names) {
            let none = || (if group.prefix.is_empty() { "-".into() } else { shown(&group.prefix) }, String::new());
            let (resource, namespace) = name.map_or_else(none, |(r, n)| (shown(r.as_bytes()), n));
            let namespace = if namespace.is_empty() { "-".into() } else { shown(namespace.as_bytes()) };
            rows.push(row(resource, namespace, group.sizes.as_ref()));
        }
        if self.usage.other_groups > 0 {
            rows.push(row(format!("({} more)", self.usage.other_groups), "-".into(), self.usage.others.as_ref()));
        }
        rows.push(row("(all)".into(), "-".into(), self.usage.total.as_ref()));
        if framed {
            return drawing::draw(&headings, &rows) + &self.quotas(true);
        }
        columns(&headings, words, &rows) + &self.quotas(false) + &self.keys()
    }

    fn quotas(&self, framed: bool) -> String {
        let row = |quota: &pb::PrefixQuota| {
            let percent = quota.usage_bytes.saturating_mul(100).checked_div(quota.limit_bytes).unwrap_or(100);
            vec![shown(&quota.prefix), size(quota.usage_bytes), size(quota.limit_bytes), format!("{percent}%")]
        };
        let (headings, rows) = (["PREFIX QUOTA", "SIZE", "LIMIT", "USED"], self.usage.quotas.iter().map(row).collect::<Vec<_>>());
        match rows.is_empty() {
            true => String::new(),
            false if framed => drawing::draw(&headings, &rows),
            false => format!("\n{}", columns(&headings, 1, &rows)),
        }
    }

    fn keys(&self) -> String {
        let mut out = String::new();
        let largest = self.usage.biggest.iter().take(10).map(|key| vec![shown(&key.key), size(key.bytes)]);
        out += &format!("\n{}", columns(&["BIGGEST KEYS", "SIZE"], 1, &largest.collect::<Vec<_>>()));
        if self.whole && !self.usage.most_written.is_empty() {
            let since = match self.usage.compacted {
                1.. => format!("MOST WRITTEN SINCE COMPACTION {}", self.usage.compacted),
                _ => "MOST WRITTEN".into(),
            };
            let written = self.usage.most_written.iter().take(10);
            let written = written.map(|key| vec![shown(&key.key), key.writes.to_string(), size(key.bytes)]);
            out += &format!("\n{}", columns(&[&since, "WRITES", "SIZE"], 1, &written.collect::<Vec<_>>()));
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rows end up in their groups, the groups in the total, and what did not fit is told together.
    #[test]
    fn sums() {
        let request = pb::UsageRequest { limit: 1, grouping: None };
        let mut summary = Summary::new(&request);
        for (key, bytes, alive, recent) in [
            ("/registry/pods/a/x", 100, false, false),
            ("/registry/pods/a/x", 120, true, true),
            ("/registry/pods/b/y", 50, true, false),
            ("other", 10, true, true),
        ] {
            summary.add(Row { key: key.as_bytes(), bytes, alive, recent });
        }
        let usage = summary.finish(9, 5);
        let report = Report { usage: &usage, grouping: Grouping::new(&pb::Grouping::default()), whole: true };
        assert_eq!(
            report.json(),
            json!({
                "revision": 9, "compactRevision": 5,
                "total": {"keys": 3, "bytes": 180, "oldVersions": 1, "oldBytes": 100, "writes": 2, "writtenBytes": 130},
                "groups": [{
                    "prefix": "/registry/pods/a/", "resource": "pods", "namespace": "a",
                    "keys": 1, "bytes": 120, "oldVersions": 1, "oldBytes": 100, "writes": 1, "writtenBytes": 120,
                }],
                "otherGroups": {"keys": 2, "bytes": 60, "oldVersions": 0, "oldBytes": 0, "writes": 1, "writtenBytes": 10},
                "biggestKeys": [{"key": "/registry/pods/a/x", "bytes": 120}],
                "mostWrittenKeys": [{"key": "/registry/pods/a/x", "bytes": 120, "writes": 1}],
            })
        );
        let text = report.text(false);
        assert!(
            text.starts_with(
                "RESOURCE  NAMESPACE  KEYS   SIZE  OLD VERSIONS  THEIR SIZE  WRITTEN\npods      a             1  120 B"
            ),
            "{text}"
        );
        assert!(text.contains("(2 more)") && text.contains("MOST WRITTEN SINCE COMPACTION 5"), "{text}");
    }
}
