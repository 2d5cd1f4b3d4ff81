//! What cert-manager is asked for in mode CertManager: a Certificate for each leaf, each into a Secret from which the operator hands it
//! over to those that mode SelfSigned would fill.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::{inherited, labels, metadata};
use crate::crd::cluster::TlsMode;
use crate::spec::ValidatedCluster;

/// The Secret that cert-manager fills for a leaf.
pub fn issued_name(cluster: &ValidatedCluster, ending: &str) -> String {
    cluster.named(&format!("{ending}-issued"))
}

/// The Certificates. Empty in other modes.
pub fn certificates(cluster: &ValidatedCluster) -> Vec<Value> {
    let tls = &cluster.spec.tls;
    let Some(issuer) = &tls.issuer_ref else { return Vec::new() };
    let hours = i64::from(tls.certificate_days) * 24;
    let mut secret_template = json!({"labels": labels(cluster)});
    let mut entries = cluster.spec.inherited_metadata.clone();
    // cert-manager rejects its own annotations in a secretTemplate.
    entries.annotations.retain(|key, _| !key.starts_with("cert-manager.io/"));
    inherited::add(&entries, &mut secret_template);
    let leaf = |leaf: Leaf| {
        let name = cluster.named(leaf.ending);
        let (addresses, hosts): (Vec<_>, Vec<_>) = leaf.names.iter().partition(|name| name.parse::<IpAddr>().is_ok());
        let usages: &[&str] = if leaf.server { &["server auth", "client auth"] } else { &["client auth"] };
        let mut spec = json!({
            "secretName": issued_name(cluster, leaf.ending),
            "secretTemplate": secret_template,
            "commonName": leaf.common_name,
            "duration": format!("{hours}h0m0s"),
            "renewBefore": format!("{}h0m0s", (hours / 3).max(1)),
            "usages": usages,
            "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
            "issuerRef": {"name": issuer.name, "kind": issuer.kind, "group": issuer.group},
        });
        if !hosts.is_empty() {
            spec["dnsNames"] = json!(hosts);
        }
        if !addresses.is_empty() {
            spec["ipAddresses"] = json!(addresses);
        }
        json!({"apiVersion": "cert-manager.io/v1", "kind": "Certificate", "metadata": metadata(cluster, &name), "spec": spec})
    };
    leaves(cluster).into_iter().map(leaf).collect()
}

/// One leaf's purpose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The Secret's ending.
    pub ending: &'static str,
    /// Whom it names.
    pub common_name: String,
    /// The host names and addresses that it is valid for.
    pub names: Vec<String>,
    /// It is shown to those who connect, too.
    pub server: bool,
}

/// The leaves of a cluster.
pub fn leaves(cluster: &ValidatedCluster) -> Vec<Leaf> {
    let (name, namespace) = (&cluster.name, &cluster.namespace);
    let members = [format!("*.{name}-peer.{namespace}.svc"), format!("*.{name}-peer.{namespace}.svc.cluster.local")];
    let mut server: Vec<String> = members.to_vec();
    let service = format!("{name}-client");
    server.push(service.clone());
    server.extend(["", ".svc", ".svc.cluster.local"].map(|end| format!("{service}.{namespace}{end}")));
    server.extend(["localhost".to_string(), "127.0.0.1".to_string()]);
    server.extend(cluster.spec.tls.extra_sans.iter().cloned());
    let external = cluster.spec.service.members.iter().flat_map(|members| members.hosts());
    server.extend(external.filter(|host| !cluster.spec.tls.extra_sans.contains(host)));
    let mut peer = members.to_vec();
    peer.extend(["localhost".to_string(), "127.0.0.1".to_string()]);
    // A shared issuer also signs for other clusters. Members tell their certificates apart by this name (--cert-scope).
    let scope: Vec<_> = (cluster.spec.tls.mode == TlsMode::CertManager).then(|| cluster.host("client")).into_iter().collect();
    let leaf = |ending, common_name: String, names, server| Leaf { ending, common_name, names, server };
    vec![
        leaf("server-tls", service, server, true),
        leaf("peer-tls", format!("{name}-peer"), peer, true),
        leaf("client-tls", "client".into(), scope.clone(), false),
        leaf("operator-tls", "root".into(), scope, false),
    ]
}
