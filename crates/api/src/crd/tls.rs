//! Where a cluster's certificates come from, as users write it.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::reference::NameReference;

/// Certificates of members, clients and the operator.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.mode == oldSelf.mode || (self.mode != 'Disabled' && oldSelf.mode != 'Disabled')")
        .message("TLS cannot be enabled or disabled on a running cluster: create a new cluster from a backup of this one (spec.bootstrap.restore)"),
    validation = Rule::new("(self.mode == 'Secret') == has(self.secretRefs)")
        .message("secretRefs is required for mode Secret, and allowed for no other"),
    validation = Rule::new("!has(self.caBundleRef) || has(self.issuerRef)").message("caBundleRef is for mode CertManager only"),
    validation = Rule::new("(self.mode == 'CertManager') == has(self.issuerRef)")
        .message("issuerRef is required for mode CertManager, and allowed for no other"),
    validation = Rule::new("(self.mode == 'CertManager') == (oldSelf.mode == 'CertManager')")
        .message("a cluster cannot be switched to or from mode CertManager: create a new cluster from a backup of this one (spec.bootstrap.restore)")
)]
pub struct TlsSpec {
    /// `SelfSigned`: the operator runs a CA for this cluster and renews all certificates. `Secret`:
    /// you provide them. `CertManager`: cert-manager issues and renews them. `Disabled`: no TLS.
    /// Default: SelfSigned.
    #[serde(default)]
    pub mode: TlsMode,
    /// Your certificates, as Secrets with the keys tls.crt, tls.key and ca.crt. Required for mode
    /// Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_refs: Option<TlsSecrets>,
    /// The cert-manager issuer. Required for mode CertManager. It must provide ca.crt, as a CA
    /// issuer does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerReference>,
    /// For mode CertManager: a ConfigMap with additional CAs that members, clients and the operator
    /// trust, such as a trust-manager bundle. Adding an issuer's next CA in advance gives clients
    /// more time to load it. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_bundle_ref: Option<BundleReference>,
    /// Additional names and addresses (SANs) of the server certificate. For modes SelfSigned and
    /// CertManager. Default: none.
    #[serde(default, rename = "extraSANs", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 253), regex(pattern = super::rules::SAN)))]
    pub extra_sans: Vec<String>,
    /// Lifetime of certificates in days, for modes SelfSigned and CertManager. They are renewed
    /// after two thirds of it. Mode SelfSigned limits it to one third of `authorityDays`.
    /// Default: 90.
    #[serde(default = "leaf_days")]
    #[schemars(range(min = 1, max = 3650))]
    pub certificate_days: i32,
    /// Lifetime of the CA in days, for mode SelfSigned. The operator announces the next CA after
    /// two thirds of it. Default: 3650.
    #[serde(default = "authority_days")]
    #[schemars(range(min = 2, max = 36500))]
    pub authority_days: i32,
}

impl Default for TlsSpec {
    fn default() -> Self {
        let (certificate_days, authority_days) = (leaf_days(), authority_days());
        Self {
            mode: TlsMode::SelfSigned,
            secret_refs: None,
            issuer_ref: None,
            ca_bundle_ref: None,
            extra_sans: Vec::new(),
            certificate_days,
            authority_days,
        }
    }
}

fn leaf_days() -> i32 {
    90
}

fn authority_days() -> i32 {
    3650
}

/// Where certificates come from.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum TlsMode {
    #[default]
    SelfSigned,
    Secret,
    CertManager,
    Disabled,
}

/// A ConfigMap with certificates.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BundleReference {
    /// Name of the ConfigMap.
    pub name: String,
    /// Key of the entry with the PEM certificates. Default: ca.crt.
    #[serde(default = "ca_crt")]
    pub key: String,
}

fn ca_crt() -> String {
    "ca.crt".to_string()
}

/// An issuer of cert-manager's.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct IssuerReference {
    /// Name of the issuer.
    pub name: String,
    /// Kind of the issuer: Issuer (in the same namespace), ClusterIssuer, or an external issuer's
    /// kind. Default: Issuer.
    #[serde(default = "issuer")]
    pub kind: String,
    /// API group of the issuer. Default: cert-manager.io.
    #[serde(default = "cert_manager")]
    pub group: String,
}

fn issuer() -> String {
    "Issuer".to_string()
}

fn cert_manager() -> String {
    "cert-manager.io".to_string()
}

/// Secrets of type kubernetes.io/tls with the keys tls.crt, tls.key and ca.crt.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TlsSecrets {
    /// Server certificate for clients: valid for `*.NAME-peer.NAMESPACE.svc` and NAME-client.NAMESPACE.svc, for server and client use.
    pub server: NameReference,
    /// Certificate between members: valid for `*.NAME-peer.NAMESPACE.svc`, for server and client use.
    pub peer: NameReference,
    /// Client certificate of the operator.
    pub client: NameReference,
}
