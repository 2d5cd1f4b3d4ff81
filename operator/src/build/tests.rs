//! What is built, looked at as Kubernetes would.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::*;
use crate::crd::QuorateCluster;
use crate::spec::tests::sample;
use crate::spec::validate;

/// A spec that uses every field of a pod.
fn full() -> QuorateCluster {
    let mut cluster = sample();
    cluster.spec = serde_json::from_value(json!({
        "replicas": 5,
        "image": {"pullPolicy": "Always", "pullSecrets": [{"name": "registry"}]},
        "storage": {"size": "1Gi", "storageClassName": "fast"},
        "resources": {"requests": {"cpu": "1"}, "limits": {"memory": "1Gi"}},
        "scheduling": {
            "antiAffinity": "Required", "topologyKey": "rack", "nodeSelector": {"a": "b"},
            "tolerations": [{"key": "t", "operator": "Exists"}], "priorityClassName": "high",
        },
        "pod": {"labels": {"team": "x"}, "annotations": {"note": "y"}, "overrides": {"hostname": null, "dnsPolicy": "Default"}},
        "config": {"quotaBackendBytes": 1, "autoCompaction": {"mode": "periodic", "retention": "1h"}, "extraArgs": ["--pre-vote=true"]},
        "service": {
            "type": "LoadBalancer", "annotations": {"z": "w"},
            "ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv4"], "trafficDistribution": "PreferClose",
        },
        "networkPolicy": {"enabled": true},
    }))
    .unwrap();
    cluster
}

/// Every field has the name and the type that Kubernetes knows: reading it as the typed object loses nothing.
pub(crate) fn is_known<T: Serialize + DeserializeOwned>(object: &Value) {
    let typed: T = serde_json::from_value(object.clone()).unwrap();
    let mut again = serde_json::to_value(typed).unwrap();
    let status = again.as_object_mut().unwrap().remove("status");
    assert!(status.is_none_or(|status| status.as_object().is_some_and(Map::is_empty)));
    assert_eq!(&again, object);
}

#[test]
fn objects_are_known_to_kubernetes() {
    for cluster in [sample(), full()] {
        let cluster = validate(&cluster, Some("q:1")).unwrap();
        let first = ticket(&cluster, true, 0..3);
        is_known::<StatefulSet>(&stateful_set(&cluster, 3, "1Gi").0);
        for object in surroundings(&cluster, &first, Some(Budget { min_available: 2, protects_unready_pods: false })) {
            match object["kind"].as_str().unwrap() {
                "Service" => is_known::<Service>(&object),
                "ConfigMap" => is_known::<ConfigMap>(&object),
                "ServiceAccount" => is_known::<ServiceAccount>(&object),
                "PodDisruptionBudget" => is_known::<PodDisruptionBudget>(&object),
                "NetworkPolicy" => is_known::<NetworkPolicy>(&object),
                other => panic!("{other}"),
            }
        }
    }
}

/// The hash follows the pod and nothing else: size and policies of the cluster restart nobody.
#[test]
fn only_changes_of_the_pod_restart_it() {
    let hash = |cluster: &QuorateCluster| stateful_set(&validate(cluster, Some("q:1")).unwrap(), 3, "1Gi").1;
    let plain = hash(&sample());
    let mut other = sample();
    other.spec.replicas = 5;
    other.spec.storage.size = "20Gi".into();
    other.spec.update.deadline_seconds = 11;
    assert_eq!(hash(&other), plain);
    other.spec.config.log_level = Some(crate::crd::cluster::LogLevel::Debug);
    assert_ne!(hash(&other), plain);
}

/// What pods are compared by is pinned: were it another for the same spec, a new operator would restart every member of every cluster.
/// A change of these names needs a reason as good as that.
#[test]
fn the_wish_is_pinned() {
    let hash = |cluster: &QuorateCluster| stateful_set(&validate(cluster, Some("q:1")).unwrap(), 3, "1Gi").1;
    assert_eq!((hash(&sample()).as_str(), hash(&full()).as_str()), ("f2b2a314ad3e", "3dac5795cae4"));
    let mut said = sample();
    said.spec =
        serde_json::from_value(json!({"scheduling": {"antiAffinity": "Preferred"}, "config": {}, "pod": {"labels": {}}})).unwrap();
    assert_eq!(hash(&said), hash(&sample()), "what is said and is the default anyway is no other wish");
}

/// Without TLS no certificate is mounted and no URL is https.
#[test]
fn plain_text() {
    let mut cluster = sample();
    cluster.spec.tls.mode = crate::crd::cluster::TlsMode::Disabled;
    let text = stateful_set(&validate(&cluster, Some("q:1")).unwrap(), 3, "1Gi").0.to_string();
    assert!(!text.contains("https") && !text.contains("tls"), "{text}");
}

/// Where pods have addresses of IPv6 only, members listen at those.
#[test]
fn ipv6() {
    use crate::address::every_address;
    let mut cluster = validate(&sample(), Some("q:1")).unwrap();
    assert!(stateful_set(&cluster, 3, "1Gi").0.to_string().contains("https://0.0.0.0:2379"));
    cluster.listen = every_address("fd00::1");
    let text = stateful_set(&cluster, 3, "1Gi").0.to_string();
    assert!(text.contains("https://[::]:2380") && text.contains("http://[::]:2381") && !text.contains("0.0.0.0"), "{text}");
}

/// Both Services get the families that are asked for, and members then listen at both; whoever asks for nothing has the pods' own.
#[test]
fn both_families() {
    let build = |service: Value| {
        let mut object = sample();
        object.spec = serde_json::from_value(json!({"service": service})).unwrap();
        let cluster = validate(&object, Some("q:1")).unwrap();
        let services = [services::peer(&cluster), services::client(&cluster)].map(|service| service["spec"].clone());
        let (set, hash) = stateful_set(&cluster, 3, "1Gi");
        (services, set.to_string().contains("https://[::]:2379"), hash)
    };
    let (plain, listens, before) = build(json!({}));
    assert!(!listens && plain.iter().all(|spec| spec["ipFamilyPolicy"].is_null() && spec["ipFamilies"].is_null()));
    let (both, listens, after) = build(json!({"ipFamilyPolicy": "PreferDualStack", "ipFamilies": ["IPv6", "IPv4"]}));
    for spec in &both {
        assert_eq!((&spec["ipFamilyPolicy"], &spec["ipFamilies"]), (&json!("PreferDualStack"), &json!(["IPv6", "IPv4"])));
    }
    assert!(listens && after != before, "members that listen at one family are made anew");
    let (near, _, hash) = build(json!({"trafficDistribution": "PreferClose", "ipFamilyPolicy": "SingleStack"}));
    assert_eq!((&near[1]["trafficDistribution"], &near[0]["trafficDistribution"]), (&json!("PreferClose"), &Value::Null));
    assert_eq!(hash, before);
}

/// While another store is imported the Service for clients selects nobody, and the members' own goes on.
#[test]
fn clients_wait_for_an_import() {
    let mut cluster = validate(&sample(), Some("q:1")).unwrap();
    let open = [services::peer(&cluster), services::client(&cluster)];
    cluster.awaits_import = true;
    assert_eq!(services::peer(&cluster), open[0]);
    let closed = services::client(&cluster)["spec"]["selector"].clone();
    assert!(closed != open[1]["spec"]["selector"] && closed["quorate.io/handed-over"] == "true");
    let pod = pod::template(&cluster);
    assert!(pod["metadata"]["labels"]["quorate.io/handed-over"].is_null());
}

#[test]
fn disabled_budget_is_deleted_instead_of_applied() {
    let budget = Some(Budget { min_available: 2, protects_unready_pods: false });
    for (spec, is_enabled) in [(json!({}), true), (json!({"enabled": true}), true), (json!({"enabled": false}), false)] {
        let cluster = with_spec(json!({"disruptionBudget": spec}));
        let objects = surroundings(&cluster, &ticket(&cluster, false, 0..3), budget);
        assert_eq!(objects.iter().any(|object| object["kind"] == "PodDisruptionBudget"), is_enabled);
        assert_eq!(unwanted(&cluster, budget).iter().any(|(_, kind, _)| *kind == "PodDisruptionBudget"), !is_enabled);
    }
}

/// cert-manager is asked for the same names as the operator signs by itself, hosts and addresses apart; other modes ask it for nothing.
#[test]
fn certificates_of_cert_manager() {
    let mut cluster = sample();
    assert!(certificates(&validate(&cluster, Some("q:1")).unwrap()).is_empty());
    cluster.spec.tls = serde_json::from_value(
        json!({"mode": "CertManager", "issuerRef": {"name": "ca"}, "extraSANs": ["kv.example.com", "10.0.0.1"]}),
    )
    .unwrap();
    let built = certificates(&validate(&cluster, Some("q:1")).unwrap());
    let names: Vec<_> = built.iter().map(|object| object["spec"]["secretName"].as_str().unwrap()).collect();
    assert_eq!(names, ["kv-server-tls-issued", "kv-peer-tls-issued", "kv-client-tls-issued", "kv-operator-tls-issued"]);
    let server = &built[0]["spec"];
    assert!(server["dnsNames"].as_array().unwrap().contains(&json!("kv.example.com")));
    assert!(server["dnsNames"].as_array().unwrap().contains(&json!("*.kv-peer.ns.svc")));
    assert!(server["ipAddresses"].as_array().unwrap().contains(&json!("10.0.0.1")));
    assert_eq!((&server["issuerRef"]["kind"], &server["duration"]), (&json!("Issuer"), &json!("2160h0m0s")));
    assert_eq!(built[2]["spec"]["usages"], json!(["client auth"]));
}

pub(crate) fn with_spec(spec: Value) -> ValidatedCluster {
    let mut cluster = sample();
    cluster.spec = serde_json::from_value(spec).unwrap();
    validate(&cluster, Some("q:1")).unwrap()
}

#[test]
fn sidecar_joins_the_server_and_agent_settings_restart_no_member() {
    let with_agent = |env: &str| {
        let agent = json!({"name": "agent", "env": [{"name": env}], "volumeMounts": [{"name": "token", "mountPath": "/token"}]});
        with_spec(json!({"podTemplate": {"spec": {"containers": [agent, {"name": "proxy"}], "volumes": [{"name": "token"}]}}}))
    };
    let pod = member_template(&with_agent("A"))["spec"].take();
    let names = |list: &Value| list.as_array().unwrap().iter().map(|item| item["name"].clone()).collect::<Vec<_>>();
    assert_eq!(names(&pod["containers"]), ["quorate", "proxy"]);
    assert!(!names(&pod["volumes"]).contains(&json!("token")));
    assert_eq!(hashes(&with_agent("A")), hashes(&with_agent("B")));
    assert_eq!(names(&pod_template::for_agents(&with_agent("A"))["spec"]["containers"]), ["agent"]);
}

#[test]
fn every_certificate_of_a_shared_issuer_names_its_cluster() {
    let cluster = with_spec(json!({"tls": {"mode": "CertManager", "issuerRef": {"name": "ca", "kind": "ClusterIssuer"}}}));
    for certificate in certificates(&cluster) {
        let name = certificate["spec"]["dnsNames"][0].as_str().unwrap();
        assert!(["*.kv-peer.ns.svc", "client.kv-peer.ns.svc"].contains(&name), "{name}");
    }
    let server = member_template(&cluster)["spec"]["containers"][0].take();
    assert_eq!(server["env"][1], json!({"name": "QUORATE_CERT_SCOPE", "value": "kv-peer.ns.svc"}));
    assert!(server["args"].as_array().unwrap().contains(&json!("--peer-cert-allowed-hostname=kv-0.kv-peer.ns.svc")));
}

#[test]
fn only_the_first_prefix_quota_and_leader_zone_restart_members() {
    let with = |quotas: Value, zone: Value| {
        let spec = serde_json::from_value(json!({"prefixQuotas": quotas, "preferredLeaderZone": zone})).unwrap();
        validate(&QuorateCluster { spec, ..sample() }, Some("quorate:0.2.0")).unwrap()
    };
    let mut first = with(json!([{"prefix": "/a\"\n/", "limit": "1Ki"}]), json!("a"));
    assert_ne!(hashes(&first), hashes(&with(json!([]), json!("a"))));
    assert_ne!(hashes(&first), hashes(&with(json!(first.spec.prefix_quotas), Value::Null)));
    assert_eq!(hashes(&first), hashes(&with(json!([{"prefix": "/b/", "limit": 5}]), json!("b"))));
    first.preferred_leaders = vec![first.pod(1)];
    let data = bootstrap_config::config_map(&first, &ticket(&first, false, 0..3))["data"].take();
    assert_eq!(
        (&data["prefix-quotas"], &data[format!("leader-priority.{}", first.pod(1))]),
        (&json!("\"/a\\\"\\n/\" 1024\n"), &json!("1"))
    );
}
