//! The operator's own figures, in Prometheus' text form.

use std::collections::HashMap;
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::crd::ClusterStatus;

type Label = Vec<(&'static str, String)>;

/// Counters that reconciles feed.
pub struct Metrics {
    registry: Registry,
    reconciles: Family<Label, Counter>,
    steps: Family<Label, Counter>,
    duration: Histogram,
    leading: Gauge<i64>,
    seen: Gauge<f64, AtomicU64>,
    verifications: Family<Label, Counter>,
    covered: Family<Label, Gauge<f64, AtomicU64>>,
    due: Family<Label, Gauge<f64, AtomicU64>>,
    conditions: Family<Label, Gauge<i64>>,
    ca_rotations: Family<Label, Gauge<i64>>,
    critical_domains: Family<Label, Gauge<i64>>,
    /// The series in `critical_domains`, by namespace and cluster. A family cannot list them.
    critical_series: Mutex<HashMap<(String, String), Vec<Label>>>,
}

/// Conditions of clusters that are figures as well.
const CONDITIONS: [&str; 6] = ["Ready", "Available", "Stalled", "CertificatesReady", "QuotaFits", "BackedUp"];

/// How reconciles end.
const OUTCOMES: [&str; 3] = ["success", "conflict", "error"];
/// How proofs of backups end.
const VERDICTS: [&str; 3] = ["verified", "failed", "undecided"];

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::with_prefix("quorate_operator");
        let (reconciles, steps) = (Family::default(), Family::default());
        let duration = Histogram::new([0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0]);
        let (leading, seen) = (Gauge::default(), Gauge::default());
        registry.register("reconciles", "Number of reconciles, by outcome", Family::clone(&reconciles));
        registry.register("steps", "Number of steps that the operator has run, by kind", Family::clone(&steps));
        registry.register("reconcile_duration_seconds", "Duration of reconciles, in seconds", duration.clone());
        registry.register("leader", "1 if this operator replica holds the leader election Lease, otherwise 0", leading.clone());
        registry.register("last_reconcile_timestamp_seconds", "Unix time of the last reconcile, in seconds", seen.clone());
        let (verifications, covered) = (Family::default(), Family::default());
        registry.register("backup_verifications", "Number of backup verifications, by outcome", Family::clone(&verifications));
        let reach = "Unix time up to which all changes are in the backup store, in seconds";
        registry.register("backup_incremental_covered_timestamp_seconds", reach, Family::clone(&covered));
        let due = Family::default();
        let wants = "Unix time at which the next full backup is due, in seconds; in the past if it is overdue";
        registry.register("backup_due_timestamp_seconds", wants, Family::clone(&due));
        let conditions = Family::default();
        registry.register("cluster_condition", "1 if the cluster's condition is True, otherwise 0", Family::clone(&conditions));
        let ca_rotations = Family::default();
        let help = "Unix time at which the members switch to an announced CA, in seconds";
        registry.register("cluster_ca_rotation_timestamp_seconds", help, Family::clone(&ca_rotations));
        let critical_domains = Family::default();
        let help = "1 for each node or zone whose loss would cost the cluster's quorum";
        registry.register("cluster_critical_domain", help, Family::clone(&critical_domains));
        // An alert goes by how much these rise, which is not seen of a figure that begins with its first event.
        for outcome in OUTCOMES {
            drop(reconciles.get_or_create(&vec![("outcome", outcome.to_string())]));
        }
        for outcome in VERDICTS {
            drop(verifications.get_or_create(&vec![("outcome", outcome.to_string())]));
        }
        Self {
            registry,
            reconciles,
            steps,
            duration,
            leading,
            seen,
            verifications,
            covered,
            due,
            conditions,
            ca_rotations,
            critical_domains,
            critical_series: Mutex::default(),
        }
    }
}

impl Metrics {
    /// A reconcile ended.
    pub fn reconciled(&self, outcome: &str, took: Duration) {
        self.reconciles.get_or_create(&vec![("outcome", outcome.to_string())]).inc();
        self.duration.observe(took.as_secs_f64());
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        self.seen.set(now.as_secs_f64());
    }

    /// A step of this kind is taken.
    pub fn step(&self, kind: &str) {
        self.steps.get_or_create(&vec![("kind", kind.to_string())]).inc();
    }

    /// A backup was proved or refuted; none: the proof could not be made.
    pub fn verified(&self, well: Option<bool>) {
        let [verified, failed, undecided] = VERDICTS;
        let outcome = well.map_or(undecided, |well| if well { verified } else { failed });
        self.verifications.get_or_create(&vec![("outcome", outcome.to_string())]).inc();
    }

    /// How far a schedule's deltas reach, seconds since 1970; none: it keeps none.
    pub fn covered(&self, namespace: &str, schedule: &str, until: Option<f64>) {
        of_schedule(&self.covered, namespace, schedule, until);
    }

    /// When a schedule's next full backup is due, or was, seconds since 1970; none: none is to be made.
    pub fn backup_due(&self, namespace: &str, schedule: &str, at: Option<f64>) {
        of_schedule(&self.due, namespace, schedule, at);
    }

    /// A schedule is gone, and its figures with it.
    pub fn without_schedule(&self, namespace: &str, schedule: &str) {
        self.covered(namespace, schedule, None);
        self.backup_due(namespace, schedule, None);
    }

    /// Replaces the cluster's gauges.
    pub fn cluster(&self, namespace: &str, cluster: &str, status: &ClusterStatus) {
        let series = status.critical_domains.iter().map(|domain| {
            vec![("namespace", namespace.into()), ("cluster", cluster.into()), (domain.kind.as_str(), domain.name.clone())]
        });
        self.replace_critical_series((namespace.into(), cluster.into()), series.collect());
        let label = vec![("namespace", namespace.into()), ("cluster", cluster.into())];
        match status.tls.as_ref().and_then(|tls| tls.rotation_deadline.as_ref()) {
            Some(deadline) => drop(self.ca_rotations.get_or_create(&label).set(deadline.0.as_second())),
            None => drop(self.ca_rotations.remove(&label)),
        }
        for kind in CONDITIONS {
            let label = of_cluster(namespace, cluster, kind);
            match status.conditions.iter().find(|condition| condition.type_ == kind) {
                Some(condition) => drop(self.conditions.get_or_create(&label).set(i64::from(condition.status == "True"))),
                None => drop(self.conditions.remove(&label)),
            }
        }
    }

    fn replace_critical_series(&self, cluster: (String, String), series: Vec<Label>) {
        let mut known = self.critical_series.lock().expect("no thread panics while it holds the lock");
        for label in known.remove(&cluster).iter().flatten().filter(|label| !series.contains(label)) {
            self.critical_domains.remove(label);
        }
        for label in &series {
            self.critical_domains.get_or_create(label).set(1);
        }
        if !series.is_empty() {
            known.insert(cluster, series);
        }
    }

    /// A cluster is gone, and its figures with it.
    pub fn without_cluster(&self, namespace: &str, cluster: &str) {
        self.cluster(namespace, cluster, &ClusterStatus::default());
    }

    /// This process began or ceased to be the one that works.
    pub fn leading(&self, leads: bool) {
        self.leading.set(i64::from(leads));
    }

    /// The page.
    pub fn text(&self) -> String {
        let mut text = String::new();
        // Writing into a string cannot fail.
        let _ = encode(&mut text, &self.registry);
        text
    }
}

fn of_schedule(family: &Family<Label, Gauge<f64, AtomicU64>>, namespace: &str, schedule: &str, value: Option<f64>) {
    let label = vec![("namespace", namespace.to_string()), ("schedule", schedule.to_string())];
    match value {
        Some(value) => drop(family.get_or_create(&label).set(value)),
        None => drop(family.remove(&label)),
    }
}

fn of_cluster(namespace: &str, cluster: &str, condition: &str) -> Label {
    vec![("namespace", namespace.to_string()), ("cluster", cluster.to_string()), ("condition", condition.to_string())]
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

    use super::*;

    #[test]
    fn critical_domain_has_a_series_until_it_leaves_the_status() {
        let metrics = Metrics::default();
        let status = |kind: &str, name: &str| {
            serde_json::from_value(serde_json::json!({"criticalDomains": [{"type": kind, "name": name}]})).unwrap()
        };
        metrics.cluster("ns", "kv", &status("Node", "n1"));
        assert!(metrics.text().contains(r#"quorate_operator_cluster_critical_domain{namespace="ns",cluster="kv",node="n1"} 1"#));
        metrics.cluster("ns", "kv", &status("Zone", "a"));
        assert!(metrics.text().contains(r#"cluster="kv",zone="a"} 1"#) && !metrics.text().contains("n1"));
        metrics.without_cluster("ns", "kv");
        assert!(!metrics.text().contains(r#"cluster="kv""#) && metrics.critical_series.lock().unwrap().is_empty());
    }

    /// A schedule's figures are shown while it is there.
    #[test]
    fn figures_of_schedules() {
        let metrics = Metrics::default();
        metrics.backup_due("ns", "nightly", Some(3600.0));
        metrics.covered("ns", "nightly", Some(60.0));
        let text = metrics.text();
        assert!(text.contains(r#"backup_due_timestamp_seconds{namespace="ns",schedule="nightly"} 3600.0"#), "{text}");
        metrics.without_schedule("ns", "nightly");
        assert!(!metrics.text().contains("nightly"));
    }

    /// The words for the page end once.
    #[test]
    fn help_ends_with_one_stop() {
        assert!(!Metrics::default().text().contains("..\n"));
    }

    /// Outcomes are there before the first of their kind: of a figure that begins with one, nobody sees that it rose.
    #[test]
    fn outcomes_begin_at_nothing() {
        let text = Metrics::default().text();
        for outcome in VERDICTS {
            assert!(text.contains(&format!(r#"backup_verifications_total{{outcome="{outcome}"}} 0"#)), "{text}");
        }
        for outcome in OUTCOMES {
            assert!(text.contains(&format!(r#"reconciles_total{{outcome="{outcome}"}} 0"#)), "{text}");
        }
    }

    /// A cluster's conditions are shown while it is there.
    #[test]
    fn conditions_of_clusters() {
        let metrics = Metrics::default();
        let condition = |kind: &str, status: &str| Condition {
            type_: kind.into(),
            status: status.into(),
            reason: String::new(),
            message: String::new(),
            observed_generation: None,
            last_transition_time: crate::now(),
        };
        let status = |conditions: &[Condition]| ClusterStatus { conditions: conditions.to_vec(), ..ClusterStatus::default() };
        metrics.cluster(
            "ns",
            "kv",
            &status(&[condition("Stalled", "True"), condition("Ready", "False"), condition("Paused", "True")]),
        );
        let text = metrics.text();
        assert!(
            text.contains(r#"quorate_operator_cluster_condition{namespace="ns",cluster="kv",condition="Stalled"} 1"#),
            "{text}"
        );
        assert!(text.contains(r#"condition="Ready"} 0"#) && !text.contains("Paused"), "{text}");
        // A new cluster with the same name may have fewer conditions.
        metrics.cluster("ns", "kv", &status(&[condition("Ready", "False")]));
        assert!(!metrics.text().contains("Stalled"));
        metrics.without_cluster("ns", "kv");
        assert!(!metrics.text().contains(r#"cluster="kv""#));
    }
}
