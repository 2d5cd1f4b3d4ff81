//! The catalog as the command-line tools print it.

use serde::{Deserialize, Serialize};

use super::{Catalog, FullBackup, History, format_time};
use crate::restore_plan::RestoreWindow;

/// The backups in a store.
#[derive(Debug, Serialize, Deserialize)]
pub struct Summary {
    histories: Vec<HistorySummary>,
    unreadable: Vec<String>,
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
}

impl From<Catalog> for Summary {
    fn from(catalog: Catalog) -> Self {
        let summarize = |history: History| HistorySummary {
            windows: history.windows(),
            incremental_files: history.graph.files().len(),
            directory: history.directory,
            cluster_id: history.cluster_id,
            backups: history.fulls,
        };
        Self { histories: catalog.histories.into_iter().map(summarize).collect(), unreadable: catalog.unreadable }
    }
}

impl std::fmt::Display for Summary {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut lines = Vec::new();
        for HistorySummary { directory, cluster_id, incremental_files, windows, backups } in &self.histories {
            lines.push(format!("{directory}  cluster ID {cluster_id}, {incremental_files} incremental files"));
            for (index, RestoreWindow { from, until, first_revision, last_revision, .. }) in windows.iter().enumerate() {
                lines.extend(windows[..index].last().map(|before| format!("  gap         {} to {from}", before.until)));
                lines.push(format!("  restorable  {from} to {until}  revisions {first_revision} to {last_revision}"));
            }
            if windows.is_empty() {
                lines.push("  not restorable: there is no full backup".into());
            }
            for FullBackup { name, manifest, is_missing } in backups {
                let (kind, time) = (
                    if *is_missing {
                        "MISSING"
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
        if lines.is_empty() {
            lines.push("no backups found".into());
        }
        // Manifests come from the store, and must not control the terminal.
        write!(out, "{}", lines.iter().map(|line| line.replace(char::is_control, "?")).collect::<Vec<_>>().join("\n"))
    }
}
