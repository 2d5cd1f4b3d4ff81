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
    ("gateway", &["backups", "net", "space", "telemetry"]),
    ("lease", &["engine", "env", "mvcc"]),
    ("main", &["backups", "config", "env", "membership", "node", "tools", "startup", "switch", "telemetry"]),
    ("membership", &["api", "config", "data_dir", "env", "node", "peer", "state"]),
    ("mvcc", &["engine", "env"]),
    ("node", &["data_dir", "engine", "env", "lease", "mvcc", "queue", "snapshot", "state", "wal"]),
    ("tools", &["config", "data_dir", "env", "membership", "mvcc", "startup", "snapshot", "telemetry"]),
    ("peer", &["lease", "node", "snapshot", "telemetry"]),
    ("proxy", &["api", "net", "startup", "telemetry"]),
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
    ("switch", &["config", "data_dir", "env", "membership", "net", "node", "peer", "snapshot", "startup", "tools"]),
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
        if name.contains("tests") || name == "lib.rs" {
            return None;
        }
        let module = name.split('/').next().unwrap_or_default().trim_end_matches(".rs").to_string();
        let text = files::shipped(&path);
        let code: Vec<&str> = text.lines().filter(|l| !l.trim_start().starts_with("//")).collect();
        Some((module, name, code.join("\n")))
    };
    files::below(&root).into_iter().filter_map(read).collect()
}

/// The modules named after `crate::`, one or a list in braces.
fn named(text: &str) -> BTreeSet<String> {
    named_after("crate::", text)
}

/// The same of any path that leads to modules.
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
        for to in named(text) {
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

/// Of two modules of a program at most one knows the other, by however many steps.
#[test]
fn there_are_no_circles() {
    for name in ["backup", "core", "offline", "http2", "insight", "server", "operator", "cli", "ctl", "kubectl", "client"] {
        let mut known: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (module, _, text) in modules_of(name).into_iter().filter(|(module, ..)| module != "main") {
            known.entry(module).or_default().extend(named(&text));
        }
        assert!(known.len() > 2, "{name} has modules");
        let circle = circle(known);
        assert!(circle.is_empty(), "{name}: a circle is among {circle:?}");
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

/// Checks the submodules of every directory, at any depth.
#[test]
fn sibling_modules_have_no_import_cycle() {
    let mut cycles = Vec::new();
    for program in ["backup", "core", "offline", "http2", "insight", "server", "operator", "ctl", "kubectl", "client"] {
        let all = modules_of(program);
        let directories = all.iter().flat_map(|(_, file, _)| file.match_indices('/').map(|(at, _)| &file[..=at]));
        for directory in directories.collect::<BTreeSet<_>>() {
            let mut known: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
            for (_, file, text) in &all {
                let Some(inside) = file.strip_prefix(directory).filter(|inside| *inside != "mod.rs") else { continue };
                let part = inside.split('/').next().unwrap_or_default().trim_end_matches(".rs").to_string();
                // As many steps up as there are folders down.
                let steps = inside.trim_end_matches("/mod.rs").matches('/').count() + 1;
                let mut to = named_after(&"super::".repeat(steps), text);
                to.extend(named_after(&format!("crate::{}", directory.replace('/', "::")), text));
                known.entry(part).or_default().extend(to);
            }
            let cycle = circle(known);
            if !cycle.is_empty() {
                cycles.push(format!("{program}/src/{directory}: {cycle:?}"));
            }
        }
    }
    assert!(cycles.is_empty(), "these modules are in an import cycle or depend on one:\n{}", cycles.join("\n"));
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
