//! Chooses the image of agent pods.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::build;
use crate::spec::{ValidatedCluster, split, version};

/// Returns the members' image if `spec.image.repository` names a mirror, which may hold no other tag.
/// Returns the operator's image otherwise, or if the members' may be older: an old agent ignores
/// backup files of newer releases, and would restore an outdated state.
pub fn choose<'a>(cluster: &'a ValidatedCluster, operator: Option<&'a str>) -> &'a str {
    let Some(operator) = operator else { return &cluster.image };
    let (origin, tag) = split(operator);
    let has_mirror = cluster.spec.image.repository.as_deref().is_some_and(|repository| repository != origin);
    let members = version(&cluster.image).or_else(|| version(&format!(":{}", cluster.spec.version.as_ref()?)));
    let own = version(operator).or_else(|| version(concat!(":", env!("CARGO_PKG_VERSION"))));
    let is_current = split(&cluster.image).1 == tag || members.zip(own).is_some_and(|(members, own)| members >= own);
    if has_mirror && is_current { &cluster.image } else { operator }
}

/// Returns `cluster` with the last image in which all members were ready, if its claims record one.
/// The spec's image may be mistyped, or lack the tag that the members have kept.
pub async fn with_proven(client: &Client, mut cluster: ValidatedCluster) -> kube::Result<ValidatedCluster> {
    if cluster.spec.image.repository.is_some() {
        let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &cluster.namespace);
        let claims = api.list(&ListParams::default().labels(&build::selector_text(&cluster))).await?;
        // A retained claim of a removed member keeps an outdated record, so the lowest ordinal counts.
        let proven = (0..cluster.replicas()).find_map(|slot| {
            claims.iter().find(|claim| claim.name_any() == cluster.claim(slot))?.annotations().get(build::IMAGE_ANNOTATION).cloned()
        });
        cluster.image = proven.unwrap_or(cluster.image);
    }
    Ok(cluster)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::kubernetes::fake::Fake;
    use crate::spec::tests::sample;
    use crate::spec::validate;

    const OPERATOR: Option<&str> = Some("origin/q:0.5.0");

    fn cluster(spec: Value) -> ValidatedCluster {
        let mut object = sample();
        object.spec = serde_json::from_value(spec).unwrap();
        validate(&object, OPERATOR).unwrap()
    }

    #[test]
    fn agents_use_the_members_image_from_a_mirror_unless_it_may_be_older_than_the_operator() {
        for (spec, image) in [
            (json!({}), "origin/q:0.5.0"),
            (json!({"version": "0.4.0"}), "origin/q:0.5.0"),
            (json!({"version": "0.4.0", "image": {"repository": "origin/q"}}), "origin/q:0.5.0"),
            (json!({"image": {"repository": "mirror/q"}}), "mirror/q:0.5.0"),
            (json!({"version": "0.5.1", "image": {"repository": "mirror/q"}}), "mirror/q:0.5.1"),
            (json!({"version": "0.3.0", "image": {"repository": "mirror/q"}}), "origin/q:0.5.0"),
            (json!({"image": {"repository": "mirror/q", "digest": "sha256:1"}}), "origin/q:0.5.0"),
            (json!({"version": "0.5.0", "image": {"repository": "mirror/q", "digest": "sha256:1"}}), "mirror/q@sha256:1"),
        ] {
            assert_eq!(choose(&cluster(spec.clone()), OPERATOR), image, "{spec}");
        }
    }

    #[test]
    fn operator_without_a_version_in_its_image_compares_its_own() {
        let mirrored = |tag: &str| cluster(json!({"image": {"repository": "mirror/q", "tag": tag}}));
        let own = env!("CARGO_PKG_VERSION");
        assert_eq!(choose(&mirrored(own), Some("origin/q@sha256:1")), format!("mirror/q:{own}"));
        assert_eq!(choose(&mirrored("0.2.0"), Some("origin/q@sha256:1")), "origin/q@sha256:1");
        assert_eq!(choose(&mirrored("dev"), Some("origin/q:dev")), "mirror/q:dev");
    }

    #[tokio::test]
    async fn agents_pull_no_new_tag_from_the_mirror_after_an_operator_upgrade() {
        let fake = Fake::default();
        let claim = json!({"metadata": {"name": "data-kv-0", "annotations": {build::IMAGE_ANNOTATION: "mirror/q:0.4.0"}}});
        fake.put("/api/v1/namespaces/ns/persistentvolumeclaims", json!({"metadata": {}, "items": [claim]}));
        let cluster = with_proven(&fake.client().await, cluster(json!({"image": {"repository": "mirror/q"}}))).await.unwrap();
        assert_eq!(choose(&cluster, OPERATOR), "origin/q:0.5.0");
    }
}
