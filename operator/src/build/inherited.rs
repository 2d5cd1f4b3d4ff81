//! Adds `spec.inheritedMetadata` to generated objects, below every label and annotation that they already have.
//!
//! Server-side apply removes a key that has left the spec. Pods, volume claims and Secrets are not
//! applied, so an annotation records which of their keys are inherited.

use kube::api::ObjectMeta;
use serde_json::{Map, Value, json};

use crate::crd::cluster::InheritedMetadata;
use crate::spec::ValidatedCluster;

/// The annotation with the inherited keys, as in `{"labels":["team"]}`.
const KEYS_ANNOTATION: &str = "quorate.io/inherited-keys";
/// The annotation of a Job with [`job_mark`].
pub const JOB_ANNOTATION: &str = "quorate.io/inherited-from";

/// Adds the entries that `metadata` lacks. Returns their keys by field.
pub fn add(inherited: &InheritedMetadata, metadata: &mut Value) -> Map<String, Value> {
    let mut added = Map::new();
    for (field, entries) in inherited.fields() {
        let keys: Vec<_> = entries.keys().filter(|key| metadata[field][*key].is_null()).collect();
        for key in &keys {
            metadata[field][*key] = json!(entries[*key]);
        }
        if !keys.is_empty() {
            added.insert(field.into(), json!(keys));
        }
    }
    added
}

/// Adds the entries that `metadata` lacks, and records their keys for [`changes`].
pub fn add_and_record(inherited: &InheritedMetadata, metadata: &mut Value) {
    let added = add(inherited, metadata);
    if !added.is_empty() {
        metadata["annotations"][KEYS_ANNOTATION] = Value::Object(added).to_string().into();
    }
}

/// Returns an agent's Job or Deployment with the entries on itself, its pods and their volume claims.
pub fn workload(cluster: &ValidatedCluster, mut object: Value) -> Value {
    let inherited = &cluster.spec.inherited_metadata;
    add(inherited, &mut object["metadata"]);
    if object["kind"] == "Job" {
        object["metadata"]["annotations"][JOB_ANNOTATION] = job_mark(cluster).into();
    }
    let template = &mut object["spec"]["template"];
    add(inherited, &mut template["metadata"]);
    let volumes = template.pointer_mut("/spec/volumes").and_then(Value::as_array_mut).into_iter().flatten();
    for claim in volumes.filter_map(|volume| volume.pointer_mut("/ephemeral/volumeClaimTemplate")) {
        if claim.is_object() && !inherited.is_empty() {
            add(inherited, &mut claim["metadata"]);
        }
    }
    object
}

/// Returns the cluster's UID, a slash, and a hash of its inherited metadata.
pub fn job_mark(cluster: &ValidatedCluster) -> String {
    format!("{}/{}", cluster.uid, crate::short_hash(json!(cluster.spec.inherited_metadata).to_string().as_bytes()))
}

/// Returns the merge patch of `existing` that gives each key that is or was inherited its value in
/// `wanted`, which comes from [`add_and_record`]. Returns `None` if nothing differs.
pub fn changes(existing: &ObjectMeta, wanted: &Value) -> Option<Value> {
    let existing = json!({"labels": existing.labels, "annotations": existing.annotations});
    let records = [&existing, wanted].map(|metadata| {
        let text = metadata["annotations"][KEYS_ANNOTATION].as_str().unwrap_or_default();
        serde_json::from_str::<Value>(text).unwrap_or_default()
    });
    let keys = |field: &'static str| {
        let recorded = records.iter().filter_map(move |record| record[field].as_array()).flatten();
        recorded.filter_map(move |key| Some((field, key.as_str()?)))
    };
    let mut patch = Value::Null;
    for (field, key) in keys("labels").chain(keys("annotations")).chain([("annotations", KEYS_ANNOTATION)]) {
        if existing[field][key] != wanted[field][key] {
            patch[field][key] = wanted[field][key].clone();
        }
    }
    patch.is_object().then_some(patch)
}

#[cfg(test)]
mod tests {
    use super::super::tests::with_spec;
    use super::super::{certificates, claim, claim_hash, hashes, member_template, merge, stateful_set, surroundings, ticket};
    use super::*;
    use crate::act::restore;
    use crate::agent::job;
    use crate::agent::job::pod::AgentJob;
    use crate::agent::job::references::ReferencedObjects;
    use crate::crd::QuorateBackup;
    use crate::pki::secrets;

    fn spec() -> Value {
        json!({
            "inheritedMetadata": {"labels": {"team": "a"}, "annotations": {"owner": "b", "linkerd.io/inject": "enabled"}},
            "networkPolicy": {"enabled": true}, "tls": {"mode": "CertManager", "issuerRef": {"name": "ca"}},
            "service": {"annotations": {"lb": "c"}},
        })
    }

    /// Collects the metadata of an object and of all templates in it, and its selectors.
    fn collect<'a>(value: &'a Value, metadata: &mut Vec<&'a Value>, selectors: &mut Vec<&'a Value>) {
        for item in value.as_array().into_iter().flatten() {
            collect(item, metadata, selectors);
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            match name.as_str() {
                "metadata" | "secretTemplate" => metadata.push(field),
                "selector" | "podSelector" | "labelSelector" => selectors.push(field),
                _ => collect(field, metadata, selectors),
            }
        }
    }

    #[test]
    fn every_generated_object_inherits_and_no_selector_does() {
        let cluster = with_spec(spec());
        let store = serde_json::from_value(json!({"volume": {"claimName": "c"}, "pods": {"scratch": {}}})).unwrap();
        let inputs = ReferencedObjects::default();
        let agent = AgentJob { scratch: Some(1), ..AgentJob::new("a", json!({}), &cluster, (&store, &inputs), Vec::new()) };
        let job = job::job(&agent);
        let mut object = crate::spec::tests::sample();
        object.spec = cluster.spec.clone();
        let mut backup = QuorateBackup::new("b", Default::default());
        crate::act::metadata::add_to_backup(&object, &mut backup.metadata);
        let objects = json!([
            surroundings(
                &cluster,
                &ticket(&cluster, true, 0..3),
                Some(crate::plan::Budget { min_available: 2, protects_unready_pods: false })
            ),
            stateful_set(&cluster, 3, "1Gi").0,
            certificates(&cluster),
            restore::claim(&cluster, "", None),
            secrets::secret(&cluster, "s", "Opaque", Default::default(), Default::default()),
            job,
            job::deployment::deployment(&agent, &json!({"a": "b"}), 1),
            backup,
        ]);
        let (mut metadata, mut selectors) = (Vec::new(), Vec::new());
        collect(&objects, &mut metadata, &mut selectors);
        assert_eq!(metadata.len(), 26);
        for one in metadata {
            assert_eq!((&one["labels"]["team"], &one["annotations"]["owner"]), (&json!("a"), &json!("b")), "{one}");
        }
        assert!(selectors.len() > 5 && !json!(selectors).to_string().contains("team"));
        assert_eq!(job["spec"]["template"]["metadata"]["annotations"]["linkerd.io/inject"], "disabled");
    }

    #[test]
    fn specific_fields_take_precedence() {
        let mut spec = spec();
        let own = json!({"labels": {"team": "own"}, "annotations": {"owner": "own"}});
        merge(&mut spec, &json!({"podTemplate": {"metadata": own}, "storage": own, "service": own}));
        let cluster = with_spec(spec);
        let client = surroundings(&cluster, &ticket(&cluster, true, 0..3), None).into_iter();
        let client = client.filter(|object| object["metadata"]["name"] == "kv-client");
        let objects: Vec<_> = client.chain([member_template(&cluster), claim(&cluster, "c", "1Gi")]).collect();
        assert_eq!(objects.len(), 3);
        for object in objects {
            let metadata = &object["metadata"];
            assert_eq!((&metadata["labels"]["team"], &metadata["annotations"]["owner"]), (&json!("own"), &json!("own")));
        }
    }

    #[test]
    fn change_replaces_the_claim_template_and_restarts_no_member() {
        let (plain, labelled) = (with_spec(json!({})), with_spec(json!({"inheritedMetadata": {"labels": {"team": "a"}}})));
        assert_eq!(hashes(&plain), hashes(&labelled));
        assert_ne!(claim_hash(&plain), claim_hash(&labelled));
        assert_eq!(claim_hash(&plain), crate::short_hash(b"[null,{},{},[],null,null]"), "the hash of version 0.3.0");
    }

    #[test]
    fn only_keys_that_were_inherited_are_removed() {
        let wanted = |spec: Value| member_template(&with_spec(spec))["metadata"].take();
        let mut existing = wanted(json!({"inheritedMetadata": {"labels": {"team": "a", "tier": "b"}}}));
        existing["labels"]["manual"] = json!("c");
        let existing: ObjectMeta = serde_json::from_value(existing).unwrap();
        assert_eq!(changes(&existing, &wanted(json!({"inheritedMetadata": {"labels": {"team": "a", "tier": "b"}}}))), None);
        assert_eq!(
            changes(&existing, &wanted(json!({"pod": {"labels": {"team": "a"}}}))),
            Some(json!({"labels": {"tier": null}, "annotations": {KEYS_ANNOTATION: null}}))
        );
    }
}
