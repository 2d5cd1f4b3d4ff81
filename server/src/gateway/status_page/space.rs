//! The status page's findings and section about quotas and growth.

use std::time::Duration;

use maud::{Html, html};
use quorate_cli::go_format::size;
use quorate_insight::listing::shown;

use super::ClusterView;
use super::finding::{Finding, Severity, finding};
use crate::space::{Forecast, QuotaUsage};

/// The page warns if the store reaches its quota sooner than this.
const WARNING_TIME: Duration = Duration::from_secs(6 * 3600);
/// The usage from which the page warns, in percent. Quota protection lets old history take up to 90%.
const WARNING_PERCENT: u64 = 80;
const PROTECTED_WARNING_PERCENT: u64 = 95;
const PREFIX_WARNING_PERCENT: u64 = 90;

fn percent(usage: u64, limit: u64) -> u64 {
    usage.saturating_mul(100).checked_div(limit).unwrap_or(100)
}

fn describe(forecast: &Forecast) -> String {
    let rate = size((forecast.resource_bytes_per_second * 3600.0) as u64);
    let growth = format!("The fastest-growing resource is {}, at about {rate} per hour.", shown(forecast.resource.as_bytes()));
    let time = match forecast.until_full.map(|time| time.as_secs() / 60) {
        None | Some(525_600..) => return growth,
        Some(0..2) => "less than 2 minutes".into(),
        Some(minutes @ 2..120) => format!("about {minutes} minutes"),
        Some(minutes @ 120..2880) => format!("about {} hours", minutes / 60),
        Some(minutes) => format!("about {} days", minutes / 1440),
    };
    format!("{growth} At the current rate, the store reaches its quota in {time}.")
}

pub(super) fn findings(view: &ClusterView) -> Vec<Finding> {
    const ADVICE: &str = "Run `quoratectl du` to find the largest resources and `quoratectl top` to find their writers. Delete objects \
        that are not needed, compact, or raise --quota-backend-bytes on all members.";
    let mut found = Vec::new();
    let usage = view.members.iter().find(|member| member.id == view.own).and_then(super::MemberView::usage);
    if let Some((usage, quota)) = usage.map(|usage| usage.quota_usage).zip(view.quota) {
        let text = format!("{} of the space quota of {} are used.", size(usage), size(quota));
        match percent(usage, quota) {
            _ if view.space.is_full => {
                found.push(finding(Severity::Critical, format!("{text} The cluster rejects new objects."), ADVICE));
            }
            used if used >= if view.space.is_protected { PROTECTED_WARNING_PERCENT } else { WARNING_PERCENT } => {
                found.push(finding(
                    Severity::Warning,
                    format!("{text} At the quota, the cluster rejects writes that add data."),
                    ADVICE,
                ));
            }
            _ => {}
        }
    }
    if let Some(error) = &view.space.reclaim_error {
        let text = format!("This member cannot free the disk space of compacted history: {error}.");
        found.push(finding(
            Severity::Warning,
            text,
            "If its volume is nearly full, enlarge it or remove other files. Otherwise check the disk.",
        ));
    }
    if let Some(forecast) = view.forecast.as_ref().filter(|forecast| forecast.until_full.is_some_and(|time| time < WARNING_TIME)) {
        found.push(finding(Severity::Warning, describe(forecast), ADVICE));
    }
    let is_near = |quota: &&QuotaUsage| quota.usage > 0 && percent(quota.usage, quota.limit) >= PREFIX_WARNING_PERCENT;
    for QuotaUsage { prefix, limit, usage, .. } in view.prefix_quotas.iter().filter(is_near) {
        found.push(finding(
            Severity::Warning,
            format!("The prefix {} uses {} of its quota of {}.", shown(prefix), size(*usage), size(*limit)),
            "At the quota, the cluster rejects new keys under the prefix. Delete keys under it, or raise its limit.",
        ));
    }
    if let Some(error) = &view.quota_file_error {
        let text = format!("The prefix quota file cannot be loaded, so the previous rules are in force: {error}.");
        found.push(finding(Severity::Warning, text, "Correct the file. This member cannot restart until it is valid."));
    }
    found
}

pub(super) fn section(view: &ClusterView) -> Html {
    html! {
        section aria-labelledby="space" {
            h2 id="space" { "Growth and prefix quotas" }
            p { (view.forecast.as_ref().map_or_else(|| "No resource is growing.".into(), describe)) }
            @if !view.prefix_quotas.is_empty() {
                div.scroll role="group" aria-labelledby="space" tabindex="0" {
                    table {
                        thead {
                            tr {
                                th scope="col" { "Prefix" } th.number scope="col" { "Size" }
                                th.number scope="col" { "Limit" } th.number scope="col" { "Used" }
                            }
                        }
                        tbody {
                            @for quota in &view.prefix_quotas {
                                tr {
                                    th scope="row" { code { (shown(&quota.prefix)) } }
                                    td.number { (size(quota.usage)) }
                                    td.number { (size(quota.limit)) }
                                    td.number { (percent(quota.usage, quota.limit)) "%" }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}
