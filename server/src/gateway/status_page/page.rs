//! The page's HTML: headings, lists and tables that read well aloud, in the colours that the reader's system has, light or dark.

use maud::{DOCTYPE, Html, html};
use quorate_cli::go_format::size;

use super::finding::{Finding, Severity, format_time};
use super::findings::findings;
use super::{ClusterView, MemberView};

/// Slow calls that are listed.
const LISTED: usize = 10;

const STYLE: &str = include_str!("style.css");

/// The whole page; it loads itself again after `refresh` seconds if that is asked for.
pub fn page(view: &ClusterView, refresh: Option<u32>) -> String {
    let findings = findings(view);
    let verdict = verdict(&findings);
    let refresh = refresh.map(|seconds| seconds.max(1));
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                @if let Some(seconds) = refresh { meta http-equiv="refresh" content=(seconds); }
                title { (verdict) " - Quorate" }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                header {
                    h1 class=(findings.first().map_or("good", |worst| worst.severity.name())) { (verdict) }
                    p.soft {
                        "Cluster " code { (format!("{:x}", view.cluster_id)) } ", as seen by " (own(view)) " at "
                        time datetime=(format_time(view.at)) { (format_time(view.at)) } ". "
                        @if refresh.is_some() { a href="?" { "Stop reloading" } } @else { a href="?refresh=10" { "Reload every 10 seconds" } }
                    }
                }
                main {
                    @if !findings.is_empty() { (to_do(&findings)) }
                    (members(view))
                    (super::space::section(view))
                    (super::backups::section(view))
                    (slow_calls(view))
                }
            }
        }
    };
    markup.into_string()
}

fn own(view: &ClusterView) -> String {
    view.members.iter().find(|member| member.id == view.own).map_or_else(|| format!("{:x}", view.own), MemberView::title)
}

/// One sentence on how the cluster is.
fn verdict(findings: &[Finding]) -> String {
    let count = |severity| findings.iter().filter(|finding| finding.severity == severity).count();
    match (count(Severity::Critical), count(Severity::Warning)) {
        (0, 0) => "The cluster is healthy".into(),
        (0, 1) => "The cluster is available, with 1 warning".into(),
        (0, warnings) => format!("The cluster is available, with {warnings} warnings"),
        _ => "The cluster needs immediate attention".into(),
    }
}

fn to_do(findings: &[Finding]) -> Html {
    html! {
        section aria-labelledby="to-do" {
            h2 id="to-do" { "Recommended actions" }
            ol {
                @for finding in findings {
                    li {
                        p { strong class=(finding.severity.name()) { (finding.severity.name()) ":" } " " (finding.what) }
                        p { (commands(&finding.to_do)) }
                    }
                }
            }
        }
    }
}

/// Text whose commands stand between backquotes.
fn commands(text: &str) -> Html {
    html! {
        @for (at, part) in text.split('`').enumerate() {
            @if at % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

fn members(view: &ClusterView) -> Html {
    html! {
        section aria-labelledby="members" {
            h2 id="members" { "Members" }
            div.scroll role="group" aria-labelledby="members" tabindex="0" {
                table {
                    thead {
                        tr {
                            th scope="col" { "Name" } th scope="col" { "ID" } th scope="col" { "Role" }
                            th.number scope="col" { "Entries behind" } th.number scope="col" { "Data size" } th.number scope="col" { "Free disk space" }
                            th scope="col" { "Version" } th scope="col" { "Client URL" }
                        }
                    }
                    tbody { @for member in &view.members { (row(view, member)) } }
                }
            }
            p.soft {
                "Data size is the uncompressed size of the retained history, which counts against the quota"
                @match view.quota { Some(quota) => { ". The quota is " (size(quota)) "." } None => { ". There is no quota." } }
                " Revision " (view.revision) ", compacted at " (view.compacted.max(0)) "."
            }
        }
    }
}

fn row(view: &ClusterView, member: &MemberView) -> Html {
    let role = match member {
        member if member.id == view.leader => "leader",
        MemberView { is_learner: true, .. } => "learner",
        MemberView { answer: Err(_), .. } => "unreachable",
        _ => "follower",
    };
    let (answer, usage) = (member.answer.as_ref().ok(), member.usage());
    let known = |text: Option<String>| text.unwrap_or_else(|| "unknown".into());
    let disk =
        usage.filter(|usage| usage.disk_size > 0).map(|usage| format!("{} of {}", size(usage.disk_free), size(usage.disk_size)));
    html! {
        tr {
            th scope="row" { (member.title()) }
            td { code { (format!("{:x}", member.id)) } }
            td class=[answer.is_none().then_some("Critical")] { (role) }
            td.number { (known(answer.map(|answer| view.behind(answer).to_string()))) }
            td.number { (known(usage.map(|usage| size(usage.quota_usage)))) }
            td.number { (known(disk)) }
            td { (known(answer.map(|answer| answer.build.clone()))) }
            td.wraps { (member.client_urls.join(", ")) }
        }
    }
}

fn slow_calls(view: &ClusterView) -> Html {
    let calls = &view.slow_calls;
    html! {
        section aria-labelledby="slow" {
            h2 id="slow" { "Slow requests" }
            @if calls.is_empty() {
                p { "This member had no slow requests in the last 15 minutes." }
            } @else {
                p { (calls.len()) " on this member in the last 15 minutes. " code { "quoratectl top" } " shows request rates by client and resource." }
                div.scroll role="group" aria-labelledby="slow" tabindex="0" {
                    table {
                        thead { tr { th scope="col" { "Completed" } th scope="col" { "Method" } th.number scope="col" { "Duration" } th scope="col" { "Result" } } }
                        tbody {
                            @for call in calls.iter().take(LISTED) {
                                tr {
                                    td { (format_time(call.ended)) }
                                    td { code { (call.method) } }
                                    td.number { (format!("{:.2} s", call.took.as_secs_f64())) }
                                    td { @if call.failed { "failed" } @else { "succeeded" } }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}
