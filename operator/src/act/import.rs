//! Runs and stops the agent that imports a running etcd.

use serde_json::{Value, json};

use crate::address::every_address_here;
use crate::agent::job::deployment::{PORT, deployment};
use crate::agent::job::pod::AgentJob;
use crate::agent::job::references::ReferencedObjects;
use crate::build;
use crate::context::ReconcileContext;
use crate::crd::backup::QuorateBackupStoreSpec;
use crate::crd::import::ImportSource;
use crate::error::Error;
use crate::kubernetes::apply;
use crate::observe::import::COMPONENT;
use crate::spec::ValidatedCluster;
use crate::view::import_state::source;

/// Where the agent finds the source's Secrets.
const SOURCE: &str = "/etc/quorate/source";

/// Applies the agent's Deployment. `end` is the flag that makes the agent take over.
pub async fn run_agent(context: &ReconcileContext, cluster: &ValidatedCluster, end: Option<&str>) -> Result<(), Error> {
    if let Some(source) = source(cluster) {
        let object = agent(cluster, source, end, context.default_image.as_deref());
        apply::apply(&context.client, cluster, &context.applied, &object).await?;
    }
    Ok(())
}

/// Deletes the agent's Deployment.
pub async fn stop_agent(context: &ReconcileContext, cluster: &ValidatedCluster) -> Result<(), Error> {
    Ok(apply::remove(&context.client, cluster, &context.applied, "apps/v1", "Deployment", &cluster.named("import")).await?)
}

/// The agent's Deployment.
fn agent(cluster: &ValidatedCluster, source: &ImportSource, end: Option<&str>, default_image: Option<&str>) -> Value {
    let mut labels = build::labels(cluster);
    // The Services select members by these labels; this pod is none.
    labels.insert("app.kubernetes.io/name".into(), "quorate-agent".into());
    labels.insert(COMPONENT.0.into(), COMPONENT.1.into());
    let mut arguments = vec!["import".to_string(), format!("--listen={}:{PORT}", every_address_here())];
    arguments.extend(source.endpoints.iter().map(|endpoint| format!("--from={endpoint}")));
    let members = (0..cluster.replicas()).map(|slot| cluster.host(&cluster.pod(slot)));
    arguments.extend(members.map(|host| format!("--endpoint={}://{host}:2379", cluster.scheme())));
    let secrets =
        [("tls", "from-tls", &source.tls_secret_ref), ("credentials", "from-credentials", &source.credentials_secret_ref)];
    let secrets: Vec<_> = secrets.iter().filter_map(|(name, flag, secret)| Some((name, flag, &secret.as_ref()?.name))).collect();
    arguments.extend(secrets.iter().map(|(name, flag, _)| format!("--{flag}={SOURCE}/{name}")));
    let losses = [("--discard-v2-keys", source.discard_v2_keys), ("--accept-unverified-copy", source.accept_unverified_copy)];
    arguments.extend(losses.iter().filter(|(_, is_accepted)| *is_accepted == Some(true)).map(|(flag, _)| flag.to_string()));
    arguments.extend(end.map(str::to_string));
    let (store, inputs, name) = (QuorateBackupStoreSpec::default(), ReferencedObjects::default(), cluster.named("import"));
    let worker = AgentJob {
        labels,
        image: default_image,
        members: true,
        ..AgentJob::new(&name, build::owner(cluster, true), cluster, (&store, &inputs), arguments)
    };
    let mut object = deployment(&worker, &json!({build::UID_LABEL: cluster.uid, COMPONENT.0: COMPONENT.1}), 1);
    let pod = &mut object["spec"]["template"]["spec"];
    // A cutover that is cut short lets the source take writes again.
    pod["terminationGracePeriodSeconds"] = json!(30);
    for (name, _, secret) in secrets {
        let volume = format!("source-{name}");
        let mount = json!({"name": volume, "mountPath": format!("{SOURCE}/{name}"), "readOnly": true});
        let add = |list: &mut Value, entry: Value| list.as_array_mut().expect("every pod has some").push(entry);
        add(&mut pod["containers"][0]["volumeMounts"], mount);
        add(&mut pod["volumes"], json!({"name": volume, "secret": {"secretName": secret, "defaultMode": 0o440}}));
    }
    object
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::apps::v1::Deployment;

    use super::*;
    use crate::build::tests::is_known;
    use crate::spec::{tests::sample, validate};

    fn cluster(import: Value) -> ValidatedCluster {
        let mut object = sample();
        object.spec = serde_json::from_value(json!({"bootstrap": {"importFrom": import}})).unwrap();
        validate(&object, Some("q:1")).unwrap()
    }

    /// The agent is known to Kubernetes, gets the Secrets that are named and no more, and is none of the members that Services lead to.
    #[test]
    fn the_agent() {
        let named = json!({"endpoints": ["https://a:2379", "https://b:2379"], "tlsSecretRef": {"name": "old"}, "credentialsSecretRef": {"name": "root"}});
        let valid = cluster(named);
        let object = agent(&valid, source(&valid).unwrap(), Some("--cutover"), Some("own:2"));
        is_known::<Deployment>(&object);
        let (pod, text) = (&object["spec"]["template"], object.to_string());
        assert_eq!(
            (&pod["metadata"]["labels"]["app.kubernetes.io/name"], &pod["spec"]["containers"][0]["image"]),
            (&json!("quorate-agent"), &json!("own:2"))
        );
        for word in [
            "--from=https://b:2379",
            "--endpoint=https://kv-2.kv-peer.ns.svc:2379",
            "--from-tls=/etc/quorate/source/tls",
            "--from-credentials=/etc/quorate/source/credentials",
            "--tls=/etc/quorate/tls",
            "--cutover",
            r#""secretName":"old""#,
            r#""secretName":"root""#,
        ] {
            assert!(text.contains(word), "{word}: {text}");
        }
        let plain = cluster(json!({"endpoints": ["http://a:2379"]}));
        let text = agent(&plain, source(&plain).unwrap(), None, None).to_string();
        assert!(!text.contains("--from-") && !text.contains("--cutover") && !text.contains("source-"), "{text}");
        for (field, flag) in [("discardV2Keys", "--discard-v2-keys"), ("acceptUnverifiedCopy", "--accept-unverified-copy")] {
            let accepting = cluster(json!({"endpoints": ["http://a:2379"], field: true}));
            assert!(!text.contains(flag) && agent(&accepting, source(&accepting).unwrap(), None, None).to_string().contains(flag));
        }
    }
}
