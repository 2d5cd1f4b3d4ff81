//! Connects to the source, and decides whether a failure allows a failover.

use std::time::Duration;

use quorate_client::proto::etcdserverpb::{StatusRequest, StatusResponse};
use quorate_client::{Client, Code, Config, Error};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster;
use crate::context::client;
use crate::failure::{self, CommandError};

pub struct SourceError {
    pub error: CommandError,
    /// The user asked for a failover, and the source may be down.
    pub allows_failover: bool,
}

impl From<CommandError> for SourceError {
    fn from(error: CommandError) -> Self {
        Self { error, allows_failover: false }
    }
}

/// Why one endpoint is unusable. The greatest value describes the source.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Problem {
    Unreachable(String),
    NoLeader,
    /// The member may still serve other clients.
    Rejected(String),
}

/// Returns a client of the source, once any endpoint has responded. A failover also needs a leader there.
pub async fn connect(mut config: Config, wants_failover: bool) -> Result<Client, SourceError> {
    let invalid = |error| failure::bad_args(format!("the settings for the source are invalid: {error}"));
    let (mut probes, limit) = (JoinSet::new(), config.dial_timeout);
    for (at, endpoint) in config.endpoints.iter().enumerate() {
        let member = Client::new(Config { endpoints: vec![endpoint.clone()], ..config.clone() }).map_err(invalid)?;
        probes.spawn(async move { probe(&member, limit, wants_failover).await.map(|()| at) });
    }
    let mut worst = None;
    while let Some(probed) = probes.join_next().await {
        match probed.map_err(failure::error)? {
            Ok(at) => {
                config.endpoints.rotate_left(at);
                return Ok(cluster::reached("source", client(config).await)?);
            }
            Err(problem) => worst = worst.max(Some(problem)),
        }
    }
    let (reason, allows_failover) = match worst.ok_or_else(|| invalid(Error::Config("no endpoint was given".into())))? {
        Problem::Unreachable(reason) => (reason, wants_failover),
        Problem::NoLeader => ("it has no leader".into(), wants_failover),
        Problem::Rejected(reason) => (format!("{reason}; the source is running, so correct the credentials"), false),
    };
    Err(SourceError { error: failure::bad_connection(format!("the source cannot be reached: {reason}")), allows_failover })
}

async fn probe(member: &Client, dial_timeout: Duration, needs_leader: bool) -> Result<(), Problem> {
    let mut has_responded = false;
    let contact = async {
        loop {
            match status_of(member).await {
                Ok(status) if needs_leader && status.leader == 0 => has_responded = true,
                Err(error) if cluster::passes(&error) && !is_rejection(&error) => {}
                status => return status.map(drop),
            }
            sleep(cluster::PAUSE).await;
        }
    };
    match timeout(cluster::CONTACT.max(dial_timeout), contact).await.unwrap_or(Err(Error::Timeout)) {
        Ok(()) => Ok(()),
        Err(error) if is_rejection(&error) => Err(Problem::Rejected(error.to_string())),
        Err(_) if has_responded => Err(Problem::NoLeader),
        Err(error) => Err(Problem::Unreachable(member.connect_error().unwrap_or_else(|| error.to_string()))),
    }
}

async fn status_of(member: &Client) -> Result<StatusResponse, Error> {
    member.sign_in_first().await?;
    member.status(StatusRequest {}).await
}

fn is_rejection(error: &Error) -> bool {
    // etcd has no status code for some errors of its package `auth`.
    matches!(error.code(), Some(Code::InvalidArgument | Code::Unauthenticated | Code::PermissionDenied))
        || error.message().is_some_and(|message| message.starts_with("auth: "))
}
