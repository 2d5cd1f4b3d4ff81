//! Calls to the API server. Only [`write`] changes anything.

pub(crate) mod apply;
pub(crate) mod dry_run;
pub(crate) mod eviction;
#[cfg(test)]
pub(crate) mod fake;
pub(crate) mod pages;
pub mod volume_snapshot;
pub(crate) mod write;

pub use quorate_api::kubernetes::*;

#[cfg(test)]
mod tests {
    use kube::Api;
    use kube::api::ListParams;
    use serde_json::{Value, json};

    use super::*;
    use crate::crd::QuorateCluster;
    use crate::kubernetes::fake::Fake;

    fn error(code: u16, message: &str) -> kube::Error {
        kube::Error::Api(serde_json::from_value(json!({"code": code, "message": message})).unwrap())
    }

    #[test]
    fn admission_denial_is_not_an_rbac_denial() {
        let rbac = error(403, r#"pods "kv-0" is forbidden: User "u" cannot create resource "pods/eviction" in API group """#);
        let policy = error(403, r#"pods "kv-0" is forbidden: ValidatingAdmissionPolicy 'p' denied request: you cannot evict"#);
        assert!(is_rbac_denial(&rbac) && !is_rbac_denial(&policy));
        assert!(is_rejection(&policy) && !is_rejection(&error(503, "unavailable")));
    }

    #[test]
    fn message_has_no_debug_dump() {
        assert_eq!(crate::error::Error::from(error(422, "it is invalid")).to_string(), "kubernetes: it is invalid");
    }

    #[tokio::test]
    async fn list_skips_an_unreadable_object() {
        let fake = Fake::default();
        let item = |name: &str, replicas: Value| json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "metadata": {"name": name}, "spec": {"replicas": replicas}});
        let list =
            json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": [item("bad", json!("x")), item("good", json!(3))]});
        fake.put("/apis/quorate.io/v1alpha1/namespaces/ns/quorateclusters", list);
        let found: Vec<QuorateCluster> =
            list_readable(Api::namespaced(fake.client().await, "ns"), &ListParams::default()).await.unwrap();
        assert_eq!(found.iter().map(|cluster| cluster.metadata.name.as_deref()).collect::<Vec<_>>(), [Some("good")]);
    }
}
