//! Migrates two fields that objects of 0.4.0 have under another name.
//!
//! The API server prunes a field that its schema lacks, which would stop incremental backups or the healing of a full
//! store. The schema therefore keeps both fields, and the operator moves their values. An update cannot add them again.

use kube::ResourceExt;
use serde_json::{Value, json};

use super::backup::{IncrementalSpec, QuorateBackupScheduleSpec};
use super::maintenance::{MaintenanceSpec, QuotaExceededAction, QuotaExceededPolicy};
use super::{QuorateBackupSchedule, QuorateCluster};

impl MaintenanceSpec {
    fn quota_policy(&self) -> Option<&QuotaExceededPolicy> {
        self.quota_exceeded.as_ref().or(self.full_store.as_ref())
    }

    /// Returns how many revisions the compaction of a full store keeps, or `None` if the spec requests no compaction.
    pub fn revisions_kept_when_full(&self) -> Option<i64> {
        self.quota_policy().filter(|policy| policy.action == QuotaExceededAction::Heal).map(|policy| policy.keep_revisions)
    }
}

impl QuorateBackupScheduleSpec {
    /// Returns the settings of the incremental backups, if there are any.
    pub fn incremental(&self) -> Option<&IncrementalSpec> {
        self.incremental.as_ref().or(self.deltas.as_ref())
    }
}

/// A resource that may have a renamed field.
pub trait Renamed: ResourceExt {
    /// Returns the merge patch of the spec that moves the value, if the old field is set.
    fn moved_fields(&self) -> Option<Value>;

    /// Returns the merge patch that migrates this version of the object, if it needs one.
    fn migration(&self) -> Option<Value> {
        Some(json!({"metadata": {"resourceVersion": self.resource_version()}, "spec": self.moved_fields()?}))
    }
}

impl Renamed for QuorateCluster {
    fn moved_fields(&self) -> Option<Value> {
        let maintenance = &self.spec.maintenance;
        maintenance.full_store.as_ref()?;
        Some(json!({"maintenance": {"quotaExceeded": maintenance.quota_policy(), "fullStore": null}}))
    }
}

impl Renamed for QuorateBackupSchedule {
    fn moved_fields(&self) -> Option<Value> {
        self.spec.deltas.as_ref()?;
        Some(json!({"incremental": self.spec.incremental(), "deltas": null}))
    }
}

/// Keeps an update from adding the field `old`, if the schema `parent` has it.
pub(super) fn retire(parent: &mut Value, old: &str, new: &str) {
    let Some(field) = parent["properties"].get_mut(old) else { return };
    field["description"] = json!(format!("Renamed to {new}. The operator moves the value there."));
    let rule = json!({"rule": format!("!has(self.{old}) || has(oldSelf.{old})"), "message": format!("rename {old} to {new}")});
    let rules = parent["x-kubernetes-validations"].as_array().into_iter().flatten().cloned();
    parent["x-kubernetes-validations"] = rules.chain([rule]).collect();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_field_moves_unless_the_new_one_is_set() {
        let moved = |maintenance: Value| {
            let cluster = QuorateCluster::new("kv", serde_json::from_value(json!({"maintenance": maintenance})).unwrap());
            (cluster.spec.maintenance.revisions_kept_when_full(), cluster.moved_fields())
        };
        let patch = |policy: &Value| Some(json!({"maintenance": {"quotaExceeded": policy, "fullStore": null}}));
        let (heal, report) = (json!({"action": "Heal", "keepRevisions": 5}), json!({"action": "Report", "keepRevisions": 7}));
        assert_eq!(moved(json!({})), (None, None), "history is discarded only on request");
        assert_eq!(moved(json!({"quotaExceeded": heal})), (Some(5), None));
        assert_eq!(moved(json!({"fullStore": heal})), (Some(5), patch(&heal)));
        assert_eq!(moved(json!({"fullStore": heal, "quotaExceeded": report})), (None, patch(&report)));

        let spec =
            json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "@daily", "deltas": {"interval": "9s"}});
        let schedule = QuorateBackupSchedule::new("n", serde_json::from_value(spec).unwrap());
        assert_eq!(schedule.moved_fields(), Some(json!({"incremental": {"interval": "9s"}, "deltas": null})));
    }
}
