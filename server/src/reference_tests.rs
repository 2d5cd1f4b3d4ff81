//! Generates docs/reference/flags.md and docs/reference/metrics.md, and checks that the committed
//! pages are up to date.

#[path = "../../crates/ctl/src/reference_tests/markdown.rs"]
mod markdown;

use self::markdown::{assert_fresh, code, root, table, text, title};
use crate::config::{Effect, Flag, GATES, Group, Kind, flags};
use crate::proxy::grpc::metrics::ProxyMetrics;
use crate::telemetry::Metrics;

const GENERATOR: &str = "server/src/reference_tests.rs";

const FLAGS_INTRODUCTION: &str = "
This page lists the flags of `quorate`. For the offline commands and the [proxies](../proxy.md), run the command with `--help`.

- A flag takes precedence over its environment variable. With `--config-file`, etcd's flags and variables are ignored. [Quorate-specific](#quorate-specific-flags) ones apply, and must not contradict the file.
- A variable or file key that resembles a Quorate-specific name, such as `QUORATE_BACKUP_KEY`, stops the start. Kubernetes' Service variables never do.
- Write a duration as `100ms`, `5m` or `1h30m`.
- Lists and URLs are comma-separated.
- Sizes take [units](../operations.md#sizes-and-times). `--enable-v2` also has the variable `ETCD_ENABLE_V2`.
";

const METRICS_INTRODUCTION: &str = "
Members serve their metrics at `/metrics`. A metric with labels appears after its first sample. Durations are in seconds unless \
the name has another unit. See [Monitoring](../monitoring.md) for how to collect the metrics.
";

/// The operator's metrics: name without the `quorate_operator_` prefix, type, labels and
/// description. The server does not depend on the operator, so a test compares the names with its
/// source.
#[rustfmt::skip]
const OPERATOR_METRICS: &[(&str, &str, &[&str], &str)] = &[
    ("backup_due_timestamp_seconds", "gauge", &["namespace", "schedule"], "Unix time at which the next full backup is due. It is in the past if a backup is overdue."),
    ("backup_incremental_covered_timestamp_seconds", "gauge", &["namespace", "schedule"], "Unix time up to which every change is in the backup store."),
    ("backup_verifications_total", "counter", &["outcome"], "Backup verifications, by outcome: verified, failed or undecided."),
    ("cluster_ca_rotation_timestamp_seconds", "gauge", &["namespace", "cluster"], "Unix time at which the members switch to an announced CA. Absent without one."),
    ("cluster_condition", "gauge", &["namespace", "cluster", "condition"], "1 if the condition is True, otherwise 0. Covers Ready, Available, Stalled, CertificatesReady, QuotaFits and BackedUp."),
    ("cluster_critical_domain", "gauge", &["namespace", "cluster", "node", "zone"], "1 for each node or zone whose loss would cost the quorum. A series has either the node or the zone label."),
    ("last_reconcile_timestamp_seconds", "gauge", &[], "Unix time of the last reconcile."),
    ("leader", "gauge", &[], "1 while this operator process is the leader."),
    ("reconcile_duration_seconds", "histogram", &[], "Duration of reconciles."),
    ("reconciles_total", "counter", &["outcome"], "Reconciles, by outcome: success, conflict or error."),
    ("steps_total", "counter", &["kind"], "Reconcile steps that the operator ran, by kind."),
];

fn flag_row(flag: &Flag) -> [String; 5] {
    let name = format!("`--{}`", flag.name);
    let has_variable = !["version", "check-config"].contains(&flag.name);
    let variable = if has_variable { code(&flag.env_name()) } else { String::new() };
    [name, code(&flag.kind.label()), code(flag.default), variable, text(flag.text)]
}

fn flags_page() -> String {
    let mut page = title("Server flags", GENERATOR);
    page.push_str(FLAGS_INTRODUCTION);
    for group in Group::ALL.into_iter().filter(|group| *group != Group::Legacy) {
        let rows = flags().iter().filter(|flag| flag.group == group && flag.effect == Effect::Honoured).map(flag_row);
        page.push_str(&format!("\n## {}\n", group.title()));
        page.push_str(&table(["Flag", "Type", "Default", "Environment variable", "Description"], rows));
    }

    page.push_str("\n## Feature gates\n\nSet gates with `--feature-gates=Name=true,Other=false`. ");
    page.push_str("`AllAlpha` and `AllBeta` set all gates of that stage that are not set by name.\n");
    let gates = GATES
        .iter()
        .map(|gate| [code(gate.name), gate.stage.name().to_lowercase(), gate.default.to_string(), text(&gate.description())]);
    page.push_str(&table(["Gate", "Stage", "Default", "Description"], gates));

    page.push_str("\n## Flags accepted without effect\n\nQuorate accepts these flags so that existing etcd configurations work.\n");
    let ignored = flags().iter().filter_map(|flag| match flag.effect {
        Effect::None(why) if flag.kind != Kind::Ignored => Some([format!("`--{}`", flag.name), text(why)]),
        _ => None,
    });
    page.push_str(&table(["Flag", "Reason"], ignored));
    let legacy: Vec<String> =
        flags().iter().filter(|flag| flag.kind == Kind::Ignored).map(|flag| format!("`--{}`", flag.name)).collect();
    page.push_str(&format!("\nLike etcd, Quorate also ignores these legacy flags: {}.\n", legacy.join(", ")));

    page.push_str("\n## Proxy flags\n\nEach command's `--help` describes its flags.\n\n");
    for (command, flags) in crate::proxy::flags_by_command() {
        let names: Vec<String> = flags.iter().map(|flag| format!("`--{}`", flag.name)).collect();
        page.push_str(&format!("- `quorate {command} start`: {}.\n", names.join(", ")));
    }
    page
}

#[derive(Debug)]
struct Metric<'a> {
    name: &'a str,
    kind: &'a str,
    labels: Vec<&'a str>,
    help: &'a str,
}

/// Parses the metrics in Prometheus text `exposition`, sorted by name. Each metric must have a
/// sample, and no label value may contain a comma.
fn parse(exposition: &str) -> Vec<Metric<'_>> {
    let mut metrics = Vec::new();
    for block in exposition.split("# HELP ").skip(1) {
        let lines: Vec<&str> = block.lines().collect();
        let (name, help) = lines[0].split_once(' ').expect("a name and a help string");
        let (_, kind) = lines[1].rsplit_once(' ').expect("a TYPE line");
        let pairs = lines[2].split_once('{').map_or("", |(_, pairs)| pairs).split(',');
        let labels = pairs.filter_map(|pair| pair.split_once('=')).map(|(label, _)| label).filter(|label| *label != "le").collect();
        metrics.push(Metric { name, kind, labels, help });
    }
    metrics.sort_by_key(|metric| metric.name);
    metrics
}

fn metric_row(name: &str, kind: &str, labels: &[&str], help: &str) -> [String; 4] {
    let labels: Vec<String> = labels.iter().copied().map(code).collect();
    [code(name), kind.to_owned(), labels.join(", "), text(help)]
}

const METRIC_COLUMNS: [&str; 4] = ["Name", "Type", "Labels", "Description"];

fn metric_table(metrics: &[Metric<'_>]) -> String {
    table(METRIC_COLUMNS, metrics.iter().map(|metric| metric_row(metric.name, metric.kind, &metric.labels, metric.help)))
}

fn metrics_page() -> String {
    let member = Metrics::new(true);
    member.exemplify();
    let (member, proxy) = (member.render(), ProxyMetrics::default().render());
    let (unused, used): (Vec<_>, Vec<_>) = parse(&member).into_iter().partition(|metric| metric.help.starts_with("Always 0"));
    let (own, compatible): (Vec<_>, Vec<_>) = used.into_iter().partition(|metric| metric.name.starts_with("quorate_"));

    let mut page = title("Metrics", GENERATOR);
    page.push_str(METRICS_INTRODUCTION);
    page.push_str("\n## Quorate metrics\n");
    page.push_str(&metric_table(&own));
    page.push_str("\n## etcd-compatible metrics\n\n[COMPAT.md](../../COMPAT.md) lists the differences from etcd.\n");
    page.push_str(&metric_table(&compatible));
    page.push_str("\n### Metrics that are always 0\n\nThese metrics do not apply to a Quorate member. It exposes them for existing dashboards.\n\n");
    for metric in &unused {
        page.push_str(&format!("- `{}` ({})\n", metric.name, metric.kind));
    }
    page.push_str("\n## gRPC proxy metrics\n\nThe [gRPC proxy](../proxy.md) serves these metrics at `/proxy/metrics`.\n");
    page.push_str(&metric_table(&parse(&proxy)));
    page.push_str("\n## Operator metrics\n");
    let operator = OPERATOR_METRICS
        .iter()
        .map(|&(name, kind, labels, help)| metric_row(&format!("quorate_operator_{name}"), kind, labels, help));
    page.push_str(&table(METRIC_COLUMNS, operator));
    page
}

#[test]
fn flags_page_is_up_to_date() {
    assert_fresh("docs/reference/flags.md", &flags_page());
}

#[test]
fn metrics_page_is_up_to_date() {
    assert_fresh("docs/reference/metrics.md", &metrics_page());
}

#[test]
fn metrics_page_lists_every_operator_metric() {
    let source = std::fs::read_to_string(root().join("operator/src/metrics.rs")).expect("the operator's source");
    let mut registered: Vec<&str> = source.split("registry.register(").skip(1).filter_map(|call| call.split('"').nth(1)).collect();
    let mut listed: Vec<&str> = OPERATOR_METRICS.iter().map(|metric| metric.0.trim_end_matches("_total")).collect();
    registered.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, registered, "update OPERATOR_METRICS in {GENERATOR}");
}
