//! The command tree: every command's name, words, flags and what it runs.

use quorate_cli::utl;

use crate::command::{Command, Run};
use crate::commands::{
    alarm, auth, check, compaction, completion, defrag, del, downgrade, du, elect, endpoint, get, history, lease, lock,
    make_mirror, member, migrate, move_leader, offline, put, role, snapshot, switch, top, txn, user, version, watch,
};
use crate::flags::Flag;
use crate::global;

/// The program itself.
pub static ROOT: Command = Command {
    name: "",
    usage: "",
    short: "Command line client for Quorate and etcd.",
    group: "",
    flags: global::FLAGS,
    children: COMMANDS,
    run: None,
};

const KEYS: &str = "Key-value commands";
const CLUSTER: &str = "Cluster maintenance commands";
const CONCURRENCY: &str = "Concurrency commands";
const AUTHENTICATION: &str = "Authentication commands";
const UTILITY: &str = "Utility commands";

/// A command that runs an async function.
macro_rules! run {
    ($function:path) => {
        Some((|cx| Box::pin($function(cx))) as Run)
    };
}

const fn top(
    name: &'static str,
    usage: &'static str,
    short: &'static str,
    group: &'static str,
    flags: &'static [Flag],
    run: Option<Run>,
) -> Command {
    Command { name, usage, short, group, flags, children: &[], run }
}

const fn sub(name: &'static str, usage: &'static str, short: &'static str, flags: &'static [Flag], run: Option<Run>) -> Command {
    top(name, usage, short, "", flags, run)
}

const fn noun(
    name: &'static str,
    short: &'static str,
    group: &'static str,
    flags: &'static [Flag],
    children: &'static [Command],
) -> Command {
    Command { name, usage: "", short, group, flags, children, run: None }
}

const COMMANDS: &[Command] = &[
    top(
        "compaction",
        "<revision>",
        "Compacts the key-value history up to a revision",
        KEYS,
        compaction::FLAGS,
        run!(compaction::run),
    ),
    top("del", "<key> [range_end]", "Deletes a key or a range of keys", KEYS, del::FLAGS, run!(del::run)),
    top("get", "<key> [range_end]", "Reads a key or a range of keys", KEYS, get::FLAGS, run!(get::run)),
    top(
        "history",
        "<key>",
        "Shows the changes to a key since the last compaction, and their authors",
        KEYS,
        &[],
        run!(history::run),
    ),
    noun("lease", "Manages leases", KEYS, &[], LEASE),
    top(
        "put",
        "<key> <value>",
        "Writes a key; reads the value from standard input if it is omitted",
        KEYS,
        put::FLAGS,
        run!(put::run),
    ),
    top("txn", "", "Runs a transaction read from standard input", KEYS, txn::FLAGS, run!(txn::run)),
    top(
        "watch",
        "[key] [range_end] [--] [program arguments...]",
        "Watches a key or a range of keys for changes",
        KEYS,
        watch::FLAGS,
        run!(watch::run),
    ),
    noun("alarm", "Lists and clears alarms", CLUSTER, &[], ALARM),
    top("defrag", "", "Defragments a member's storage to release unused disk space", CLUSTER, defrag::FLAGS, run!(defrag::run)),
    noun("downgrade", "Downgrades the cluster to an older version", CLUSTER, &[], DOWNGRADE),
    top(
        "du",
        "[prefix]",
        "Shows storage usage by Kubernetes resource and namespace, or by key prefix",
        CLUSTER,
        du::FLAGS,
        run!(du::run),
    ),
    noun("endpoint", "Shows the health and status of members", CLUSTER, endpoint::FLAGS, ENDPOINT),
    top(
        "hashkv",
        "<file or data directory>",
        "Shows the hash of the key-value history in a file or data directory",
        CLUSTER,
        offline::HASHKV_FLAGS,
        run!(offline::hash_kv),
    ),
    noun("member", "Manages cluster membership", CLUSTER, &[], MEMBER),
    top("move-leader", "<member id>", "Transfers leadership to another member", CLUSTER, &[], run!(move_leader::run)),
    top(
        "restore-object",
        "<file or backup URL> [key or prefix]",
        "Prints Kubernetes objects from a snapshot or from backups as manifests for kubectl apply",
        CLUSTER,
        utl::OBJECTS,
        run!(offline::objects),
    ),
    noun("snapshot", "Saves, inspects and restores snapshots", CLUSTER, &[], SNAPSHOT),
    top("top", "[prefix]", "Shows live request rates by client and by resource or key prefix", CLUSTER, top::FLAGS, run!(top::run)),
    top("elect", "<election> [proposal]", "Campaigns in an election, or observes one", CONCURRENCY, elect::FLAGS, run!(elect::run)),
    top(
        "lock",
        "<lock> [program arguments...]",
        "Acquires a lock, and optionally runs a command while holding it",
        CONCURRENCY,
        lock::FLAGS,
        run!(lock::run),
    ),
    noun("auth", "Enables and disables authentication", AUTHENTICATION, &[], AUTH),
    noun("role", "Manages roles and their permissions", AUTHENTICATION, &[], ROLE),
    noun("user", "Manages users and their roles", AUTHENTICATION, &[], USER),
    noun("check", "Checks the performance of a running cluster", UTILITY, &[], CHECK),
    top(
        "completion",
        "<bash|zsh|fish>",
        "Prints a completion script for a shell",
        UTILITY,
        &[],
        Some(|cx| Box::pin(completion::run(cx, &ROOT))),
    ),
    top(
        "make-mirror",
        "<destination>",
        "Copies a key prefix to another cluster and continuously replicates its changes",
        UTILITY,
        make_mirror::FLAGS,
        run!(make_mirror::run),
    ),
    top(
        "migrate",
        "",
        "Migrates a running cluster to a new cluster, preserving revisions",
        UTILITY,
        migrate::FLAGS,
        run!(migrate::run),
    ),
    top("options", "", "Shows the global flags", UTILITY, &[], run!(version::options)),
    top(
        "switch",
        "",
        "Switches a running cluster from etcd to Quorate in place, or back",
        UTILITY,
        switch::FLAGS,
        run!(switch::run),
    ),
    top("version", "", "Shows the version", UTILITY, &[], run!(version::run)),
];

const LEASE: &[Command] = &[
    sub("grant", "<ttl>", "Creates a lease with a TTL in seconds", &[], run!(lease::grant)),
    sub("keep-alive", "<lease id>", "Keeps a lease alive", lease::KEEP_ALIVE_FLAGS, run!(lease::keep_alive)),
    sub("list", "", "Lists all leases", &[], run!(lease::list)),
    sub("revoke", "<lease id>", "Revokes a lease and deletes its keys", &[], run!(lease::revoke)),
    sub("timetolive", "<lease id>", "Shows the remaining time of a lease", lease::TIME_TO_LIVE_FLAGS, run!(lease::time_to_live)),
];

const ALARM: &[Command] = &[
    sub("disarm", "", "Clears all alarms", &[], run!(alarm::disarm)),
    sub("list", "", "Lists all alarms", &[], run!(alarm::list)),
];

const DOWNGRADE: &[Command] = &[
    sub("cancel", "", "Cancels a downgrade", &[], run!(downgrade::cancel)),
    sub("enable", "<version>", "Starts a downgrade", &[], run!(downgrade::enable)),
    sub("validate", "<version>", "Checks whether a downgrade is possible", &[], run!(downgrade::validate)),
];

const ENDPOINT: &[Command] = &[
    sub("hashkv", "", "Shows the hash of each member's key-value history", endpoint::HASH_FLAGS, run!(endpoint::hash_kv)),
    sub("health", "", "Checks the health of members", &[], run!(endpoint::health)),
    sub("status", "", "Shows the status of members", &[], run!(endpoint::status)),
];

const MEMBER: &[Command] = &[
    sub("add", "<name>", "Adds a member", member::ADD_FLAGS, run!(member::add)),
    sub("list", "", "Lists the members", member::LIST_FLAGS, run!(member::list)),
    sub("promote", "<member id>", "Promotes a learner to a voting member", &[], run!(member::promote)),
    sub("remove", "<member id>", "Removes a member from the cluster", &[], run!(member::remove)),
    sub("update", "<member id>", "Changes the peer URLs of a member", member::UPDATE_FLAGS, run!(member::update)),
];

const SNAPSHOT: &[Command] = &[
    sub(
        "restore",
        "<file>",
        "Restores a snapshot to a data directory for a member of a new cluster",
        utl::RESTORE,
        run!(offline::restore),
    ),
    sub("save", "<file>", "Saves a snapshot of a member to a file", snapshot::FLAGS, run!(snapshot::save)),
    sub("status", "<file>", "Shows a snapshot's hash, revision, key count and size", &[], run!(offline::status)),
];

const AUTH: &[Command] = &[
    sub("disable", "", "Disables authentication", &[], run!(auth::disable)),
    sub("enable", "", "Enables authentication", &[], run!(auth::enable)),
    sub("status", "", "Shows whether authentication is enabled", &[], run!(auth::status)),
];

const ROLE: &[Command] = &[
    sub("add", "<role>", "Adds a role", &[], run!(role::add)),
    sub("delete", "<role>", "Deletes a role", &[], run!(role::delete)),
    sub("get", "<role>", "Shows the permissions of a role", &[], run!(role::get)),
    sub(
        "grant-permission",
        "<role> <read|write|readwrite> <key> [end]",
        "Grants a permission to a role",
        role::RANGE_FLAGS,
        run!(role::grant_permission),
    ),
    sub("list", "", "Lists the roles", &[], run!(role::list)),
    sub(
        "revoke-permission",
        "<role> <key> [end]",
        "Revokes a permission from a role",
        role::RANGE_FLAGS,
        run!(role::revoke_permission),
    ),
];

const USER: &[Command] = &[
    sub("add", "<user>[:password]", "Adds a user", user::ADD_FLAGS, run!(user::add)),
    sub("delete", "<user>", "Deletes a user", &[], run!(user::delete)),
    sub("get", "<user>", "Shows a user's roles", user::GET_FLAGS, run!(user::get)),
    sub("grant-role", "<user> <role>", "Grants a role to a user", &[], run!(user::grant_role)),
    sub("list", "", "Lists the users", &[], run!(user::list)),
    sub("passwd", "<user>", "Changes a user's password", user::PASSWD_FLAGS, run!(user::passwd)),
    sub("revoke-role", "<user> <role>", "Revokes a role from a user", &[], run!(user::revoke_role)),
];

const CHECK: &[Command] = &[
    sub("datascale", "", "Writes many keys and reports the server's memory usage", check::DATASCALE_FLAGS, run!(check::datascale)),
    sub("perf", "", "Runs a write load for 60 seconds and checks throughput and latency", check::PERF_FLAGS, run!(check::perf)),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::find;
    use crate::flags::Parsed;
    use bytes::Bytes;

    /// Returns the code in a Markdown page: lines of `sh` and `bash` fences, indented lines and
    /// code spans.
    fn code_in(page: &str) -> Vec<&str> {
        let mut code = Vec::new();
        let mut fence: Option<&str> = None;
        for line in page.lines() {
            if let Some(language) = line.trim_start().strip_prefix("```") {
                fence = fence.is_none().then_some(language);
            } else if let Some(language) = fence {
                if ["sh", "bash"].contains(&language) {
                    code.push(line);
                }
            } else if line.starts_with("    ") && !line.contains('`') {
                code.push(line);
            } else {
                code.extend(line.split('`').skip(1).step_by(2));
            }
        }
        code
    }

    /// Returns the arguments of `quoratectl` in `code`, up to a comment or a shell operator.
    fn arguments(code: &str) -> Option<&str> {
        let (_, rest) = code.split_once("quoratectl ")?;
        let end = [" #", " | ", " > ", " && "].into_iter().filter_map(|operator| rest.find(operator)).min();
        Some(&rest[..end.unwrap_or(rest.len())])
    }

    /// Whoever copies a command line from the pages finds that its command and each of its flags exist.
    #[test]
    fn the_pages_speak_of_commands_that_exist() {
        let root = crate::reference_tests::markdown::root();
        let folder = std::fs::read_dir(root.join("docs")).expect("the pages").map(|entry| entry.expect("an entry").path());
        let mut count = 0;
        let reference =
            ["backups", "configuration", "limits", "storage"].map(|name| root.join(format!("docs/reference/{name}.md")));
        for page in
            folder.chain(reference).chain([root.join("README.md")]).filter(|path| path.extension().is_some_and(|end| end == "md"))
        {
            let text = std::fs::read_to_string(&page).expect("a page").replace("\\\n", " ");
            // A shell function passes on its caller's command; its own flags are still checked.
            let text = text.replace("\"$@\"", "version");
            for line in code_in(&text).into_iter().filter_map(arguments) {
                // `a|b` stands for either.
                let words = line.split_whitespace().map(|word| word.split('|').next().unwrap_or_default());
                let words: Vec<Bytes> = words.filter(|word| *word != "...").map(|word| word.to_string().into()).collect();
                let found = find(&ROOT, &words).unwrap_or_else(|word| panic!("{}: no command {word} in {line}", page.display()));
                assert!(found.command().run.is_some(), "{}: {line} does nothing", page.display());
                Parsed::read(&found.rest, &found.flags()).unwrap_or_else(|why| panic!("{}: {line}: {why}", page.display()));
                count += 1;
            }
        }
        assert!(count > 15, "only {count} commands were found");
    }
}
