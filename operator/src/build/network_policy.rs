//! The members' NetworkPolicy. Policies add up, so a rule without sources would undo a namespace's default-deny policy.

use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Map, Value, json};

use super::{ROLE_LABEL, metadata, selector};
use crate::spec::ValidatedCluster;

/// Returns the policy, unless the spec disables it.
pub(super) fn network_policy(cluster: &ValidatedCluster) -> Option<Value> {
    let (spec, members) = (&cluster.spec.network_policy, json!({"matchLabels": selector(cluster)}));
    let ports = |port: i32| json!([{"port": port, "protocol": "TCP"}]);
    let rule = |port: i32, peers: &Option<Vec<Map<String, Value>>>| {
        let mut from = match peers {
            Some(peers) => peers.iter().cloned().map(Value::Object).collect(),
            None if cluster.open_ports.contains(&port) => return json!({"ports": ports(port)}),
            None => vec![json!({"podSelector": {}})],
        };
        from.push(json!({"podSelector": {"matchLabels": {"app.kubernetes.io/managed-by": "quorate-operator"}}}));
        from.push(json!({
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": cluster.operator_namespace}},
            "podSelector": {"matchLabels": {ROLE_LABEL: "operator"}},
        }));
        json!({"from": from, "ports": ports(port)})
    };
    spec.enabled.then(|| {
        json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata(cluster, &cluster.name),
            "spec": {
                "podSelector": members,
                "policyTypes": ["Ingress"],
                "ingress": [
                    rule(2379, &spec.client_peers),
                    rule(2381, &spec.metrics_peers),
                    {"from": [{"podSelector": members}], "ports": ports(2380)},
                ],
            },
        })
    })
}

/// Returns the ports on which `policy` admits every source.
pub fn open_ports(policy: NetworkPolicy) -> Vec<i32> {
    let rules = policy.spec.into_iter().flat_map(|spec| spec.ingress).flatten().filter(|rule| rule.from.is_none());
    let ports = rules.flat_map(|rule| rule.ports).flatten();
    ports.filter_map(|port| if let IntOrString::Int(number) = port.port? { Some(number) } else { None }).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::with_spec;
    use super::*;

    fn policy(spec: Value, open_ports: Vec<i32>) -> Value {
        let cluster = with_spec(json!({"networkPolicy": spec}));
        network_policy(&ValidatedCluster { open_ports, operator_namespace: "ops".into(), ..cluster }).unwrap()
    }

    #[test]
    fn peers_of_a_port_replace_the_namespace_but_not_the_operator() {
        let prometheus = json!({"namespaceSelector": {"matchLabels": {"team": "monitoring"}}});
        let rules = policy(json!({"enabled": true, "metricsPeers": [prometheus]}), Vec::new())["spec"]["ingress"].take();
        for (rule, port, first) in [(&rules[0], 2379, json!({"podSelector": {}})), (&rules[1], 2381, prometheus)] {
            let [peer, agents, operator] = &rule["from"].as_array().unwrap()[..] else { panic!("{rule}") };
            assert_eq!((&rule["ports"][0]["port"], peer), (&json!(port), &first));
            assert_eq!(agents["podSelector"]["matchLabels"]["app.kubernetes.io/managed-by"], "quorate-operator");
            assert_eq!(operator["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"], "ops");
        }
    }

    #[test]
    fn port_that_an_existing_policy_opens_stays_open_until_it_has_peers() {
        let open = |spec, before| open_ports(serde_json::from_value(policy(spec, before)).unwrap());
        assert!(open(json!({"enabled": true}), Vec::new()).is_empty());
        assert_eq!(open(json!({"enabled": true}), vec![2379, 2381]), [2379, 2381]);
        assert_eq!(open(json!({"enabled": true, "metricsPeers": []}), vec![2379, 2381]), [2379]);
    }
}
