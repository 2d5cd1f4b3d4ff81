//! The table of members in `kubectl quorate status`. Pure.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt;
use quorate_api::container::{OOM_KILLED, oom_kill};
use quorate_api::crd::MemberStatus;
use quorate_api::names::MemberPhase;

const NONE: &str = "-";

/// Returns the table's lines. `pods` are the cluster's pods, if the user may list them. They are
/// newer than the status, which stays as it is while no operator runs.
pub fn lines(members: &[MemberStatus], pods: Option<&[&Pod]>, is_stale: bool) -> String {
    if members.is_empty() {
        return String::new();
    }
    let header = ["MEMBER", "ROLE", "STATE", "NODE", "ZONE", "RESTARTS", "LAG"].map(String::from);
    let rows: Vec<_> = [header].into_iter().chain(members.iter().map(|member| row(member, pods, is_stale))).collect();
    let mut widths: [usize; 7] = std::array::from_fn(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    // Earlier releases printed STATE at this offset.
    widths[1] = widths[1].max(8);
    let mut text = String::new();
    for row in rows {
        let cells: Vec<_> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        text += &format!("  {}\n", cells.join("  ").trim_end());
    }
    text
}

fn row(member: &MemberStatus, pods: Option<&[&Pod]>, is_stale: bool) -> [String; 7] {
    let pod = pods.into_iter().flatten().find(|pod| pod.name_any() == member.name);
    let server = pod.and_then(|pod| server(pod));
    let is_running = server.is_some_and(|server| server.state.as_ref().is_some_and(|state| state.running.is_some()));
    let has_stopped = pods.is_some() && member.slot.is_some() && !is_running;
    let is_ready = member.phase == MemberPhase::Ready.as_str();
    let is_unknown = is_stale || (is_ready && has_stopped);
    let node = match pods {
        Some(_) => pod.and_then(|pod| pod.spec.as_ref()?.node_name.as_ref()),
        None => member.node.as_ref(),
    };
    let lag = member.lag.filter(|_| !is_unknown).map(|lag| match lag {
        _ if member.phase == MemberPhase::Unhealthy.as_str() || lag % MemberStatus::LAG_STEP != 0 => lag.to_string(),
        0 => format!("<{}", MemberStatus::LAG_STEP),
        _ => format!("{lag}+"),
    });
    let state = if is_unknown { "Unknown" } else { &member.phase };
    let zone = member.zone.clone().filter(|_| node == member.node.as_ref());
    let restarts = server.map(|server| server.restart_count.to_string());
    [Some(member.name.clone()), Some(member.role.clone()), Some(state.into()), node.cloned(), zone, restarts, lag]
        .map(|cell| cell.unwrap_or_else(|| NONE.into()))
}

/// Returns a line if the member's last restart followed an OOM kill, unless `shown` names it.
/// The conditions do so only until the member has started again.
pub fn last_oom_kill(pod: &Pod, shown: &str) -> Option<String> {
    let server = server(pod)?;
    let end = server.last_state.as_ref()?.terminated.as_ref().filter(|end| end.reason.as_deref() == Some(OOM_KILLED))?;
    let (name, cause) = (pod.name_any(), oom_kill(pod, &server.name));
    let is_shown = shown.lines().any(|line| line.contains(&name) && line.contains(&cause));
    let time = end.finished_at.as_ref().map(|time| format!(" at {}", time.0)).unwrap_or_default();
    (!is_shown).then(|| format!("  ! {name} stopped{time}: its {cause}\n"))
}

fn server(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.iter().flatten().find(|container| container.name == "quorate")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn oom_kill_of_a_member_that_runs_again_is_named_once() {
        let pod = |reason: &str| -> Pod {
            let end = json!({"exitCode": 137, "reason": reason, "finishedAt": "2026-12-01T10:00:00Z"});
            let pod = json!({
                "metadata": {"name": "kv-0"},
                "spec": {"containers": [{"name": "quorate", "resources": {"limits": {"memory": "1Gi"}}}]},
                "status": {"containerStatuses": [{"name": "quorate", "state": {"running": {}}, "lastState": {"terminated": end}}]},
            });
            serde_json::from_value(pod).unwrap()
        };
        let cause = "its container quorate was OOMKilled at its memory limit of 1Gi: raise spec.resources.limits.memory";
        assert_eq!(last_oom_kill(&pod("OOMKilled"), ""), Some(format!("  ! kv-0 stopped at 2026-12-01T10:00:00Z: {cause}\n")));
        assert_eq!(last_oom_kill(&pod("OOMKilled"), &format!("member kv-0 does not start: {cause}")), None);
        assert_eq!(last_oom_kill(&pod("Error"), ""), None);
    }

    #[test]
    fn table_prefers_live_pods_and_shows_no_stale_state() {
        let member = |slot: i32, phase: &str, lag: i64| {
            let member = json!({"name": format!("kv-{slot}"), "id": "1", "slot": slot, "role": "Voter", "phase": phase, "node": "n1", "zone": "a", "lag": lag});
            serde_json::from_value(member).unwrap()
        };
        let pod = |slot: i32, node: &str, state: Value| -> Pod {
            let containers =
                json!([{"name": "proxy", "restartCount": 9}, {"name": "quorate", "restartCount": slot, "state": state}]);
            let pod = json!({"metadata": {"name": format!("kv-{slot}")}, "spec": {"nodeName": node}, "status": {"containerStatuses": containers}});
            serde_json::from_value(pod).unwrap()
        };
        let members = [member(0, "Ready", 0), member(1, "Unhealthy", 12), member(2, "Ready", 2000)];
        let pods =
            [pod(0, "n1", json!({"running": {}})), pod(1, "n1", json!({"running": {}})), pod(2, "n2", json!({"waiting": {}}))];
        assert_eq!(
            lines(&members, Some(&pods.each_ref()), false),
            "  MEMBER  ROLE      STATE      NODE  ZONE  RESTARTS  LAG\n\
            \x20 kv-0    Voter     Ready      n1    a     0         <1000\n\
            \x20 kv-1    Voter     Unhealthy  n1    a     1         12\n\
            \x20 kv-2    Voter     Unknown    n2    -     2         -\n"
        );
        assert_eq!(row(&members[2], None, false), ["kv-2", "Voter", "Ready", "n1", "a", "-", "2000+"]);
        assert_eq!(row(&members[2], None, true), ["kv-2", "Voter", "Unknown", "n1", "a", "-", "-"]);
    }
}
