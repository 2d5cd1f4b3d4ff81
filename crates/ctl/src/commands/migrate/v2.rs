//! Checks that a migration leaves no keys behind in the v2 store of etcd 3.5 or older.

use std::collections::BTreeSet;

use quorate_client::proto::etcdserverpb::{MemberListRequest, StatusRequest};
use quorate_client::{Client, Config};
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::cluster::{self, Cluster};
use super::source;
use crate::failure::{self, CommandResult};

/// The flag that accepts the loss.
pub const DISCARD: &str = "discard-v2-keys";
/// Later releases refuse to start with v2 keys. Quorate's v2 nodes are v3 keys.
const FIRST_VERSION_WITHOUT_V2: [u64; 2] = [3, 6];

/// Fails unless no member of the source is found to serve the v2 API.
///
/// An empty listing proves nothing, because it omits names that begin with `_`.
pub async fn check(source: &Cluster) -> CommandResult<String> {
    let status = cluster::answered(async || source.client.status(StatusRequest {}).await).await?;
    if cluster::minor_version(&status)[..] >= FIRST_VERSION_WITHOUT_V2[..] {
        return Ok("the source has no v2 store".into());
    }
    let members = cluster::answered(async || source.client.member_list(MemberListRequest::default()).await).await?.members;
    // Each member has its own --enable-v2.
    let mut unasked: BTreeSet<_> = members.iter().map(|member| member.id).collect();
    let advertised = members.into_iter().flat_map(|member| member.client_urls);
    let endpoints: BTreeSet<_> = source.config.endpoints.iter().cloned().chain(advertised).collect();
    let cluster_id = status.header.map_or(0, |header| header.cluster_id);
    let mut reads: JoinSet<_> = endpoints.into_iter().map(|endpoint| read(source.config.clone(), endpoint, cluster_id)).collect();
    let mut problem = Some("no member of the source responds, so its v2 store may have keys".to_owned());
    while let Some(response) = reads.join_next().await {
        let Some((member_id, page)) = response.map_err(failure::error)? else { continue };
        unasked.remove(&member_id);
        problem = describe_keys(page);
        if problem.is_some() {
            break;
        }
    }
    let Some(problem) = problem else {
        let unknown = unasked.iter().map(|id| format!("; the member {id:x} was not identified at any URL")).collect::<String>();
        return Ok(format!(
            "no member of the source was found to serve the v2 API{unknown}; keys from an earlier --enable-v2 would stay behind"
        ));
    };
    Err(failure::error(format!(
        "{problem}, which a migration does not copy: save them, and give --{DISCARD} (importFrom.discardV2Keys)"
    )))
}

/// Lists the v2 store at `endpoint`. Returns `None` if no member of the cluster responds there, and
/// otherwise also the member's ID, or 0 if it tells that only to a user.
async fn read(config: Config, endpoint: String, cluster_id: u64) -> Option<(u64, Result<String, String>)> {
    // The user has not vouched for an advertised URL, which may also lack TLS.
    let config = Config { endpoints: vec![endpoint.clone()], credentials: None, ..config };
    let member = Client::new(config.clone()).ok()?;
    let member_id = match timeout(cluster::STATUS_TIMEOUT, member.status(StatusRequest {})).await.ok()? {
        Ok(status) => status.header.filter(|header| header.cluster_id == cluster_id)?.member_id,
        Err(error) => source::is_rejection(&error).then_some(0)?,
    };
    Some((member_id, quorate_client::page(&config, &endpoint, "/v2/keys/?quorum=true").await.map_err(|error| error.to_string())))
}

/// Returns what a member's listing reveals about v2 keys, or `None` if the member does not serve the API.
fn describe_keys(page: Result<String, String>) -> Option<String> {
    Some(match page {
        Ok(listing) => match serde_json::from_str::<Value>(&listing).unwrap_or_default()["node"]["nodes"].get(0) {
            Some(node) => format!("the source's v2 store has keys, such as {}", node["key"]),
            None => "the source runs with --enable-v2, so its v2 store may have keys that begin with `_`".into(),
        },
        Err(error) if error.ends_with("404 Not Found") => return None,
        Err(error) => format!("the source's v2 store cannot be listed ({error}), so it may have keys"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_api_passes() {
        assert_eq!(describe_keys(Err("/v2/keys/ of a:2379: 404 Not Found".into())), None);
        for (page, cause) in [
            (Ok(r#"{"node":{"dir":true,"nodes":[{"key":"/a","dir":true}]}}"#), "\"/a\""),
            (Ok(r#"{"action":"get","node":{"dir":true}}"#), "--enable-v2"),
            (Err("401 Unauthorized"), "cannot be listed"),
        ] {
            assert!(describe_keys(page.map(Into::into).map_err(Into::into)).unwrap().contains(cause), "{page:?}");
        }
    }
}
