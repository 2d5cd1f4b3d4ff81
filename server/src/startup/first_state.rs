//! First state: a member that has just started waits for a leader, for the state that it serves, and until the member list names it.

use super::join::{self, ClientListeners};
use super::member::Member;
use super::root_password::{self, PasswordSetting};
use super::services::Services;
use super::{announce, contradictions};
use crate::auth::SignIn;
use crate::config::Config;
use crate::data_dir::{StoredState, is_new_cluster};
use crate::exit::ExitError;
use crate::gateway;
use crate::membership::removal;
use crate::net::ListenerSet;
use crate::node::NodeHandle;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Waits until there is something to serve clients with; false when this member was removed instead. `waiting` answers them meanwhile, if
/// they were let in before.
pub(super) async fn wait(
    config: &Config,
    member: &Member,
    services: &Services,
    clients: &ClientListeners<'_>,
    mut waiting: Option<ListenerSet>,
    password: &PasswordSetting,
    sign_in: &SignIn,
) -> Result<bool, ExitError> {
    let node = member.node.handle();
    let has_state = async {
        let (mut state, mut reported) = (pin!(state(node, config, password, sign_in)), Vec::new());
        if let Ok(result) = tokio::time::timeout(join::SILENT, &mut state).await {
            result?;
        } else {
            // Alive is not the same as able to serve: probes are answered while a quorum, or this member's first state, is awaited.
            join::leave(waiting.take()).await;
            waiting = Some(join::open_clients(clients, answers(config, node, services))?);
            // A wrong setting may be the reason why no leader appears.
            reported = report_contradictions(config, node, &[]);
            state.await?;
        }
        report_contradictions(config, node, &reported);
        Ok::<(), ExitError>(())
    };
    tokio::select! {
        has = has_state => has?,
        // Its peers refuse it and no leader ever speaks to it: there is no state to wait for.
        () = removal::removed(node.clone(), member.peers.clone(), config.data_dir.clone()) => return Ok(false),
    }
    services.led.store(true, Ordering::Relaxed);
    // Calls on these connections may now be proposed, so they must be allowed to finish.
    if let Some(waiting) = waiting {
        let timeout = config.request_timeout();
        tokio::spawn(async move { waiting.close(timeout).await });
    }
    Ok(true)
}

/// Logs and returns the contradictions that are not among `reported`.
fn report_contradictions(config: &Config, node: &NodeHandle, reported: &[String]) -> Vec<String> {
    let found = contradictions::find(config, &StoredState::of(node.status().member_id, node.shared(), node.store()));
    let texts: Vec<_> = found.into_iter().map(|found| found.text).filter(|text| !reported.contains(text)).collect();
    texts.iter().for_each(|text| tracing::warn!("{text}"));
    texts
}

/// What is answered without a leader: a member that has a state shows it.
fn answers(config: &Config, node: &NodeHandle, services: &Services) -> join::Answers {
    let awaits_password = config.root_password.is_some() && is_new_cluster(node.shared(), node.store());
    // The member publishes itself before it is ready, and that entry completes the raise at the latest.
    let awaits_raise = node.store().has_pending_raise().unwrap_or(true);
    if node.shared().applied_index() == 0 || awaits_raise || awaits_password {
        return join::Answers::refusing(config, "no leader", Some(&services.status));
    }
    if *node.leader_changes().borrow() == 0 {
        sign_out(node);
        tracing::warn!(
            revision = node.store().revision(),
            "no leader: serving only serializable reads, status and snapshots; other members may have newer data"
        );
    }
    let metrics = gateway::metrics_routes(&services.status);
    join::Answers { grpc: services.grpc.clone(), http: services.http.clone(), metrics }
}

/// Who signed in before this start does so again.
fn sign_out(node: &NodeHandle) {
    node.shared().auth().tokens.forget(node.status().last_index);
}

/// Waits until the cluster has a leader, and this member has caught up with it.
/// Then it publishes the member, as etcd does before it is ready: scripts look a ready member up by its name.
async fn state(node: &NodeHandle, config: &Config, password: &PasswordSetting, sign_in: &SignIn) -> Result<(), ExitError> {
    let mut leader = node.leader_changes();
    let _ = leader.wait_for(|l| *l != 0).await;
    while node.shared().applied_index() == 0 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    sign_out(node);
    root_password::prepare_cluster(node, password, sign_in).await?;
    announce::publish(node, config).await;
    // The outage detector notices the catch-up at one of its next ticks.
    let _ = tokio::time::timeout(config.election_timeout, node.wait_for_outage(|outage| outage.is_none())).await;
    Ok(())
}
