//! Lets a cluster form only once.
//!
//! The ConfigMap `STATEFULSET-formed` names the one volume that may form the cluster, by a random
//! ID. That volume gets the permit, which the server deletes when it creates its data. An emptied
//! volume has neither the ID nor the permit.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

use super::objects::Objects;

const SUFFIX: &str = "formed";

/// Returns true if the cluster has formed, or a volume has the permit to form it.
pub async fn is_recorded(objects: &Objects) -> Result<bool, String> {
    Ok(objects.get::<ConfigMap>(&objects.name(SUFFIX)).await?.is_some())
}

/// Records that the cluster exists, so that no volume gets a permit afterwards.
pub async fn record(objects: &Objects) -> Result<(), String> {
    elect(objects, &random_id()).await.map(drop)
}

/// Creates the file `permit` if this volume is the first to ask for it.
pub async fn request_permit(objects: &Objects, permit: &Path) -> Result<(), String> {
    let failed = |error: io::Error| format!("cannot write {}: {error}", permit.display());
    // The ID is on the volume before it is in the record, so a crash in between loses no permit.
    let request = if permit.try_exists().map_err(failed)? { permit.into() } else { permit.with_extension("requested") };
    let id = read_or_create_id(&request).map_err(failed)?;
    if elect(objects, &id).await? {
        return fs::rename(&request, permit).map_err(failed);
    }
    println!(
        "This volume is empty, and the cluster has formed before, so the member waits to be added to it. If all data is lost, \
         restore a backup. To start with an empty store instead, delete the ConfigMap {} and this pod.",
        objects.name(SUFFIX)
    );
    fs::remove_file(&request).map_err(failed)
}

/// Creates the record with `id` unless it exists. Returns true if the record has that ID.
async fn elect(objects: &Objects, id: &str) -> Result<bool, String> {
    let record: ConfigMap =
        objects.get_or_create(&objects.name(SUFFIX), json!({"immutable": true, "data": {"volume": id}})).await?;
    Ok(record.data.is_some_and(|data| data.get("volume").is_some_and(|recorded| recorded == id)))
}

fn read_or_create_id(path: &Path) -> io::Result<String> {
    let mut file = File::options().read(true).append(true).create(true).open(path)?;
    if file.metadata()?.len() == 0 {
        file.write_all(random_id().as_bytes())?;
        file.sync_all()?;
    }
    fs::read_to_string(path)
}

fn random_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}
