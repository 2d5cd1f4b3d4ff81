//! Locates backups in the stores of a namespace.

use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::crd::backup::QuorateBackupStoreSpec;
use crate::crd::cluster::{QuorateClusterSpec, TlsMode};
use crate::crd::{QuorateBackupSchedule, QuorateBackupStore};
use crate::kubernetes;

/// The store's annotation that holds a [`Request`] of the plugin.
pub const REQUEST: &str = "quorate.io/list";

/// The volume of a `restore-object` Job with the Secret that its caller must be able to read.
pub const KEY_VOLUME: &str = "client";

/// The work of a Job that reads a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request<'a> {
    /// Print the catalog of this directory.
    Catalog(&'a str),
    /// Serve objects from the backups of this cluster.
    Objects(&'a str),
    /// Serve objects from the backups of any cluster that has had this name.
    EarlierObjects(&'a str),
}

impl<'a> Request<'a> {
    /// Returns the annotation's value. A new `token` starts a new Job.
    pub fn encode(self, token: i64) -> String {
        match self {
            Self::Catalog(directory) => format!("{token}:{directory}"),
            Self::Objects(cluster) => format!("objects/{token}:{cluster}"),
            Self::EarlierObjects(name) => format!("earlier/{token}:{name}"),
        }
    }

    /// Reads the annotation's value.
    pub fn decode(text: &'a str) -> Self {
        let (token, subject) = text.split_once(':').unwrap_or_default();
        match token.split_once('/') {
            Some(("objects", _)) => Self::Objects(subject),
            Some(("earlier", _)) => Self::EarlierObjects(subject),
            _ => Self::Catalog(subject),
        }
    }
}

/// Returns the Secret whose certificate may read all of the cluster's data. `None` without TLS.
pub fn full_access_secret(cluster: &str, spec: &QuorateClusterSpec, has_auth: bool) -> Option<String> {
    match &spec.tls.secret_refs {
        _ if spec.tls.mode == TlsMode::Disabled => None,
        Some(secrets) => Some(secrets.client.name.clone()),
        None if has_auth => Some(format!("{cluster}-operator-tls")),
        None => Some(format!("{cluster}-client-tls")),
    }
}

/// Returns a cluster's directory in a store, with a slash at the end. It holds the UID, so that clusters of one name never meet.
pub fn cluster_directory(store: &QuorateBackupStoreSpec, namespace: &str, name: &str, uid: &str) -> String {
    object_name(store, &format!("{namespace}/{name}/{uid}/"))
}

/// The object's name in a store: what the store says all names begin with, then this.
pub fn object_name(store: &QuorateBackupStoreSpec, name: &str) -> String {
    let s3 = store.s3.as_ref().and_then(|s3| s3.prefix.as_deref());
    let gcs = store.gcs.as_ref().and_then(|gcs| gcs.prefix.as_deref());
    let azure = store.azure.as_ref().and_then(|azure| azure.prefix.as_deref());
    let volume = store.volume.as_ref().and_then(|volume| volume.prefix.as_deref());
    match s3.or(gcs).or(azure).or(volume).map(|prefix| prefix.trim_matches('/')).filter(|prefix| !prefix.is_empty()) {
        Some(prefix) => format!("{prefix}/{name}"),
        None => name.to_string(),
    }
}

/// Returns the store of the cluster's incremental backups, else of its full backups, else the only store.
/// Stores of volume snapshots do not count. The inner error says why the choice is not unique.
pub async fn default_store(client: &Client, (namespace, cluster): (&str, &str)) -> kube::Result<Result<String, String>> {
    let all = ListParams::default();
    let mut stores: Vec<QuorateBackupStore> = kubernetes::list_readable(Api::namespaced(client.clone(), namespace), &all).await?;
    let schedules: Vec<QuorateBackupSchedule> = kubernetes::list_readable(Api::namespaced(client.clone(), namespace), &all).await?;
    stores.retain(|store| store.spec.volume_snapshot.is_none());
    let rank = |store: &QuorateBackupStore| {
        let specs = schedules.iter().map(|schedule| &schedule.spec);
        specs
            .filter(|spec| spec.cluster_ref.name == cluster && spec.store_ref.name == store.name_any())
            .map(|spec| spec.incremental().is_some())
            .max()
    };
    let best = stores.iter().map(rank).max();
    let names: Vec<_> = stores.iter().filter(|store| Some(rank(store)) == best).map(ResourceExt::name_any).collect();
    Ok(match &names[..] {
        [name] => Ok(name.clone()),
        [] => Err("the namespace has no QuorateBackupStore with a bucket or volume".into()),
        _ => Err(format!("several backup stores qualify ({})", names.join(", "))),
    })
}
