//! The catalog as the command-line tools print it.

use serde::{Deserialize, Serialize};

use super::{Catalog, FullBackup, format_time};
use crate::restore_plan::RestoreWindow;

/// The backups in a store.
#[derive(Debug, Serialize, Deserialize)]
pub struct Summary {
    histories: Vec<HistorySummary>,
    unreadable: Vec<String>,
    /// One sentence for each object that is missing, damaged or unexplained.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    faults: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct HistorySummary {
    directory: String,
    #[serde(rename = "clusterID")]
    cluster_id: String,
    incremental_files: usize,
    windows: Vec<RestoreWindow>,
    backups: Vec<FullBackup>,
    /// Only if a disk rollback or a clone has forked the history.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    branches: Vec<Branch>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Branch {
    id: String,
    last_revision: i64,
    until: String,
}

impl From<Catalog> for Summary {
    fn from(catalog: Catalog) -> Self {
        let (mut histories, mut timeline) = (Vec::new(), None);
        for history in &catalog.histories {
            timeline.take_if(|(directory, _)| *directory != &history.directory);
            let (_, timeline) = timeline.get_or_insert_with(|| (&history.directory, catalog.timeline_of(&history.directory)));
            let lines = timeline.branches.iter().map(|at| &timeline.lines[*at]).filter(|line| std::ptr::eq(line.history, history));
            let branches: Vec<_> = lines
                .map(|line| Branch {
                    id: format!("{:016x}", line.head.position.epoch),
                    last_revision: line.head.revision,
                    until: line.format_end(),
                })
                .collect();
            histories.push(HistorySummary {
                directory: history.directory.clone(),
                cluster_id: history.cluster_id.clone(),
                incremental_files: history.graph.files().len(),
                windows: timeline.windows(history),
                backups: history.fulls.clone(),
                branches: if branches.len() > 1 { branches } else { Vec::new() },
            });
        }
        let faults = catalog.faults().into_iter().map(|fault| fault.text).collect();
        Self { histories, unreadable: catalog.unreadable_manifests.clone(), faults }
    }
}

impl std::fmt::Display for Summary {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut lines = Vec::new();
        for HistorySummary { directory, cluster_id, incremental_files, windows, backups, branches } in &self.histories {
            lines.push(format!("{directory}  cluster ID {cluster_id}, {incremental_files} incremental files"));
            for (index, RestoreWindow { from, until, first_revision, last_revision, .. }) in windows.iter().enumerate() {
                lines.extend(windows[..index].last().map(|before| format!("  gap         {} to {from}", before.until)));
                lines.push(format!("  restorable  {from} to {until}  revisions {first_revision} to {last_revision}"));
            }
            if !backups.iter().any(FullBackup::is_usable) {
                lines.push("  not restorable: there is no full backup".into());
            } else if windows.is_empty() {
                lines.push("  not restorable by time: a clock was wrong".into());
            }
            for Branch { id, last_revision, until } in branches {
                lines.push(format!("  branch      {id}  up to revision {last_revision} at {until}"));
            }
            for FullBackup { name, manifest, is_missing, defect } in backups {
                let (kind, time) = (
                    if *is_missing {
                        "MISSING"
                    } else if defect.is_some() {
                        "UNUSABLE"
                    } else if manifest.safety {
                        "safety"
                    } else {
                        "backup"
                    },
                    format_time(manifest.time_ms),
                );
                let key = manifest.key.as_ref().map(|key| format!(", key {key}")).unwrap_or_default();
                let name = name.strip_prefix(directory).unwrap_or(name);
                lines.push(format!("  {kind:10}  {time}  {name}  revision {}, {} bytes{key}", manifest.revision, manifest.size));
            }
        }
        lines.extend(self.unreadable.iter().map(|name| format!("unreadable manifest: {name}")));
        lines.extend(self.faults.iter().map(|fault| format!("fault: {fault}")));
        if lines.is_empty() {
            lines.push("no backups found".into());
        }
        // Manifests come from the store, and must not control the terminal.
        write!(out, "{}", lines.iter().map(|line| line.replace(char::is_control, "?")).collect::<Vec<_>>().join("\n"))
    }
}
