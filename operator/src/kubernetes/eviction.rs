//! Restarts of members that serve: their pods are evicted, so that a drain or anybody's PodDisruptionBudget counts as much as the
//! operator's own view of the cluster, in one step with the decision.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use kube::core::{Selector, SelectorExt};
use kube::{Api, Client, ResourceExt};

use super::apply;
use crate::kubernetes::write;
use crate::kubernetes::write::gone;

/// Why a pod was not evicted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A budget has nothing to spare. Nothing is wrong; it is tried again.
    #[error("cannot evict pod {pod} yet: {budget}")]
    Budget {
        /// The pod.
        pod: String,
        /// Which budget, and what it needs.
        budget: String,
    },
    /// The API server refused or was not there.
    #[error("kubernetes: {}", crate::kubernetes::message(.0))]
    Kube(#[from] kube::Error),
}

/// Evicts a pod if it is still the one with this UID.
///
/// Kubernetes refuses each eviction of a pod that several budgets cover. All of them are looked at then, and the pod is deleted if
/// each can spare one.
pub async fn evict(client: &Client, namespace: &str, name: &str, uid: &str) -> Result<(), Error> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let Some(pod) = pods.get_opt(name).await?.filter(|pod| pod.uid().as_deref() == Some(uid)) else { return Ok(()) };
    let budgets: Api<PodDisruptionBudget> = Api::namespaced(client.clone(), namespace);
    let budgets: Vec<_> = budgets.list(&ListParams::default()).await?.into_iter().filter(|budget| covers(budget, &pod)).collect();
    if budgets.len() > 1 {
        return match budgets.iter().find(|budget| !spares_one(budget)) {
            Some(budget) => Err(Error::Budget { pod: name.into(), budget: needs(budget) }),
            None => Ok(apply::delete::<Pod>(client, namespace, name, uid).await?),
        };
    }
    match write::evict(&pods, name, uid).await {
        Err(kube::Error::Api(status)) if status.code == 429 => {
            let causes = status.details.iter().flat_map(|details| &details.causes).map(|cause| cause.message.as_str());
            let causes = causes.collect::<Vec<_>>().join("; ");
            Err(Error::Budget { pod: name.into(), budget: if causes.is_empty() { status.message } else { causes } })
        }
        result => Ok(gone(result)?),
    }
}

/// A budget without a selector covers nothing, one with an empty selector every pod.
fn covers(budget: &PodDisruptionBudget, pod: &Pod) -> bool {
    let selector = budget.spec.as_ref().and_then(|spec| spec.selector.clone());
    let selector = selector.and_then(|selector| Selector::try_from(selector).ok());
    selector.is_some_and(|selector| selector.matches(pod.labels()))
}

/// What its controller said counts only for the budget as it is.
fn spares_one(budget: &PodDisruptionBudget) -> bool {
    let known = |seen: Option<i64>| seen >= budget.metadata.generation;
    budget.status.as_ref().is_some_and(|status| known(status.observed_generation) && status.disruptions_allowed > 0)
}

fn needs(budget: &PodDisruptionBudget) -> String {
    let name = budget.name_any();
    match &budget.status {
        Some(status) => format!(
            "the disruption budget {name} needs {} healthy pods and has {} currently",
            status.desired_healthy, status.current_healthy
        ),
        None => format!("the disruption budget {name} was not processed by its controller yet"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake::Fake;
    use super::*;
    use serde_json::{Value, json};

    const POD: &str = "/api/v1/namespaces/ns/pods/kv-1";
    const BUDGETS: &str = "/apis/policy/v1/namespaces/ns/poddisruptionbudgets";

    fn budget(name: &str, app: &str, allowed: i32) -> Value {
        json!({
            "metadata": {"name": name, "namespace": "ns", "generation": 2},
            "spec": {"minAvailable": 2, "selector": {"matchLabels": {"app": app}}},
            "status": {"observedGeneration": 2, "disruptionsAllowed": allowed, "currentHealthy": 2 + allowed, "desiredHealthy": 2, "expectedPods": 3},
        })
    }

    async fn evicted(budgets: Vec<Value>, uid: &str) -> (Result<(), Error>, Fake) {
        let fake = Fake::default();
        fake.put(POD, json!({"metadata": {"name": "kv-1", "namespace": "ns", "uid": "u1", "labels": {"app": "kv"}}}));
        fake.put(BUDGETS, json!({"metadata": {}, "items": budgets}));
        let client = fake.client().await;
        (evict(&client, "ns", "kv-1", uid).await, fake)
    }

    /// One budget is the API server's to judge; of several each must have one to spare, also one that freezes everything.
    #[tokio::test]
    async fn every_budget_counts() {
        let (done, fake) = evicted(vec![budget("kv", "kv", 0), budget("other", "web", 0)], "u1").await;
        done.unwrap();
        assert_eq!(fake.writes(), [format!("POST {POD}/eviction")]);

        let (done, fake) = evicted(vec![budget("kv", "kv", 1), budget("freeze", "kv", 0)], "u1").await;
        let told = done.unwrap_err().to_string();
        assert_eq!(told, "cannot evict pod kv-1 yet: the disruption budget freeze needs 2 healthy pods and has 2 currently");
        assert_eq!(fake.writes(), [""; 0]);

        let (done, fake) = evicted(vec![budget("kv", "kv", 1), budget("second", "kv", 1)], "u1").await;
        done.unwrap();
        assert_eq!(fake.writes(), [format!("DELETE {POD}")]);
    }

    /// A pod that was made anew since is another one.
    #[tokio::test]
    async fn another_pod_stays() {
        let (done, fake) = evicted(vec![], "u0").await;
        done.unwrap();
        assert_eq!(fake.writes(), [""; 0]);
    }

    /// What a budget's controller said of an earlier form of it says nothing.
    #[test]
    fn stale_answers_do_not_count() {
        let mut stale = budget("kv", "kv", 1);
        stale["status"]["observedGeneration"] = json!(1);
        assert!(!spares_one(&serde_json::from_value(stale).unwrap()));
        assert!(spares_one(&serde_json::from_value(budget("kv", "kv", 1)).unwrap()));
    }
}
