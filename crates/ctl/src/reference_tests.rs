//! Generates docs/reference/quoratectl.md, and checks that the committed page is up to date.

pub(crate) mod markdown;

use self::markdown::{assert_fresh, code, table, text, title};
use crate::command::Command;
use crate::flags::{Flag, Kind};
use crate::table::ROOT;

const INTRODUCTION: &str = "
`quoratectl` is the command-line client for Quorate and etcd. [etcdctl and etcdutl](../commands.md) lists its differences from \
etcd's tools.

## Global flags

Every command accepts these flags. Each has an environment variable, such as `ETCDCTL_DIAL_TIMEOUT` for `--dial-timeout`. A flag \
takes precedence over its variable.
";

fn flag_row(flag: &Flag) -> [String; 4] {
    let short = flag.short.map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    let kind = if flag.kind == Kind::Bool { "bool" } else { flag.kind.word().trim_start() };
    [format!("{short}`--{}`", flag.name), kind.to_owned(), code(flag.default), text(flag.help)]
}

fn flag_table(flags: &[Flag]) -> String {
    table(["Flag", "Type", "Default", "Description"], flags.iter().map(flag_row))
}

/// Appends a section for `command`, or for each of its subcommands if it has any. `name` is the
/// full name of `command`, and `inherited` holds its parents' flags without the global flags.
fn append_command(page: &mut String, name: &str, command: &Command, inherited: &[Flag]) {
    let flags = [command.flags, inherited].concat();
    if command.children.is_empty() {
        let usage = format!("quoratectl {name} {}", command.usage);
        page.push_str(&format!("\n### {name}\n\n{}.\n\n```text\n{} [flags]\n```\n", text(command.short), usage.trim_end()));
        page.push_str(&flag_table(&flags));
    }
    for child in command.children {
        append_command(page, &format!("{name} {}", child.name), child, &flags);
    }
}

#[test]
fn quoratectl_page_is_up_to_date() {
    let mut page = title("quoratectl", "crates/ctl/src/reference_tests.rs");
    page.push_str(INTRODUCTION);
    page.push_str(&flag_table(ROOT.flags));
    for group in ROOT.children.chunk_by(|left, right| left.group == right.group) {
        page.push_str(&format!("\n## {}\n", group[0].group));
        for command in group {
            append_command(&mut page, command.name, command, &[]);
        }
    }
    assert_fresh("docs/reference/quoratectl.md", &page);
}
