//! Cluster monitoring: prints the state of each member at startup and whenever it changes.
//!
//! ```text
//! monitoring                                     # prints member states and alarms
//! ```

use examples::{Result, connect, until_answered};
use quorate_client::proto::etcdserverpb::{AlarmRequest, AlarmType, Member, MemberListRequest, StatusRequest};
use quorate_client::{Client, Config};
use std::collections::BTreeMap;
use std::time::Duration;

/// Returns a description of the member's role, or of why the member is unavailable.
async fn state(member: &Member) -> String {
    let Ok(client) = Client::new(Config::new(member.client_urls.clone())) else { return "has not started yet".into() };
    let client = client.timeout(Some(Duration::from_secs(2)));
    match client.status(StatusRequest {}).await {
        Ok(status) if status.header.is_none_or(|header| header.member_id != member.id) => "has another member at its URL".into(),
        Ok(status) if status.leader == 0 => "knows no leader".into(),
        Ok(status) if status.leader == member.id => "leads".into(),
        Ok(status) if status.is_learner => "learns".into(),
        Ok(_) => "follows".into(),
        Err(_) => "is away".into(),
    }
}

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let mut shown = BTreeMap::new();
    loop {
        // A serializable read also works when the cluster has no quorum.
        let members = until_answered(|| client.member_list(MemberListRequest { linearizable: false })).await?.members;
        let mut found = BTreeMap::new();
        for member in &members {
            found.insert(member.name.clone(), state(member).await);
        }
        for alarm in client.alarm(AlarmRequest::default()).await.map(|answer| answer.alarms).unwrap_or_default() {
            let member = members.iter().find(|member| member.id == alarm.member_id).map_or("the cluster", |member| &member.name);
            let kind = AlarmType::try_from(alarm.alarm).map_or("unknown", |kind| kind.as_str_name());
            found.insert(format!("{member}: alarm"), kind.to_string());
        }
        for (name, state) in found.iter().filter(|(name, state)| shown.get(*name) != Some(*state)) {
            println!("{name} {state}");
        }
        for name in shown.keys().filter(|name| !found.contains_key(*name)) {
            println!("{name} is over");
        }
        shown = found;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
