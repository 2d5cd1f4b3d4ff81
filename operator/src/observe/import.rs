//! A new cluster that takes over a running etcd: an agent copies that one and follows it, and hands over when it is told to.
//!
//! In: the spec's source, the status as it stands, the agent's page. Out: the status' next form; `plan/data.rs` decides how the agent runs. Until the
//! cutover the members form an ordinary cluster that nobody but the agent writes to: the Service for clients leads nowhere. Afterwards
//! nothing here is looked at again, the source's Secrets least of all; but after a failover the agent stays until it has closed the source.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};

use crate::agent::import::ImportReport;
use crate::agent::job::deployment::{NoReport, read};
use crate::crd::import::{CutoverPolicy, ImportSource, ImportStatus, is_open};
use crate::crd::status::ClusterStatus;
use crate::member_client::ClusterProbe;
use crate::names::{DataStep, ImportPhase};
use crate::spec::ValidatedCluster;
use crate::view::import_state::source;
use crate::view::{ImportAgentState, Seconds};
use crate::{build, observe};

/// The status tells numbers anew after so many seconds: each change of it is read by everybody who watches.
const STEP: Seconds = 10;
/// For how long a source that was gone is looked for, to close it.
const CLOSES_WITHIN: Seconds = 7 * 24 * 3600;
/// Sets the agent's pods apart from those that work on backups.
pub(crate) const COMPONENT: (&str, &str) = ("app.kubernetes.io/component", "import");

/// What a reconcile knows when it looks after the import.
pub struct ImportView<'a> {
    /// The cluster.
    pub cluster: &'a ValidatedCluster,
    /// What Kubernetes holds.
    pub objects: &'a observe::ObservedObjects,
    /// What the members said.
    pub survey: &'a ClusterProbe,
    /// The status as it stands.
    pub status: &'a ClusterStatus,
    /// The time.
    pub now: Seconds,
}

/// Reads the import's progress. Returns the status' next form, and the state of the agent for the planner.
pub async fn observe(client: &Client, view: &ImportView<'_>) -> kube::Result<(Option<ImportStatus>, Option<ImportAgentState>)> {
    let ImportView { cluster, survey, status, now, .. } = *view;
    let name = cluster.named("import");
    let known = match &status.import {
        Some(known) => known.clone(),
        None if source(cluster).is_some() && begins(client, view, &name).await? => {
            ImportStatus { phase: ImportPhase::Waiting.as_str().into(), ..ImportStatus::default() }
        }
        None => return Ok((None, None)),
    };
    let existing = Api::<Deployment>::namespaced(client.clone(), &cluster.namespace).get_opt(&name).await?;
    let exists = existing.is_some_and(|agent| agent.labels().get(build::UID_LABEL) == Some(&cluster.uid));
    let unneeded = Some(ImportAgentState { exists, ..ImportAgentState::default() });
    let open = is_open(Some(&known));
    let Some(source) = source(cluster).filter(|_| open || closes(&known, now)) else {
        // An import that was withdrawn before the cluster formed never started.
        return Ok((Some(known).filter(|_| status.cluster_id.is_some()), unneeded));
    };
    let missing = missing(client, &cluster.namespace, source).await?;
    let has_secrets = missing.is_none();
    let next = if !has_secrets || survey.members.is_none() {
        if open { ImportStatus { error: missing, ..known } } else { known }
    } else {
        let pods = format!("{}={},{}={}", build::UID_LABEL, cluster.uid, COMPONENT.0, COMPONENT.1);
        let report = read(client, &cluster.namespace, &name, &pods).await?;
        let is_ending =
            matches!(status.data_step.as_deref().and_then(DataStep::parse), Some(DataStep::CutOver | DataStep::FailOver));
        if open { next(&known, report, is_ending, now) } else { closed(known, report) }
    };
    let agent = ImportAgentState {
        exists,
        is_needed: is_open(Some(&next)) || (has_secrets && closes(&next, now)),
        has_secrets,
        is_automatic: source.cutover == CutoverPolicy::Automatic,
        has_caught_up: matches!(ImportPhase::parse(&next.phase), Some(ImportPhase::Following | ImportPhase::CuttingOver)),
        has_failed_over: next.source_open.is_some(),
    };
    Ok((Some(next), Some(agent)))
}

/// A cluster without a word of it in its status is to import if it is new. One that has data of its own has had its status lost, or was made
/// without an import; its clients are left alone.
async fn begins(client: &Client, view: &ImportView<'_>, agent: &str) -> kube::Result<bool> {
    let has_not_started = view.status.cluster_id.is_none() && !view.objects.has_pods_or_claims(view.cluster);
    if view.objects.set.is_none() || has_not_started {
        return Ok(view.objects.claims.keys().all(|slot| view.objects.abandoned.contains_key(slot)));
    }
    let revision = view.survey.answers.values().filter_map(|answer| Some(answer.header.as_ref()?.revision)).max();
    if view.status.cluster_id.is_some() || revision.is_none() {
        return Ok(false);
    }
    let agents: Api<Deployment> = Api::namespaced(client.clone(), &view.cluster.namespace);
    Ok(revision == Some(1) || agents.get_opt(agent).await?.is_some())
}

/// The source was gone when this cluster took over, and is still to be closed.
fn closes(known: &ImportStatus, now: Seconds) -> bool {
    known.source_open == Some(true) && known.handed_over_at.as_ref().is_some_and(|at| now - observe::seconds(at) < CLOSES_WITHIN)
}

/// The status after a failover, once the agent has said what became of the source.
fn closed(known: ImportStatus, told: Result<ImportReport, NoReport>) -> ImportStatus {
    match told {
        Ok(ImportReport { source_open: Some(0), lost_revisions, .. }) => {
            ImportStatus { source_open: Some(false), lost_revisions, ..known }
        }
        _ => known,
    }
}

/// The status after the agent's page was read, or could not be. `asked`: it was told to hand over.
fn next(known: &ImportStatus, told: Result<ImportReport, NoReport>, asked: bool, now: Seconds) -> ImportStatus {
    let report = match told {
        Ok(report) => report,
        // A pod that only starts is nothing to worry about; one that is held up is.
        Err(why) => return ImportStatus { error: matches!(why, NoReport::Blocked(_)).then(|| why.to_string()), ..known.clone() },
    };
    let at = Some(observe::time(now));
    let phase = match ImportPhase::parse(&report.phase) {
        Some(ImportPhase::Following) if asked => ImportPhase::CuttingOver,
        Some(phase) => phase,
        // It has said nothing yet, or met with trouble at once.
        None => match ImportPhase::parse(&known.phase) {
            Some(ImportPhase::CuttingOver) if !asked => ImportPhase::Following,
            phase => phase.unwrap_or(ImportPhase::Waiting),
        },
    };
    // After other errors, the destination may hold data of its own.
    let needs_new_copy = report.error_code.as_deref() == Some(quorate_client::proto::SOURCE_COMPACTED);
    let error = report.error.map(|why| match needs_new_copy {
        true => format!("{why}. To do that, delete this QuorateCluster with its volume claims, which hold only the incomplete copy, and create it again"),
        false => format!("{why}; retrying"),
    });
    let done = phase == ImportPhase::HandedOver;
    let recent = known.reported_at.as_ref().is_some_and(|at| now - observe::seconds(at) < STEP);
    if recent && !done && known.phase == phase.as_str() && known.error == error {
        return known.clone();
    }
    ImportStatus {
        phase: phase.as_str().into(),
        revision: report.revision.or(known.revision),
        behind: report.behind.filter(|_| !done),
        reported_at: at.clone(),
        error,
        handed_over_at: at.filter(|_| done),
        pause_milliseconds: report.pause_milliseconds,
        source_open: report.source_open.map(|open| open != 0),
        lost_revisions: report.lost_revisions,
    }
}

/// What the source's Secrets lack, and what to do.
async fn missing(client: &Client, namespace: &str, source: &ImportSource) -> kube::Result<Option<String>> {
    let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
    let named = [(&source.tls_secret_ref, "tlsSecretRef"), (&source.credentials_secret_ref, "credentialsSecretRef")];
    for (reference, field) in named {
        let Some(name) = reference.as_ref().map(|reference| reference.name.as_str()) else { continue };
        let entries = secrets.get_opt(name).await?.map(|secret| secret.data.unwrap_or_default().into_keys().collect::<Vec<_>>());
        if let Some(why) = lacks(field, entries.as_deref()) {
            return Ok(Some(format!("secret {name} {why}; spec.bootstrap.importFrom.{field} names it")));
        }
    }
    Ok(None)
}

fn lacks(field: &str, entries: Option<&[String]>) -> Option<String> {
    let Some(entries) = entries else { return Some("is not there: create it".into()) };
    let has = |entry: &str| entries.iter().any(|known| known == entry);
    let wanted: &[&str] = match field {
        "credentialsSecretRef" => &["username", "password"],
        _ if has("tls.crt") || has("tls.key") => &["tls.crt", "tls.key"],
        _ => &["ca.crt"],
    };
    let entry = wanted.iter().find(|entry| !has(entry))?;
    Some(format!("has no entry {entry}: add it"))
}

#[cfg(test)]
mod tests;
