//! What all reconciles share.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use kube::Client;
use kube::runtime::events::Recorder;

use crate::debounce::ErrorDebounce;
use crate::error::Error;
use crate::fleet::Fleet;
use crate::idle::IdleObjects;
use crate::idle::cluster::IdleCluster;
use crate::idle::schedule::ScheduleInputs;
use crate::kubernetes::apply;
use crate::metrics::Metrics;
use crate::observe::nodes::NodeCache;
use crate::pki::secrets;

/// What all reconciles share.
pub struct ReconcileContext {
    /// Kubernetes.
    pub client: Client,
    /// The image of clusters that name none.
    pub default_image: Option<String>,
    /// What members listen at.
    pub listen: &'static str,
    /// Labels of single nodes that people have named, by which drivers say whose disk a volume is on.
    pub volume_node_labels: Vec<String>,
    /// The namespace of the operator's pods.
    pub operator_namespace: String,
    /// Events.
    pub recorder: Recorder,
    /// Figures.
    pub metrics: Arc<Metrics>,
    /// What was applied lately.
    pub applied: apply::Applied,
    /// Which Secrets were made sure of lately.
    pub secrets: secrets::SecretCache,
    /// Why the last step failed, by the cluster's UID, for the status.
    pub failures: Mutex<HashMap<String, String>>,
    /// Why the last change to the store's contents failed, by the cluster's UID.
    pub data_failures: Mutex<HashMap<String, Error>>,
    /// Since when calls have failed.
    pub failing: ErrorDebounce,
    /// Since when calls have failed that do not end a reconcile.
    pub partly_failing: ErrorDebounce,
    /// Since when the dry run of a changed spec has failed.
    pub admission_failing: ErrorDebounce,
    /// Clusters that need no full reconcile.
    pub(crate) idle_clusters: IdleObjects<IdleCluster>,
    /// Schedules that need no full reconcile.
    pub(crate) idle_schedules: IdleObjects<tokio::sync::Mutex<ScheduleInputs>>,
    /// The rollouts of all clusters.
    pub fleet: Fleet,
    /// The schedulable nodes.
    pub(crate) nodes: NodeCache,
}

impl ReconcileContext {
    /// A context with nothing applied yet.
    pub fn new(client: Client, default_image: Option<String>, recorder: Recorder, metrics: Arc<Metrics>) -> Self {
        Self {
            client,
            default_image,
            listen: crate::address::every_address_here(),
            volume_node_labels: Vec::new(),
            operator_namespace: "default".into(),
            recorder,
            metrics,
            applied: apply::Applied::default(),
            secrets: secrets::SecretCache::default(),
            failures: Mutex::default(),
            data_failures: Mutex::default(),
            failing: ErrorDebounce::default(),
            partly_failing: ErrorDebounce::default(),
            admission_failing: ErrorDebounce::default(),
            idle_clusters: IdleObjects::default(),
            idle_schedules: IdleObjects::default(),
            fleet: Fleet::default(),
            nodes: NodeCache::default(),
        }
    }
}
