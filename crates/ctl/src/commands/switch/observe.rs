//! Asks the members for their readiness. An answer counts only for the member whose ID it carries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_cli::switch::{ARGV_PREFIX, CHECK_PATH, PreparationAnswer, READINESS_PATH, Readiness};
use quorate_client::proto::etcdserverpb::{Member, StatusRequest};
use quorate_client::{Config, page};
use serde_json::Value;
use tokio::task::JoinSet;

use super::POLL_TIMEOUT;
use super::check::{self, MemberView, State, UrlState};
use crate::commands::endpoint::{self, Endpoint};
use crate::failure::{self, CommandResult};

/// A Quorate member reads its whole store for the check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(900);

/// Returns the members' states, without the results of checks that take time.
pub async fn poll(config: &Config, members: &[Member], urls: &BTreeSet<String>) -> Vec<MemberView> {
    let ask = |url: &String| {
        let (config, url) = (config.clone(), url.clone());
        async move { (url.clone(), ask(&config, &url).await) }
    };
    let answers: BTreeMap<_, _> = urls.iter().map(ask).collect::<JoinSet<_>>().join_all().await.into_iter().collect();
    members.iter().map(|member| MemberView::new(member, members, &answers)).collect()
}

/// Works like [`poll`] for the advertised URLs and the command's endpoints, and adds the sizes of the stores.
pub async fn survey(config: &Config, cluster_id: u64, members: &[Member]) -> CommandResult<Vec<MemberView>> {
    let urls = members.iter().flat_map(|member| &member.client_urls).chain(&config.endpoints).cloned().collect();
    let mut views = poll(config, members, &urls).await;
    for (view, member) in views.iter_mut().zip(members) {
        let Some(url) = view.urls.first().cloned() else { continue };
        let endpoint = Endpoint { url, member: Some((cluster_id, member.id)) };
        let status = endpoint::ask(config, &endpoint.url, async |client| client.status(StatusRequest {}).await);
        match view.state {
            State::Supervised(_) => {
                let status = status.await??;
                endpoint.check(status.header.as_ref())?;
                view.bytes = status.db_size.unsigned_abs();
            }
            // A member that serves only gRPC at its URLs must not pass as the one that may be down.
            State::Down(_) if matches!(tokio::time::timeout(POLL_TIMEOUT, status).await, Ok(Ok(Ok(_)))) => {
                view.state = State::Unsupervised;
            }
            _ => {}
        }
    }
    Ok(views)
}

/// Has all Quorate members run their checks for the way back.
pub async fn check_way_back(config: &Config, views: &mut [MemberView]) -> CommandResult {
    let config = Config { timeout: Some(CHECK_TIMEOUT), ..config.clone() };
    let mut checks = JoinSet::new();
    for (index, view) in views.iter().enumerate().filter(|(_, view)| view.runs(quorate_cli::switch::Program::Quorate, 0)) {
        let (config, url) = (config.clone(), view.urls[0].clone());
        checks.spawn(async move { (index, page(&config, &url, CHECK_PATH).await) });
    }
    for (index, text) in checks.join_all().await {
        let view = &mut views[index];
        let readiness = serde_json::from_str::<Readiness>(&text?).map_err(failure::error)?;
        view.state = match readiness.member_id {
            id if id == view.id => State::Supervised(Box::new(readiness)),
            id => State::Unreached(check::other_member(&view.urls[0], id)),
        };
    }
    Ok(())
}

async fn ask(config: &Config, url: &str) -> UrlState {
    let variables = page(config, url, "/debug/vars").await.map_err(|error| error.to_string())?;
    let variables: Value = serde_json::from_str(&variables).unwrap_or_default();
    let id = variables["raft.status"]["id"].as_str().and_then(|id| u64::from_str_radix(id, 16).ok()).unwrap_or(0);
    if let Some(readiness) = variables["cmdline"][0].as_str().and_then(|name| name.strip_prefix(ARGV_PREFIX)) {
        let preparation = variables["file_descriptor_limit"].as_u64().map(PreparationAnswer::of);
        return Ok((id, serde_json::from_str(readiness).ok().map(|readiness| Readiness { preparation, ..readiness })));
    }
    // Behind a load balancer, another member may answer this request.
    let readiness = page(config, url, READINESS_PATH).await.ok().and_then(|text| serde_json::from_str::<Readiness>(&text).ok());
    Ok((readiness.as_ref().map_or(id, |readiness| readiness.member_id), readiness))
}
