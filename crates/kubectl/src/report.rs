//! What an engineer needs to understand a fault, as files: resources, events and logs. Secrets are not read.

use std::path::{Path, PathBuf};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod, Service};
use kube::api::{ListParams, LogParams};
use kube::{Api, Resource, ResourceExt};
use quorate_api::crd::{
    QuorateBackup, QuorateBackupSchedule, QuorateBackupStore, QuorateCluster, QuorateRestore, QuorateRole, QuorateTask, QuorateUser,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Failure, Place, logs, say};

/// Lines of each log.
const LINES: i64 = 20_000;

/// Writes a file a kind of resource; what may not be read is said and left out.
async fn dump<K>(place: &Place, folder: &Path, labels: Option<&str>)
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope> + DeserializeOwned + Serialize + Clone + std::fmt::Debug,
    K::DynamicType: Default,
{
    let plural = K::plural(&K::DynamicType::default()).to_string();
    let written = async {
        let api: Api<K> = Api::namespaced(place.client.clone(), &place.namespace);
        let params = labels.map_or_else(ListParams::default, |labels| ListParams::default().labels(labels));
        let mut found = api.list(&params).await?.items;
        found.iter_mut().for_each(|object| object.meta_mut().managed_fields = None);
        std::fs::write(folder.join(format!("{plural}.yaml")), serde_yaml_ng::to_string(&found)?)?;
        Ok::<_, Failure>(())
    };
    if let Err(error) = written.await {
        eprintln!("leaving out {plural}: {}", super::message(&error));
    }
}

/// Writes the folder.
pub async fn write(place: &Place, name: &str, output: Option<PathBuf>) -> Result<(), Failure> {
    let folder = output.unwrap_or_else(|| format!("quorate-report-{name}").into());
    if folder.exists() {
        return Err(format!("{} already exists: choose another directory with --output", folder.display()).into());
    }
    let clusters: Api<QuorateCluster> = Api::namespaced(place.client.clone(), &place.namespace);
    clusters.get(name).await?;
    quorate_cli::private::create_dir(&folder)?;
    let own = format!("app.kubernetes.io/instance={name}");
    dump::<QuorateCluster>(place, &folder, None).await;
    dump::<QuorateBackup>(place, &folder, None).await;
    dump::<QuorateBackupSchedule>(place, &folder, None).await;
    dump::<QuorateBackupStore>(place, &folder, None).await;
    dump::<QuorateRestore>(place, &folder, None).await;
    dump::<QuorateTask>(place, &folder, None).await;
    dump::<QuorateRole>(place, &folder, None).await;
    dump::<QuorateUser>(place, &folder, None).await;
    dump::<StatefulSet>(place, &folder, Some(&own)).await;
    dump::<Pod>(place, &folder, None).await;
    dump::<Job>(place, &folder, None).await;
    dump::<PersistentVolumeClaim>(place, &folder, Some(&own)).await;
    dump::<Service>(place, &folder, Some(&own)).await;
    dump::<Event>(place, &folder, None).await;
    let api: Api<Pod> = Api::namespaced(place.client.clone(), &place.namespace);
    for pod in logs::pods(place, name).await? {
        let name = pod.name_any();
        for (previous, ending) in [(false, "log"), (true, "previous.log")] {
            let params = LogParams { previous, tail_lines: Some(LINES), container: Some("quorate".into()), ..LogParams::default() };
            // Most pods have had no life before this one.
            if let Ok(log) = api.logs(&name, &params).await {
                std::fs::write(folder.join(format!("{name}.{ending}")), log)?;
            }
        }
    }
    say(format_args!("{} holds resources, events and logs; review it before you share it", folder.display()))?;
    Ok(())
}
