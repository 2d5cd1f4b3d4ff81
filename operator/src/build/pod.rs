//! The pods' template: the server's flags, probes, volumes, and where pods may run.
//!
//! What changes here reaches pods when they are made anew; a new operator restarts nobody for it. What cannot wait for that raises
//! the generation in the room of the StatefulSet.

use serde_json::{Map, Value, json};

use super::bootstrap_config::{LEADER_PRIORITY, PREFIX_QUOTAS};
use super::pod_template::{self, SERVER};
use super::{CRL, REVOKED, inherited, labels, merge, merge_template, scheduling};
use crate::crd::cluster::{AutoCompaction, CompactionMode, LogLevel, TlsMode};
use crate::spec::ValidatedCluster;

const DATA: &str = "/var/lib/quorate";
const TLS: &str = "/etc/quorate/tls";
/// The volumes that a node's autoscaler may throw away with a pod.
pub const EVICTABLE: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
/// The container that `kubectl exec` and `kubectl logs` use, even if a webhook injects another before it.
pub const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// Long enough to hand leadership over and to finish what clients wait for, seconds.
const GRACE: i64 = 30;

/// The template, without the hash of itself.
pub fn template(cluster: &ValidatedCluster) -> Value {
    let spec = &cluster.spec;
    let mut pod = json!({
        "serviceAccountName": spec.pod.service_account_name.as_deref().unwrap_or(&cluster.name),
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": spec.pod.termination_grace_period_seconds.unwrap_or(GRACE),
        "securityContext": pod_template::security_context(cluster),
        "containers": [container(cluster)],
        "volumes": volumes(cluster),
    });
    scheduling::set_fields(cluster, &mut pod);
    if !spec.image.pull_secrets.is_empty() {
        pod["imagePullSecrets"] = json!(spec.image.pull_secrets);
    }
    // What lies in /tmp keeps no node from being scaled down.
    let mut template = json!({"metadata": {"annotations": {EVICTABLE: "tmp", DEFAULT_CONTAINER: SERVER}}, "spec": pod});
    merge_template(&mut template, &pod_template::for_members(cluster));
    scheduling::restore_lists(cluster, &mut template["spec"]);
    let metadata = json!({"labels": spec.pod.labels, "annotations": spec.pod.annotations});
    merge_template(&mut template, &json!({"metadata": metadata, "spec": spec.pod.overrides}));
    merge(&mut template["metadata"]["labels"], &labels(cluster).into());
    inherited::add_and_record(&spec.inherited_metadata, &mut template["metadata"]);
    scheduling::add_anti_affinity(cluster, &mut template);
    template
}

/// Returns false if an override removed the server's container.
pub fn has_server(cluster: &ValidatedCluster) -> bool {
    template(cluster)["spec"]["containers"][0]["name"] == SERVER
}

fn container(cluster: &ValidatedCluster) -> Value {
    let spec = &cluster.spec;
    let resources = spec.resources.for_container().unwrap_or_else(|| json!({"requests": {"cpu": "100m", "memory": "256Mi"}}));
    let mut env = vec![json!({"name": "POD_NAME", "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.name"}}})];
    if spec.tls.mode == TlsMode::CertManager {
        env.push(json!({"name": "QUORATE_CERT_SCOPE", "value": cluster.domain()}));
    }
    if spec.service.members.is_some() {
        let index = json!({"apiVersion": "v1", "fieldPath": "metadata.labels['apps.kubernetes.io/pod-index']"});
        env.push(json!({"name": "POD_INDEX", "valueFrom": {"fieldRef": index}}));
    }
    env.extend(reloaded_files(cluster));
    let mut mounts = vec![
        json!({"name": "data", "mountPath": DATA}),
        json!({"name": "boot", "mountPath": "/etc/quorate/boot", "readOnly": true}),
        json!({"name": "tmp", "mountPath": "/tmp"}),
    ];
    if cluster.tls() {
        mounts.push(json!({"name": "server-tls", "mountPath": format!("{TLS}/server"), "readOnly": true}));
        mounts.push(json!({"name": "peer-tls", "mountPath": format!("{TLS}/peer"), "readOnly": true}));
    }
    if spec.tls.mode == TlsMode::SelfSigned {
        mounts.push(json!({"name": "revoked-tls", "mountPath": format!("{TLS}/revoked"), "readOnly": true}));
    }
    let mut container = json!({
        "name": SERVER,
        "image": cluster.image,
        "command": ["/usr/bin/quorate"],
        "args": arguments(cluster),
        "env": env,
        "ports": [
            {"name": "client", "containerPort": 2379, "protocol": "TCP"},
            {"name": "peer", "containerPort": 2380, "protocol": "TCP"},
            {"name": "metrics", "containerPort": 2381, "protocol": "TCP"},
        ],
        "resources": resources,
        "volumeMounts": mounts,
        "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    // Reading a long log takes its time: an hour until a start counts as failed. /livez knows nothing of the other members, so a cut
    // network restarts nobody; a process must be stuck for two minutes.
    container["startupProbe"] = probe("/livez", 2, 1800);
    container["livenessProbe"] = probe("/livez", 15, 8);
    container["readinessProbe"] = probe("/readyz", 5, 2);
    // /readyz makes a linearizable read, which takes several round trips between the members.
    container["readinessProbe"]["timeoutSeconds"] = json!((spec.config.election_timeout.unwrap_or(0) / 1000).max(5));
    if let Some(policy) = spec.image.pull_policy {
        container["imagePullPolicy"] = json!(policy);
    }
    container
}

/// Returns the variables that name the files of the ConfigMap which the server reloads.
pub(super) fn reloaded_files(cluster: &ValidatedCluster) -> Vec<Value> {
    let spec = &cluster.spec;
    let files = [
        (!spec.prefix_quotas.is_empty(), "QUORATE_PREFIX_QUOTA_FILE", PREFIX_QUOTAS.to_string()),
        (spec.preferred_leader_zone.is_some(), "QUORATE_LEADER_PRIORITY_FILE", format!("{LEADER_PRIORITY}$(POD_NAME)")),
    ];
    let used = files.into_iter().filter(|(is_used, ..)| *is_used);
    used.map(|(_, name, file)| json!({"name": name, "value": format!("/etc/quorate/boot/{file}")})).collect()
}

fn probe(path: &str, period: u32, failures: u32) -> Value {
    json!({
        "httpGet": {"path": path, "port": "metrics", "scheme": "HTTP"},
        "periodSeconds": period, "timeoutSeconds": 5, "failureThreshold": failures, "successThreshold": 1,
    })
}

/// The server's command line.
fn arguments(cluster: &ValidatedCluster) -> Vec<String> {
    let scheme = cluster.scheme();
    let (host, listen) = (cluster.host("$(POD_NAME)"), cluster.listens_at());
    let external =
        cluster.spec.service.members.as_ref().map(|members| format!(",{scheme}://{}", members.authority("$(POD_INDEX)")));
    let mut args = vec![
        "--name=$(POD_NAME)".to_string(),
        format!("--data-dir={DATA}/data"),
        "--bootstrap-config=/etc/quorate/boot/ticket.json".to_string(),
        format!("--listen-client-urls={scheme}://{listen}:2379"),
        format!("--advertise-client-urls={scheme}://{host}:2379{}", external.unwrap_or_default()),
        format!("--listen-peer-urls={scheme}://{listen}:2380"),
        format!("--initial-advertise-peer-urls={scheme}://{host}:2380"),
        format!("--listen-metrics-urls=http://{listen}:2381"),
    ];
    if cluster.tls() {
        for (prefix, folder) in [("", "server"), ("peer-", "peer")] {
            args.push(format!("--{prefix}cert-file={TLS}/{folder}/tls.crt"));
            args.push(format!("--{prefix}key-file={TLS}/{folder}/tls.key"));
            args.push(format!("--{prefix}trusted-ca-file={TLS}/{folder}/ca.crt"));
            args.push(format!("--{prefix}client-cert-auth=true"));
        }
        // Clients have certificates of the same CA, but none for a member's host name.
        args.push(format!("--peer-cert-allowed-hostname={}", cluster.host(&cluster.pod(0))));
    }
    if cluster.spec.tls.mode == TlsMode::SelfSigned {
        args.push(format!("--client-crl-file={TLS}/revoked/{CRL}"));
    }
    let config = &cluster.spec.config;
    let numbers = [
        ("quota-backend-bytes", config.quota_backend_bytes.or(cluster.default_quota_bytes)),
        ("max-request-bytes", config.max_request_bytes),
        ("heartbeat-interval", config.heartbeat_interval.map(i64::from)),
        ("election-timeout", config.election_timeout.map(i64::from)),
    ];
    args.extend(numbers.iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", (*value)?))));
    if let Some(AutoCompaction { mode, retention }) = &config.auto_compaction {
        let mode = match mode {
            CompactionMode::Periodic => "periodic",
            CompactionMode::Revision => "revision",
        };
        args.push(format!("--auto-compaction-mode={mode}"));
        // A server of 0.4.0 reads no days.
        let seconds = quorate_cli::scalar::parse_seconds(retention).filter(|_| retention.contains('d'));
        args.push(format!("--auto-compaction-retention={}", seconds.map_or(retention.clone(), |seconds| format!("{seconds}s"))));
    }
    if let Some(level) = config.log_level {
        let level = match level {
            LogLevel::Debug => "debug",
            LogLevel::Info => "info",
            LogLevel::Warn => "warn",
            LogLevel::Error => "error",
        };
        args.push(format!("--log-level={level}"));
    }
    args.extend(config.extra_args.iter().cloned());
    args
}

fn volumes(cluster: &ValidatedCluster) -> Vec<Value> {
    let mut volumes = vec![
        json!({"name": "boot", "configMap": {"name": cluster.named("boot"), "defaultMode": 0o444}}),
        json!({"name": "tmp", "emptyDir": {}}),
    ];
    if cluster.tls() {
        let (server, peer, _) = cluster.secrets();
        volumes.push(json!({"name": "server-tls", "secret": {"secretName": server, "defaultMode": 0o440}}));
        volumes.push(json!({"name": "peer-tls", "secret": {"secretName": peer, "defaultMode": 0o440}}));
    }
    if cluster.spec.tls.mode == TlsMode::SelfSigned {
        volumes.push(json!({"name": "revoked-tls", "secret": {"secretName": cluster.named(REVOKED), "defaultMode": 0o440}}));
    }
    volumes
}

/// Fields of a pod that say on which nodes it may run.
const WHEREABOUTS: [&str; 8] = [
    "nodeSelector",
    "tolerations",
    "affinity",
    "topologySpreadConstraints",
    "priorityClassName",
    "nodeName",
    "runtimeClassName",
    "schedulerName",
];

/// What says on which nodes a member may run, for pods that work for it.
pub fn whereabouts(cluster: &ValidatedCluster) -> Map<String, Value> {
    let whole = template(cluster);
    WHEREABOUTS.iter().filter_map(|field| Some(((*field).to_string(), whole["spec"].get(field)?.clone()))).collect()
}

/// What a member asks for, for a pod that stands in for it.
pub fn resources(cluster: &ValidatedCluster) -> Value {
    template(cluster)["spec"]["containers"][0]["resources"].clone()
}
