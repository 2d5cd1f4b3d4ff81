//! Schemas and rules that several fields share.

use schemars::{Schema, SchemaGenerator, json_schema};

/// An object of someone else's schema; the API server of the cluster checks it when it becomes part of a pod.
pub(super) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// A list of such objects.
pub(super) fn any_objects(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "array", "items": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}})
}

/// Amounts by resource name, each a number or a string with a unit.
pub(super) fn amounts(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "additionalProperties": {"x-kubernetes-int-or-string": true, "pattern": QUANTITY, "maxLength": 32}})
}

/// A positive number of bytes, or a quantity such as 8Gi.
pub(super) fn byte_count(_: &mut SchemaGenerator) -> Schema {
    let pattern = "^[1-9][0-9]{0,17}$|^[1-9][0-9]{0,5}([.][0-9]{1,3})?([kMGT]|[KMGT]i)$";
    json_schema!({"x-kubernetes-int-or-string": true, "minimum": 1, "pattern": pattern, "maxLength": 32, "nullable": true})
}

/// A Kubernetes quantity that is not negative.
pub(super) const QUANTITY: &str = "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$";

/// Returns the rule that the request of a resource does not exceed its limit.
pub(super) fn request_within_limit(resource: &str) -> kube::core::Rule {
    let amount = |kind: &str| {
        format!(
            "(type(self.{kind}['{resource}']) == string ? quantity(self.{kind}['{resource}']) : quantity('0').add(int(self.{kind}['{resource}'])))"
        )
    };
    let is_set = |kind: &str| format!("has(self.{kind}) && has(self.{kind}.{resource})");
    let rule =
        format!("!({} && {}) || {}.compareTo({}) <= 0", is_set("requests"), is_set("limits"), amount("requests"), amount("limits"));
    kube::core::Rule::new(rule).message(format!("the request of {resource} exceeds its limit").as_str())
}

/// An image tag, optionally with a digest.
pub(super) const TAG: &str = "^([A-Za-z0-9_][-A-Za-z0-9_.]{0,127}(@sha256:[0-9a-f]{64})?)?$";

/// A DNS name with an optional wildcard, or an IP address.
pub(super) const SAN: &str = "^([*][.])?[A-Za-z0-9_][-A-Za-z0-9_.]*$|^[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*$";

/// Returns the rule that `condition` holds whenever `field` of `spec.config` is set or changed. Kubernetes' own
/// ratcheting would reject any other change to a stored object that violates it, and before 1.33 its status too.
fn when_config_changes(field: &str, condition: &str, message: &str) -> kube::core::Rule {
    let (new, old) = (format!("self.spec.config.{field}"), format!("oldSelf.value().spec.config.{field}"));
    let rule = format!("!has({new}) || (oldSelf.hasValue() && has({old}) && {new} == {old}) || {condition}");
    kube::core::Rule::new(rule).optional_old_self(true).field_path(format!(".spec.config.{field}")).message(message)
}

/// Returns the rule that a cluster's quota is no larger than its volumes.
pub(super) fn quota_within_volume() -> kube::core::Rule {
    let condition = "!isQuantity(self.spec.storage.size) || quantity(self.spec.storage.size).compareTo(\
        type(self.spec.config.quotaBackendBytes) == string ? quantity(self.spec.config.quotaBackendBytes) : \
        quantity('0').add(int(self.spec.config.quotaBackendBytes))) >= 0";
    let message = "the quota exceeds spec.storage.size, so the disk would fill up first: use at most a quarter of it";
    when_config_changes("quotaBackendBytes", condition, message)
}

/// Returns the rule that no argument replaces the operator's revocation list.
pub(super) fn keeps_revocations() -> kube::core::Rule {
    let condition = "self.spec.tls.mode != 'SelfSigned' || \
        self.spec.config.extraArgs.all(arg, !arg.matches('^--?client-crl-file(=|$)'))";
    let message = "--client-crl-file would disable the operator's revocations: remove it, or use tls.mode Secret";
    when_config_changes("extraArgs", condition, message)
}

/// Flags that the operator sets by itself; an extra argument with one of these names would break what it promises.
pub(super) const OWN_FLAGS: &str = "self.all(arg, !arg.matches('^--?(name|data-dir|bootstrap-config|config-file|listen-[a-z-]+|\
initial-[a-z-]+|advertise-[a-z-]+|force-new-cluster|cert-file|key-file|trusted-ca-file|client-cert-auth|peer-[a-z-]+|auto-tls|\
quota-backend-bytes|auto-compaction-[a-z]+|max-request-bytes|heartbeat-interval|election-timeout|log-level)(=|$)'))";
