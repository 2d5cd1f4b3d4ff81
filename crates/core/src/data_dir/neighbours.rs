//! Neighbours: what lies in a data directory before a member is made there.
//!
//! File systems, charts and people leave files beside a member's folder; it touches none of them. Only among the data of another store
//! no member is made: the directory was named by mistake.

use super::settings::DiskSettings;
use super::start_error::{StartError, io};

/// What lies there before the first start and is nothing to speak of: files of file systems and volumes, certificates that we made
/// ourselves, what a start left that was cut short, and the log of this very process.
fn is_usual(name: &str) -> bool {
    ["lost+found", "fixtures", "member.new"].contains(&name) || name.starts_with('.') || name.ends_with(".log")
}

/// Names that together only the data of a store have, and whose they are.
static STORES: [(&[&str], &str); 12] = [
    (&["snap", "wal"], "the directory `member` of an etcd"),
    (&["db", "identity"], "the directory `member` of Quorate"),
    (&["CURRENT", "LOCK"], "a RocksDB or LevelDB"),
    (&["PG_VERSION"], "a PostgreSQL"),
    (&["ibdata1"], "a MySQL or MariaDB"),
    (&["WiredTiger"], "a MongoDB"),
    (&["dump.rdb"], "a Redis"),
    (&["appendonlydir"], "a Redis"),
    (&["version-2"], "a ZooKeeper"),
    (&["raft", "serf"], "a Consul"),
    (&["vault.db"], "a Vault"),
    (&["meta.properties"], "a Kafka"),
];

/// Refuses to make a member among the data of another store; else names what lies there and is not ours.
///
/// # Errors
/// When the data folder is another store's, or cannot be read.
pub fn refuse_foreign(settings: &DiskSettings) -> Result<Vec<String>, StartError> {
    let dir = &settings.data_dir;
    let entries = match std::fs::read_dir(dir) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(io(dir))?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(io(dir))?;
        let is_log = settings.wal_dir.as_ref().is_some_and(|wal| wal.starts_with(entry.path()));
        if !is_log {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    let has = |name: &&str| names.iter().any(|n| n == name);
    if let Some(&(marks, whose)) = STORES.iter().find(|(marks, _)| marks.iter().all(has)) {
        return Err(StartError::Foreign { path: dir.clone(), name: marks.join(" and "), whose });
    }
    names.retain(|name| !is_usual(name));
    names.sort_unstable();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only another store's data keep a member out; what else lies there is named, but for what lies everywhere.
    #[test]
    fn a_member_lives_beside_files_and_not_among_a_store_s() {
        let look = |names: &[&str], wal: Option<&str>| {
            let dir = tempfile::tempdir().expect("a folder");
            for name in names {
                std::fs::write(dir.path().join(name), "").expect("a file");
            }
            let settings = DiskSettings { wal_dir: wal.map(|wal| dir.path().join(wal)), ..DiskSettings::small(dir.path()) };
            refuse_foreign(&settings).map_err(|e| (e.exit_code(), e.wants_rebuild(), e.to_string()))
        };
        assert_eq!(look(&["lost+found", ".snapshot", "a.log", "wal"], Some("wal/here")), Ok(vec![]));
        let others = ["README", "config", "db", "member_id", "snap"];
        assert_eq!(look(&others, None), Ok(others.map(String::from).to_vec()));
        for (marks, whose) in &STORES {
            let (code, rebuild, text) = look(&[*marks, &["README"][..]].concat(), None).expect_err(whose);
            assert!((code, rebuild) == (4, false) && text.contains(whose) && text.contains(marks[0]), "{text}");
        }
    }
}
