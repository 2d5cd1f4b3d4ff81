//! `--check-config`: runs the steps of a start that need no other member, and leaves no file behind.

mod connections;
mod paths;
mod summary;

use super::{contradictions, disk_settings, join, leader_priority, observers, root_password, sign_in, traces};
use crate::backups;
use crate::config::{ClusterState, Config, Url};
use crate::data_dir::{self, StartError};
use crate::env::files::RealFiles;
use crate::exit::ExitError;
use crate::membership::bootstrap_config::BootstrapConfig;
use crate::membership::{bootstrap, removal};
use crate::telemetry::Metrics;
use quorate_cli::exit_code;

/// Reports a finding that does not keep the server from working.
type Warn<'a> = &'a dyn Fn(String);

/// What the data directory holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contents {
    Nothing,
    EtcdData,
    StoppedMember,
    RunningMember,
}

fn failed(error: impl std::fmt::Display) -> ExitError {
    ExitError::new(exit_code::FAILED, error)
}

/// Passes a summary of the configuration to `print`. `check_etcd_data` returns the other members' peer URLs if
/// the start would convert etcd's data.
///
/// # Errors
/// Returns the first reason why the server would not start, or could not communicate.
pub async fn check(
    config: &Config,
    check_etcd_data: impl FnOnce(&Config) -> Result<Option<Vec<String>>, ExitError>,
    warn: Warn<'_>,
    print: impl FnOnce(&str),
) -> Result<(), ExitError> {
    sign_in::sign_in(config)?;
    root_password::read(config)?;
    let (rules, warnings) = observers::read_quota_file(config)?;
    warnings.iter().for_each(|warning| warn(format!("prefix-quota-file: {warning}")));
    config.leader_priority_file.as_deref().map(leader_priority::read).transpose().map_err(failed)?;
    config.backup.as_ref().map(backups::check).transpose().map_err(|error| failed(format!("backups cannot start: {error}")))?;
    super::memory_budget::check_backup_agent(config).map_err(failed)?;
    traces::start(config, &Metrics::new(false))?;
    paths::check_outputs(config)?;
    let mut own_urls = config.advertise_peer_urls.clone();
    let (contents, peer_urls) = match check_etcd_data(config)? {
        Some(peer_urls) => (Contents::EtcdData, peer_urls),
        None => check_member(config, &mut own_urls, warn)?,
    };
    print(&summary::describe(config, contents, &peer_urls, &rules));
    connections::check_urls(config, &own_urls, &peer_urls, contents == Contents::RunningMember, warn).await?;
    connections::check_listeners(config, contents == Contents::RunningMember, warn)
}

/// Returns the contents of the data directory and the other members' peer URLs. Replaces `own_urls`
/// with the stored ones, because an existing member ignores its flag.
fn check_member(config: &Config, own_urls: &mut Vec<Url>, warn: Warn<'_>) -> Result<(Contents, Vec<String>), ExitError> {
    let (settings, files) = (disk_settings(config), RealFiles::shared());
    let listed = config.bootstrap_config.as_deref().map(BootstrapConfig::read).transpose().map_err(failed)?;
    let members = match (&listed, &config.discovery) {
        (_, Some(discovery)) => crate::discovery::check(config, discovery).map(|()| None).map_err(failed),
        (Some(listed), None) => bootstrap::plan_of_ticket(listed, config).map(Some).map_err(failed),
        (None, None) => bootstrap::plan_of_flags(config).map(Some).map_err(failed),
    };
    let plan = members.as_ref().ok().and_then(|members| members.as_ref()?.form.clone());
    let listed_urls =
        members.map(|members| members.into_iter().flat_map(|members| members.others).flat_map(|(_, urls)| urls).collect());
    let removed = || ExitError::new(exit_code::REMOVED, removal::notice(&config.data_dir));
    if removal::is_marked(&config.data_dir) {
        return Err(removed());
    }
    let Some((identity, stamp)) = data_dir::read_stamped(&config.data_dir)? else {
        if config.force_new_cluster {
            data_dir::require_etcd_data(&config.data_dir)?;
        }
        data_dir::refuse_foreign(&settings)?;
        data_dir::check_new_wal(&settings, plan.as_ref(), false, &files)?;
        let urls: Vec<String> = listed_urls?;
        if urls.is_empty()
            && listed.is_none()
            && config.discovery.is_none()
            && config.initial_cluster_state == ClusterState::Existing
        {
            return Err(failed("--initial-cluster-state is existing, but --initial-cluster lists no other member to join"));
        }
        return Ok((Contents::Nothing, urls));
    };
    join::check_stamp(config, &stamp, listed.as_ref())?;
    super::restored_alone::check(config)?;
    paths::check_member_files(config)?;
    match data_dir::check_member(&settings, identity, &files) {
        Err(error) if error.is_in_use() => Ok((Contents::RunningMember, listed_urls.unwrap_or_default())),
        Err(StartError::HalfRecovered { .. }) if listed.is_some_and(|listed| listed.recover.is_some()) => {
            Ok((Contents::StoppedMember, Vec::new()))
        }
        Err(error) => Err(error.into()),
        Ok(stored) => {
            let stored = stored.ok_or_else(removed)?;
            if config.force_new_cluster {
                data_dir::Membership::of_survivor(&settings, &files)?;
            }
            root_password::check_stored(config, &stored)?;
            for contradiction in contradictions::find(config, &stored) {
                if contradiction.is_fatal {
                    return Err(failed(contradiction.text));
                }
                warn(contradiction.text);
            }
            let members = stored.members;
            if let Some(own) = members.iter().find(|member| member.id == identity.member) {
                *own_urls = own.peer_urls.iter().filter_map(|url| Url::parse(url).ok()).collect();
            }
            let others = members.into_iter().filter(|member| member.id != identity.member && !config.force_new_cluster);
            Ok((Contents::StoppedMember, others.flat_map(|member| member.peer_urls).collect()))
        }
    }
}
