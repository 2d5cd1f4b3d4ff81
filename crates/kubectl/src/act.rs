//! What people do to clusters: resources are made or changed, and the operator's steps are told until it is done.

use std::time::Duration;

use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use quorate_api::crd::{QuorateBackup, QuorateBackupStore, QuorateCluster, QuorateRestore, QuorateTask};
use quorate_api::names::{ImportPhase, Phase};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Failure, Place, say};

/// The annotation in which plugins up to 0.4.0 recorded the size of a cluster that they scaled to 0.
const AWAKE: &str = "quorate.io/replicas-awake";
/// Another value of it restarts the members.
const RESTARTED: &str = "quorate.io/restarted-at";
/// The field manager. Flux reverts the changes of any manager whose name begins with `kubectl`.
const MANAGER: &str = "quorate-plugin";
/// Between two looks at something that is under way.
const PAUSE: Duration = Duration::from_secs(1);

/// A backup that is taken now.
#[derive(Debug, clap::Args)]
pub struct Backup {
    /// Name of the QuorateCluster
    name: String,
    /// The QuorateBackupStore to write the backup to
    #[arg(long, value_name = "NAME")]
    store: String,
    /// Verify the backup by restoring it into a temporary server
    #[arg(long)]
    verify: bool,
}

/// A backup in place of what a cluster holds.
#[derive(Debug, clap::Args)]
pub struct Restore {
    /// Name of the QuorateCluster
    name: String,
    /// The QuorateBackup to restore
    #[arg(long, value_name = "NAME", required_unless_present_any = ["store", "time"], conflicts_with_all = ["store", "location"])]
    backup: Option<String>,
    /// The QuorateBackupStore to read; default with --time: that of the cluster's schedule. Alone, it selects the newest state
    #[arg(long, value_name = "NAME")]
    store: Option<String>,
    /// A backup object in the store, or a directory that ends in a slash to restore its newest state
    #[arg(long, value_name = "NAME", requires = "store")]
    location: Option<String>,
    /// Restore the state at this time, such as 2026-12-01T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = quorate_cli::point_in_time::parse, conflicts_with = "revision")]
    time: Option<k8s_openapi::jiff::Timestamp>,
    /// Restore the state at this revision
    #[arg(long, value_name = "N")]
    revision: Option<i64>,
    /// Restore even if the backups lack a part of the requested state
    #[arg(long)]
    accept_data_loss: bool,
    /// Replace the cluster's data without a confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

impl Place {
    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Makes a resource and tells its steps until it has ended, and until its proof has, if there is to be one.
    async fn carry_out<K>(&self, made: Value, proof: bool) -> Result<(), Failure>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope> + DeserializeOwned + Serialize + Clone + std::fmt::Debug,
        K::DynamicType: Default,
    {
        let api: Api<K> = self.api();
        // The typed object would drop the fraction of a second in a restore's time.
        let request = kube::core::Request::new(api.resource_url()).create(&PostParams::default(), serde_json::to_vec(&made)?)?;
        let made: K = self.client.request(request).await?;
        let (kind, name) = (K::kind(&K::DynamicType::default()).to_string(), made.name_any());
        say(format_args!("{kind} {name}"))?;
        let mut told = String::new();
        loop {
            let status = serde_json::to_value(api.get(&name).await?)?["status"].take();
            let phase = status["phase"].as_str().unwrap_or("Pending");
            let step = status["step"].as_str().map(str::to_string).or_else(|| message(&status)).unwrap_or_default();
            let line = format!("{phase}: {step}");
            if line != told && !step.is_empty() {
                say(format_args!("  {line}"))?;
                told = line;
            }
            match Phase::parse(phase) {
                Some(Phase::Succeeded) if !proof || verified(&status) == Some("True") => return Ok(()),
                Some(Phase::Succeeded) if verified(&status) == Some("False") => {
                    return Err(format!("{kind} {name} failed its verification: {step}").into());
                }
                Some(Phase::Failed) => return Err(format!("{kind} {name} failed: {step}").into()),
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
    }

    async fn cluster(&self, name: &str) -> Result<QuorateCluster, Failure> {
        Ok(self.api::<QuorateCluster>().get(name).await?)
    }

    /// Fails if a named object does not exist; the operator would wait for it indefinitely.
    async fn require<K>(&self, name: Option<&str>) -> Result<(), Failure>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()> + DeserializeOwned + Clone + std::fmt::Debug,
    {
        let Some(name) = name else { return Ok(()) };
        match self.api::<K>().get(name).await {
            Err(error) if !quorate_api::kubernetes::is_rbac_denial(&error) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Asks for the cluster's name after saying what it costs, unless that is known.
    fn confirm(&self, name: &str, costs: &str, known: bool) -> Result<(), Failure> {
        if known {
            return Ok(());
        }
        eprint!("{costs}. Type the cluster's name to continue: ");
        let mut typed = String::new();
        std::io::stdin().read_line(&mut typed)?;
        if typed.trim() == name { Ok(()) } else { Err("nothing was changed".into()) }
    }

    async fn patch(&self, name: &str, patch: Value) -> Result<QuorateCluster, Failure> {
        let params = PatchParams { field_manager: Some(MANAGER.into()), ..PatchParams::default() };
        Ok(self.api::<QuorateCluster>().patch(name, &params, &Patch::Merge(patch)).await?)
    }
}

/// What the condition that says most says.
fn message(status: &Value) -> Option<String> {
    let conditions = status["conditions"].as_array()?;
    let find = |kind: &str| conditions.iter().find(|condition| condition["type"] == kind);
    Some(find("Verified").or_else(|| find("Complete"))?["message"].as_str()?.to_string())
}

/// Returns the status of the condition Verified.
fn verified(status: &Value) -> Option<&str> {
    status["conditions"].as_array()?.iter().find(|condition| condition["type"] == "Verified")?["status"].as_str()
}

/// A resource for a cluster, under a name of its own.
fn new(kind: &str, cluster: &str, spec: Value) -> Value {
    // Names of what is made for it are longer still.
    let name = format!("{}-", quorate_api::cut(cluster, 38));
    json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"generateName": name}, "spec": spec})
}

impl Backup {
    pub async fn run(&self, place: &Place) -> Result<(), Failure> {
        place.cluster(&self.name).await?;
        place.require::<QuorateBackupStore>(Some(&self.store)).await?;
        let spec = json!({"clusterRef": {"name": self.name}, "storeRef": {"name": self.store}, "verify": self.verify});
        place.carry_out::<QuorateBackup>(new("QuorateBackup", &self.name, spec), self.verify).await
    }
}

impl Restore {
    fn source(&self) -> Value {
        let mut source = match (&self.backup, &self.location) {
            (Some(backup), _) => json!({"backupRef": {"name": backup}}),
            (None, Some(location)) => json!({"location": location}),
            (None, None) => json!({"clusterName": self.name}),
        };
        if let Some(store) = &self.store {
            source["storeRef"] = json!({"name": store});
        }
        if let Some(time) = &self.time {
            source["time"] = json!(time);
        }
        if let Some(revision) = self.revision {
            source["revision"] = json!(revision);
        }
        if self.accept_data_loss {
            source["acceptDataLoss"] = json!(true);
        }
        source
    }

    pub async fn run(&self, place: &Place) -> Result<(), Failure> {
        let cluster = place.cluster(&self.name).await?;
        place.require::<QuorateBackup>(self.backup.as_deref()).await?;
        place.require::<QuorateBackupStore>(self.store.as_deref()).await?;
        let id = cluster.status.and_then(|status| status.cluster_id);
        let id =
            id.ok_or("the cluster has no data yet: to start from a backup, name it in spec.bootstrap.restore of a new cluster")?;
        place.confirm(&self.name, &format!("This replaces all data of {}/{}", place.namespace, self.name), self.yes)?;
        let spec = json!({"clusterRef": {"name": self.name}, "confirm": id, "source": self.source()});
        place.carry_out::<QuorateRestore>(new("QuorateRestore", &self.name, spec), false).await
    }
}

/// A cluster that follows another store takes that one's place.
#[derive(Debug, clap::Args)]
pub struct Failover {
    /// Name of the QuorateCluster
    name: String,
    /// Accept the loss of writes that were not copied, without a confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

pub async fn cutover(place: &Place, name: &str) -> Result<(), Failure> {
    place.cluster(name).await?;
    let spec = json!({"clusterRef": {"name": name}, "type": "Cutover"});
    place.carry_out::<QuorateTask>(new("QuorateTask", name, spec), false).await
}

impl Failover {
    pub async fn run(&self, place: &Place) -> Result<(), Failure> {
        let status = place.cluster(&self.name).await?.status.unwrap_or_default();
        let follows = status.import.as_ref().filter(|import| import.phase != ImportPhase::HandedOver.as_str());
        let (Some(import), Some(id)) = (follows, status.cluster_id) else {
            return Err(format!("{} has no import in progress: there is nothing to take over", self.name).into());
        };
        let revision = import.revision.map(|revision| format!(" {revision}")).unwrap_or_default();
        place.confirm(
            &self.name,
            &format!("If the source is unreachable, its writes after revision{revision} are lost"),
            self.yes,
        )?;
        let spec = json!({"clusterRef": {"name": self.name}, "type": "Failover", "confirm": id});
        place.carry_out::<QuorateTask>(new("QuorateTask", &self.name, spec), false).await
    }
}

/// The number of a member that is named by its pod or by that number.
fn slot(cluster: &str, member: &str) -> Option<u32> {
    member.strip_prefix(&format!("{cluster}-")).unwrap_or(member).parse().ok()
}

pub async fn promote(place: &Place, name: &str, member: &str) -> Result<(), Failure> {
    let slot = slot(name, member).ok_or_else(|| format!("{member} is not a member of {name}: give one as {name}-1 or 1"))?;
    place.cluster(name).await?;
    let spec = json!({"clusterRef": {"name": name}, "type": "MoveLeader", "moveLeader": {"slot": slot}});
    place.carry_out::<QuorateTask>(new("QuorateTask", name, spec), false).await
}

pub async fn restart(place: &Place, name: &str) -> Result<(), Failure> {
    let now = quorate_api::now().0.to_string();
    place.patch(name, json!({"spec": {"pod": {"annotations": {RESTARTED: now}}}})).await?;
    say(format_args!("restarting the members of {name} one by one: follow with kubectl quorate status {name}"))?;
    Ok(())
}

pub async fn hibernate(place: &Place, name: &str) -> Result<(), Failure> {
    let cluster = place.cluster(name).await?;
    if cluster.spec.desired_replicas() == 0 {
        return Err(format!("{name} is already hibernated").into());
    }
    let mut conditions = cluster.status.iter().flat_map(|status| &status.conditions);
    if let Some(deletion) = conditions.find(|condition| condition.reason == "VolumesBeingDeleted") {
        return Err(format!("cannot hibernate {name}: {}", deletion.message).into());
    }
    // Helm owns `replicas`, and its next upgrade would conflict with a change of that field.
    if place.patch(name, json!({"spec": {"hibernated": true}})).await?.spec.hibernated.is_none() {
        return Err("the installed CRD has no spec.hibernated: upgrade the operator, or set spec.replicas to 0".into());
    }
    say(format_args!(
        "stopping the members of {name} after their last backup; their volumes are kept. Start them again with kubectl quorate wake {name}"
    ))?;
    Ok(())
}

pub async fn wake(place: &Place, name: &str, replicas: Option<i32>) -> Result<(), Failure> {
    let cluster = place.cluster(name).await?;
    if cluster.spec.desired_replicas() > 0 {
        return Err(format!("{name} is already running").into());
    }
    if let Some(manager) = applier_of_replicas(&cluster).filter(|_| cluster.spec.replicas == 0 && replicas.is_none()) {
        return Err(format!(
            "{manager} has set the replicas of {name} to 0, and would conflict with a change: set them there, or give --replicas"
        )
        .into());
    }
    let patch = wake_patch(&cluster, replicas).ok_or("the previous number of members is unknown: give it with --replicas")?;
    let replicas = place.patch(name, patch).await?.spec.replicas;
    say(format_args!("starting {replicas} members of {name}"))?;
    Ok(())
}

/// Returns the field manager that owns `spec.replicas` by server-side apply, as Helm 4 does.
fn applier_of_replicas(cluster: &QuorateCluster) -> Option<&str> {
    let mut applied = cluster.managed_fields().iter().filter(|entry| entry.operation.as_deref() == Some("Apply"));
    applied
        .find(|entry| entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:spec"].get("f:replicas").is_some()))?
        .manager
        .as_deref()
}

/// Returns the patch that wakes `cluster`. It changes `replicas` only on request, or if that is 0.
fn wake_patch(cluster: &QuorateCluster, replicas: Option<i32>) -> Option<Value> {
    let mut patch = json!({"metadata": {"annotations": {AWAKE: null}}, "spec": {"hibernated": null}});
    if replicas.is_some() || cluster.spec.replicas == 0 {
        let before = cluster.annotations().get(AWAKE).and_then(|count| count.parse().ok());
        let members = cluster.status.as_ref().and_then(|status| i32::try_from(status.members.len()).ok());
        patch["spec"]["replicas"] = json!(replicas.or(before).or(members.filter(|count| *count > 0))?);
    }
    Some(patch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_by_name() {
        assert_eq!([slot("kv", "kv-2"), slot("kv", "2"), slot("kv", "other-2"), slot("kv", "x")], [Some(2), Some(2), None, None]);
        assert_eq!(slot("kv-1", "kv-1-0"), Some(0));
    }

    /// What is made is what the definitions know.
    #[test]
    fn resources_are_whole() {
        let restore = Restore {
            name: "kv".into(),
            backup: None,
            store: Some("s".into()),
            location: Some("a/b/".into()),
            time: "2026-12-01T12:00:00Z".parse().ok(),
            revision: None,
            accept_data_loss: true,
            yes: true,
        };
        let spec = json!({"clusterRef": {"name": "kv"}, "confirm": "1", "source": restore.source()});
        let made: QuorateRestore = serde_json::from_value(new("QuorateRestore", "kv", spec)).unwrap();
        assert_eq!(made.spec.source.location.as_deref(), Some("a/b/"));
        assert!(made.spec.source.accept_data_loss);
        assert_eq!(made.metadata.generate_name.as_deref(), Some("kv-"));
    }

    #[test]
    fn only_an_apply_of_replicas_conflicts_with_wake() {
        for (operation, field, expected) in
            [("Apply", "f:replicas", Some("helm")), ("Update", "f:replicas", None), ("Apply", "f:tls", None)]
        {
            let fields = json!([{"manager": "helm", "operation": operation, "fieldsV1": {"f:spec": {field: {}}}}]);
            let cluster = serde_json::from_value(json!({"metadata": {"managedFields": fields}, "spec": {}})).unwrap();
            assert_eq!(applier_of_replicas(&cluster), expected);
        }
    }

    #[test]
    fn wake_changes_the_size_only_on_request_or_from_zero() {
        let spec = |spec: Value, annotations: Value, replicas| {
            let cluster = serde_json::from_value(json!({"metadata": {"annotations": annotations}, "spec": spec})).unwrap();
            wake_patch(&cluster, replicas).map(|mut patch| patch["spec"].take())
        };
        let resized = Some(json!({"hibernated": null, "replicas": 5}));
        assert_eq!(spec(json!({"hibernated": true}), json!({}), None), Some(json!({"hibernated": null})));
        assert_eq!(spec(json!({"hibernated": true}), json!({}), Some(5)), resized);
        assert_eq!(spec(json!({"replicas": 0}), json!({AWAKE: "5"}), None), resized);
        assert_eq!(spec(json!({"replicas": 0}), json!({}), None), None);
    }
}
