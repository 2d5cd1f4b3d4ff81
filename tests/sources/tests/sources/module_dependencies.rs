//! Dependencies between modules, read off the sources: which may know which, what stays inside one, and that there are no circles.

use crate::files;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Each module of a member, and those that it may know. `types` and the standard library are everybody's. Those of the crate `core` know
/// nothing of the server's.
const ALLOWED: &[(&str, &[&str])] = &[
    ("api", &["auth", "net", "lease", "mvcc", "node", "request", "space", "state", "telemetry", "watch"]),
    ("auth", &["engine"]),
    ("backups", &["config", "env", "net", "node", "peer", "telemetry"]),
    ("engine", &["env"]),
    ("bolt", &[]),
    ("config", &["auth", "env"]),
    ("data_dir", &["engine", "env", "mvcc", "snapshot", "state", "wal"]),
    ("discovery", &["config"]),
    ("net", &["env"]),
    ("env", &[]),
    ("exit", &["data_dir"]),
    ("gateway", &["backups", "net", "space", "telemetry"]),
    ("lease", &["engine", "env", "mvcc"]),
    ("main", &["exit", "backups", "config", "env", "membership", "node", "tools", "startup", "switch", "telemetry"]),
    ("membership", &["api", "config", "data_dir", "env", "node", "peer", "state"]),
    ("mvcc", &["engine", "env"]),
    ("node", &["data_dir", "engine", "env", "lease", "mvcc", "queue", "snapshot", "state", "wal"]),
    ("tools", &["exit", "config", "data_dir", "env", "membership", "mvcc", "startup", "snapshot", "telemetry"]),
    ("peer", &["lease", "node", "snapshot", "telemetry"]),
    ("proxy", &["exit", "api", "net", "startup", "telemetry"]),
    ("queue", &[]),
    ("request", &[]),
    (
        "startup",
        &[
            "api",
            "auth",
            "backups",
            "engine",
            "config",
            "data_dir",
            "discovery",
            "net",
            "env",
            "exit",
            "gateway",
            "lease",
            "membership",
            "mvcc",
            "node",
            "peer",
            "snapshot",
            "space",
            "state",
            "telemetry",
            "v2",
            "watch",
        ],
    ),
    ("snapshot", &["engine", "bolt", "env", "mvcc", "request", "state"]),
    ("space", &["auth", "config", "mvcc", "node", "state"]),
    ("state", &["auth", "engine", "env", "lease", "mvcc"]),
    ("switch", &["exit", "config", "data_dir", "env", "membership", "net", "node", "peer", "snapshot", "startup", "tools"]),
    ("telemetry", &["env", "net"]),
    ("types", &[]),
    ("v2", &["gateway", "net"]),
    ("wal", &["env", "queue"]),
    ("watch", &["env", "mvcc"]),
];

/// Names that only these modules may use.
const CONFINED: &[(&str, &[&str])] = &[
    ("RawNode", &["node"]),
    ("etcdserverpb", &["api", "discovery", "gateway", "membership", "proxy", "request", "snapshot", "tools", "v2"]),
    ("rocksdb::", &["engine"]),
];

/// Module, file and text of each source, without its tests and comments.
fn modules() -> Vec<(String, String, String)> {
    [modules_of("core"), modules_of("offline"), modules_of("server")].concat()
}

/// The same of any crate.
fn modules_of(name: &str) -> Vec<(String, String, String)> {
    let root = files::source_directory(name);
    let read = |path: PathBuf| {
        let name = path.strip_prefix(&root).expect("below the root").display().to_string();
        if name.contains("tests") || name.ends_with("/fake.rs") || name == "lib.rs" {
            return None;
        }
        let module = name.split('/').next().unwrap_or_default().trim_end_matches(".rs").to_string();
        let text = files::shipped(&path);
        let code: Vec<&str> = text.lines().filter(|l| !l.trim_start().starts_with("//")).collect();
        Some((module, name, code.join("\n")))
    };
    files::below(&root).into_iter().filter_map(read).collect()
}

/// The modules named after `path`, one or a list in braces.
fn named_after(path: &str, text: &str) -> BTreeSet<String> {
    let word = |s: &str| s.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    let mut out = BTreeSet::new();
    for (at, _) in text.match_indices(path) {
        // The end of a longer path leads elsewhere.
        if text[..at].ends_with(|c: char| c == ':' || c == '_' || c.is_alphanumeric()) {
            continue;
        }
        let rest = &text[at + path.len()..];
        match rest.strip_prefix('{') {
            None => drop(out.insert(word(rest))),
            Some(list) => {
                let mut depth = 0;
                let mut item = String::new();
                for c in list.chars() {
                    match c {
                        '{' => depth += 1,
                        '}' if depth == 0 => break,
                        '}' => depth -= 1,
                        ',' if depth == 0 => drop(out.insert(word(std::mem::take(&mut item).trim()))),
                        _ if depth == 0 => item.push(c),
                        _ => {}
                    }
                }
                out.insert(word(item.trim()));
            }
        }
    }
    out
}

/// No module knows one that it should not, and the table allows nothing that is not there.
#[test]
fn dependencies_are_those_of_the_table() {
    let table: BTreeMap<&str, BTreeSet<&str>> =
        ALLOWED.iter().map(|(module, to)| (*module, to.iter().copied().collect())).collect();
    let mut seen: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (module, file, text) in &modules() {
        let (module, allowed) =
            table.get_key_value(module.as_str()).unwrap_or_else(|| panic!("{file}: {module} is no module of the table"));
        for to in siblings_named("", file, text) {
            let Some((to, _)) = table.get_key_value(to.as_str()) else { continue };
            if to == module || *to == "types" {
                continue;
            }
            assert!(allowed.contains(to), "{file}: {module} must not know {to}");
            seen.entry(module).or_default().insert(to);
        }
    }
    for (module, to) in &table {
        // The program names its library by the crate's name, not by `crate::`.
        if *module != "main" {
            assert_eq!(seen.get(module).unwrap_or(&BTreeSet::new()), to, "{module}");
        }
    }
}

/// What is left of modules and those they know when whoever knows nobody that is left goes.
fn circle(mut known: BTreeMap<String, BTreeSet<String>>) -> BTreeMap<String, BTreeSet<String>> {
    while let Some(free) = known.iter().find(|(module, to)| to.iter().all(|t| t == *module || !known.contains_key(t))) {
        let free = free.0.clone();
        known.remove(&free);
    }
    known
}

/// Returns the modules that `text`, the source `file`, names directly below `directory`, which is empty or ends with a slash.
fn siblings_named(directory: &str, file: &str, text: &str) -> BTreeSet<String> {
    // As many steps up as there are folders down.
    let steps = file[directory.len()..].trim_end_matches("/mod.rs").matches('/').count() + 1;
    let mut to = named_after(&"super::".repeat(steps), text);
    to.extend(named_after(&format!("crate::{}", directory.replace('/', "::")), text));
    to
}

/// Returns the modules of each directory, including the crate's root, that are in an import cycle or depend on one.
fn cycles(sources: &[(String, String, String)]) -> Vec<String> {
    let directories = sources.iter().flat_map(|(_, file, _)| file.match_indices('/').map(|(at, _)| &file[..=at]));
    let cycle = |directory: &str| {
        let mut known: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (_, file, text) in sources {
            let Some(inside) = file.strip_prefix(directory).filter(|inside| !["mod.rs", "main.rs"].contains(inside)) else {
                continue;
            };
            let part = inside.split('/').next().unwrap_or_default().trim_end_matches(".rs").to_string();
            known.entry(part).or_default().extend(siblings_named(directory, file, text));
        }
        Some(circle(known)).filter(|cycle| !cycle.is_empty()).map(|cycle| format!("src/{directory}: {cycle:?}"))
    };
    directories.chain([""]).collect::<BTreeSet<_>>().into_iter().filter_map(cycle).collect()
}

#[test]
fn sibling_modules_have_no_import_cycle() {
    for name in ["api", "backup", "core", "offline", "http2", "insight", "server", "operator", "cli", "ctl", "kubectl", "client"] {
        let sources = modules_of(name);
        assert!(sources.len() > 2, "{name} has modules");
        assert_eq!(cycles(&sources), [""; 0], "{name}");
    }
}

#[test]
fn cycle_through_super_is_found_at_every_depth() {
    for directory in ["", "a/", "a/b/"] {
        let source = |file: &str, text: &str| (String::new(), format!("{directory}{file}"), text.to_owned());
        let store = source("store.rs", "use super::upload::Upload;");
        assert_eq!(cycles(&[store.clone(), source("upload.rs", "")]).len(), 0);
        assert_eq!(cycles(&[store.clone(), source("upload.rs", "use super::{PART, store::Store};")]).len(), 1);
        assert_eq!(cycles(&[store, source("upload/part.rs", "use super::super::store;")]).len(), 1);
    }
}

/// The stages of a reconcile that decide, and what they must not use.
const PURE: [&str; 5] = ["spec", "view", "plan", "build", "status"];
const IMPURE: [&str; 4] = ["act", "context", "kubernetes", "agent"];

#[test]
fn only_one_module_of_the_operator_writes_to_kubernetes() {
    let calls = [
        ".patch(",
        ".patch_",
        ".create(&",
        ".create_subresource(",
        ".replace_status(",
        ".replace_subresource(",
        ".delete(",
        ".delete_collection(",
        ".evict(",
        ".publish(",
    ];
    for (module, file, text) in modules_of("operator").into_iter().chain(modules_of("api")) {
        let writes = calls.iter().any(|call| text.contains(call))
            || text.lines().any(|line| line.contains(".replace(") && line.contains("Params"));
        assert_eq!(writes, file == "kubernetes/write.rs", "{file}");
        let may_write = !PURE.contains(&module.as_str()) && module != "observe";
        assert!(
            may_write || !["write::", "::write;", "apply::apply"].iter().any(|path| text.contains(path)),
            "{file} must not write"
        );
        let used = siblings_named("", &file, &text);
        assert!(!PURE.contains(&module.as_str()) || IMPURE.iter().all(|name| !used.contains(*name)), "{file} must be pure");
    }
}

/// The workspace's build enables the feature `simulation`, so it would not notice such a use.
#[test]
fn product_does_not_use_the_simulators_parts() {
    let parts = ["sim", "files_sim", "data_dirs_mem", "hooked"];
    for (_, file, text) in modules().into_iter().filter(|(_, file, _)| !file.split(['/', '.']).any(|name| parts.contains(&name))) {
        assert!(
            parts.iter().all(|part| named_after(&format!("{part}::"), &text).is_empty() && !text.contains(&format!("::{part}::")))
                && !text.contains("paths::hits"),
            "{file}"
        );
    }
}

/// Raft's node, clients' protobuf and RocksDB stay where they belong.
#[test]
fn libraries_stay_in_their_modules() {
    for (module, file, text) in modules() {
        for (name, modules) in CONFINED {
            assert!(!text.contains(name) || modules.contains(&module.as_str()), "{file} names {name}");
        }
    }
}

/// Settings that the rest of the server has no use for: `config` acts on them itself, or says at start that they have no effect.
const UNREAD: &[&str] = &[
    "initial_election_tick_advance",
    "keepalive_min_time",
    "peer_read_timeout",
    "peer_write_timeout",
    "removed_membership_setting",
    "snapshot_count",
    "socket_reuse_address",
];

/// Whatever an operator sets is read where it matters: a setting that nobody reads has another in its place.
#[test]
fn settings_are_read() {
    let (config, others): (Vec<_>, Vec<_>) = modules().into_iter().partition(|(module, ..)| module == "config");
    let settings = config.iter().filter(|(_, file, _)| ["config/model.rs", "config/tls.rs"].contains(&file.as_str()));
    let lines = settings.flat_map(|(.., text)| text.lines()).filter(|line| !line.contains(" fn "));
    let fields = lines.filter_map(|line| line.strip_prefix("    pub ")?.split_once(": "));
    let reads = |field: &str| {
        let read = format!(".{field}");
        let mut rests = others.iter().flat_map(|(.., text)| text.split(&read).skip(1));
        rests.any(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
    };
    let unread: BTreeSet<&str> = fields.map(|(field, _)| field).filter(|field| !reads(field)).collect();
    assert_eq!(unread, UNREAD.iter().copied().collect());
}
