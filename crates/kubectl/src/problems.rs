//! The problems that conditions report, each listed once. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_api::names::Reason;

/// Separates the problems in the message of Stalled.
const PROBLEM_SEPARATOR: &str = ". Also, ";
/// Separates a problem from its cause, which several conditions can share.
const CAUSE_SEPARATOR: &str = "; ";

/// Returns a line for each problem. Omits the text that an earlier line or `shown` already has.
pub fn lines<'a>(conditions: impl Iterator<Item = &'a Condition>, shown: Option<&'a str>) -> String {
    let mut seen: Vec<&str> = shown.into_iter().flat_map(|text| text.split(CAUSE_SEPARATOR)).collect();
    let mut text = String::new();
    for condition in conditions.filter(|condition| is_problem(condition)) {
        let mut label = format!("{}={} ({})", condition.type_, condition.status, condition.reason);
        for problem in condition.message.split(PROBLEM_SEPARATOR) {
            let new: Vec<&str> = problem.split(CAUSE_SEPARATOR).filter(|part| !seen.contains(part)).collect();
            if !new.is_empty() {
                // The reason belongs to the first problem only.
                text += &format!("  ! {}: {}\n", std::mem::replace(&mut label, "also".into()), new.join(CAUSE_SEPARATOR));
                seen.extend(new);
            }
        }
    }
    text
}

fn is_problem(condition: &Condition) -> bool {
    match (Reason::parse(&condition.reason), condition.type_.as_str()) {
        (Some(Reason::Hibernated | Reason::Forming | Reason::Waking | Reason::SpecPaused | Reason::SingleMember), _) => false,
        // Degraded or Available reports the cause.
        (Some(Reason::TooFewHealthyVoters | Reason::QuorumNotObserved), _) => false,
        (Some(Reason::Announcing), _) => true,
        (_, "Degraded") => condition.status == "True",
        (_, "Stalled") => condition.status != "False",
        (_, "Progressing" | "Paused") => false,
        _ => condition.status != "True",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn problems(conditions: &[[&str; 4]], shown: Option<&str>) -> String {
        let condition = |[kind, status, reason, message]: &[&str; 4]| {
            let condition = json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": "2026-12-01T10:00:00Z"});
            serde_json::from_value(condition).unwrap()
        };
        lines(conditions.iter().map(condition).collect::<Vec<Condition>>().iter(), shown)
    }

    #[test]
    fn cause_that_several_conditions_share_is_listed_once() {
        let conditions = [
            ["Ready", "False", "NoQuorum", "no quorum; kv-0 crashes"],
            ["Available", "False", "NoQuorum", "no quorum"],
            ["QuorumHealthy", "False", "QuorumLost", "bring members back"],
            ["Stalled", "True", "QuorumLost", "bring members back; kv-0 crashes"],
            ["FaultTolerant", "Unknown", "QuorumNotObserved", "see Available"],
        ];
        assert_eq!(
            problems(&conditions, None),
            "  ! Ready=False (NoQuorum): no quorum; kv-0 crashes\n  ! QuorumHealthy=False (QuorumLost): bring members back\n"
        );
        assert_eq!(
            problems(&[["Ready", "False", "Rollout", "wait; kv-0 crashes"]], Some("wait")),
            "  ! Ready=False (Rollout): kv-0 crashes\n"
        );
    }

    #[test]
    fn joined_problems_get_a_line_each() {
        let joined = "a Service is rejected. Also, a disk is full";
        let conditions = [
            ["Ready", "False", "Refused", joined],
            ["Available", "False", "DiskFull", "a disk is full"],
            ["Stalled", "True", "Refused", joined],
            ["FaultTolerant", "False", "QuorumOnOneNode", "node n1"],
        ];
        assert_eq!(
            problems(&conditions, None),
            "  ! Ready=False (Refused): a Service is rejected\n  ! also: a disk is full\n  ! FaultTolerant=False (QuorumOnOneNode): node n1\n"
        );
    }

    #[test]
    fn ca_rotation_is_listed_although_its_condition_is_true() {
        let text = problems(&[["CertificatesReady", "True", "Announcing", "restart the clients"]], None);
        assert_eq!(text, "  ! CertificatesReady=True (Announcing): restart the clients\n");
    }
}
