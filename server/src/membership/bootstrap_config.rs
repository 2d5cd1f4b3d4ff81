//! Bootstrap config: a file in which whoever counts the members says how an empty disk becomes one of them. It is read again while the
//! member waits, so that it may come late or change.
//!
//! ```json
//! {"cluster": "8f0c...", "allowNewCluster": true, "members": {"kv-0": "https://kv-0.kv.ns.svc:2380"},
//!  "recover": {"member": "kv-0", "id": "5d1e..."}}
//! ```
//!
//! `recover` is there once a cluster was lost for good: the member of that name goes on alone, once, and the others join it with
//! empty disks. A ticket that names a recovery never lets a cluster be formed: there is one to join.

use crate::config::{InitialCluster, Url, explain};
use std::path::{Path, PathBuf};

/// What the file says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapConfig {
    /// The id of what the cluster is made for: a cluster made for another never counts as this one.
    pub owner: String,
    /// A cluster may be formed by exactly these members.
    pub form: bool,
    /// Forming the cluster needs every member to be empty, not only a majority.
    pub requires_all_members: bool,
    /// A file that must exist for this member to form the cluster. A member with data deletes it.
    pub new_cluster_permit: Option<PathBuf>,
    /// Peer URLs by name; each list sorted.
    pub members: InitialCluster,
    /// The newest recovery of the cluster, if there ever was one.
    pub recover: Option<RecoveryConfig>,
}

/// Who goes on alone, and the name of that event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryConfig {
    /// The name of the member whose data counts.
    pub slot: String,
    /// Never given twice: what carries this id already is not recovered again.
    pub id: String,
}

/// Longest id of a recovery, in bytes; it is written into every member's identity.
pub const MAX_RECOVERY_ID: usize = 256;

/// Reads the field `recover`, absent or null in most tickets.
fn recovery(page: &serde_json::Value) -> Result<Option<RecoveryConfig>, String> {
    if page.is_null() {
        return Ok(None);
    }
    let text = |key: &str| page[key].as_str().filter(|s| !s.is_empty()).map(str::to_string);
    let wrong = "\"recover\" must have \"member\", a member's name, and \"id\", both non-empty strings";
    let (Some(slot), Some(id)) = (text("member"), text("id")) else { return Err(wrong.into()) };
    if id.len() > MAX_RECOVERY_ID {
        return Err(format!("\"recover\": an id of {} bytes is longer than {MAX_RECOVERY_ID}", id.len()));
    }
    Ok(Some(RecoveryConfig { slot, id }))
}

/// Largest file that is read, in bytes.
const MAX_BYTES: u64 = 1 << 20;

impl BootstrapConfig {
    /// Reads the file.
    ///
    /// # Errors
    /// One sentence that names the file and what is wrong with it.
    pub fn read(path: &Path) -> Result<Self, String> {
        let named = |e: String| format!("the bootstrap config {}: {e}", path.display());
        let size = std::fs::metadata(path).map_err(|e| named(e.to_string()))?.len();
        if size > MAX_BYTES {
            return Err(named(format!("it has {size} bytes, the limit is {MAX_BYTES}")));
        }
        let text = std::fs::read(path).and_then(|bytes| quorate_cli::text::decode(&bytes)).map_err(|e| named(e.to_string()))?;
        Self::parse(&text).map_err(|error| named(explain(&text, error)))
    }

    /// Reads the text.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let page: serde_json::Value = serde_json::from_str(text).map_err(|e| format!("it is not JSON: {e}"))?;
        let owner = page["cluster"].as_str().filter(|s| !s.is_empty()).ok_or("\"cluster\" must be a non-empty string")?;
        let form = page["allowNewCluster"].as_bool().ok_or("\"allowNewCluster\" must be true or false")?;
        let requires_all_members = page.get("requireAllMembers").map_or(Some(false), serde_json::Value::as_bool);
        let requires_all_members = requires_all_members.ok_or("\"requireAllMembers\" must be true or false")?;
        let permit = page.get("newClusterPermit").map(|path| path.as_str().map(PathBuf::from).filter(|path| path.is_absolute()));
        let new_cluster_permit = permit.map(|path| path.ok_or("\"newClusterPermit\" must be an absolute path")).transpose()?;
        let rows = page["members"].as_object().filter(|m| !m.is_empty()).ok_or("\"members\" must name at least one member")?;
        let mut members = InitialCluster::new();
        for (name, urls) in rows {
            let urls = urls.as_str().ok_or_else(|| format!("member {name:?}: its URL must be a string"))?;
            let mut urls = Url::parse_list(urls).map_err(|e| format!("member {name:?}: {e}"))?;
            for url in &urls {
                url.check_advertised().map_err(|e| format!("member {name:?}: {e}"))?;
            }
            urls.sort_by_cached_key(ToString::to_string);
            if name.is_empty() || urls.is_empty() {
                return Err(format!("member {name:?}: a name and a URL are needed"));
            }
            if let Some((other, _)) = members.iter().find(|(_, u): &(&String, &Vec<Url>)| u.iter().any(|u| urls.contains(u))) {
                return Err(format!("members {other:?} and {name:?} have the same URL"));
            }
            members.insert(name.clone(), urls);
        }
        let recover = recovery(&page["recover"])?;
        Ok(Self { owner: owner.to_string(), form, requires_all_members, new_cluster_permit, members, recover })
    }

    /// Returns true if this member may form the cluster.
    pub fn allows_new_cluster(&self) -> bool {
        self.form && self.recover.is_none() && self.new_cluster_permit.as_deref().is_none_or(Path::exists)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ticket is read however it was saved.
    #[test]
    fn a_ticket_with_a_mark() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}{\"cluster\":\"u1\",\"allowNewCluster\":true,\"members\":{\"a\":\"http://a:1\"}}";
        for saved in [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
            std::fs::write(file.path(), saved).unwrap();
            assert_eq!(BootstrapConfig::read(file.path()).unwrap().owner, "u1");
        }
    }

    #[test]
    fn pasted_file_is_rejected_with_the_cause_and_its_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (text, cause) in [("```json\n{}\n```", "line 1 has a Markdown"), ("\t{\n\u{a0}}", "line 2 has a no-break space")] {
            std::fs::write(&file, text).unwrap();
            let error = BootstrapConfig::read(file.path()).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn tickets() {
        let ticket = BootstrapConfig::parse(
            r#"{"cluster":"u1","allowNewCluster":true,"members":{"kv-1":"http://b:1","kv-0":"http://a:1"}}"#,
        )
        .unwrap();
        assert_eq!((ticket.owner.as_str(), ticket.form), ("u1", true));
        assert_eq!(ticket.members.keys().collect::<Vec<_>>(), ["kv-0", "kv-1"]);
        assert_eq!(ticket.recover, None);
        let lost = r#"{"cluster":"u1","allowNewCluster":false,"members":{"a":"http://a:1"},"recover":{"member":"a","id":"r1"}}"#;
        assert_eq!(BootstrapConfig::parse(lost).unwrap().recover, Some(RecoveryConfig { slot: "a".into(), id: "r1".into() }));
        for (bad, why) in [
            (r#"{"cluster":"u","allowNewCluster":false,"members":{"a":"http://a:1"},"recover":{"member":"a"}}"#, "recover"),
            (r#"{"cluster":"u","allowNewCluster":false,"members":{"a":"http://a:1"},"recover":"a"}"#, "recover"),
            (r#"{"cluster":"u","allowNewCluster":true,"newClusterPermit":"permit","members":{"a":"http://a:1"}}"#, "absolute path"),
            ("", "not JSON"),
            (r#"{"allowNewCluster":true,"members":{"a":"http://a:1"}}"#, "cluster"),
            (r#"{"cluster":"u","members":{"a":"http://a:1"}}"#, "allowNewCluster"),
            (r#"{"cluster":"u","allowNewCluster":false,"members":{}}"#, "members"),
            (r#"{"cluster":"u","allowNewCluster":false,"members":{"a":7}}"#, "string"),
            (r#"{"cluster":"u","allowNewCluster":false,"members":{"a":"a:1"}}"#, "\"a\""),
            (r#"{"cluster":"u","allowNewCluster":false,"members":{"a":"http://x:1","b":"http://x:1"}}"#, "same URL"),
        ] {
            let error = BootstrapConfig::parse(bad).unwrap_err();
            assert!(error.contains(why), "{bad}: {error}");
        }
    }
}
