//! kubectl's standard flags for reaching the API server.

use std::path::PathBuf;
use std::time::Duration;

use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};

use super::Failure;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Connection")]
pub struct Connection {
    /// The kubeconfig file; default: $KUBECONFIG or ~/.kube/config
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The context of the kubeconfig file
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
    /// The cluster of the kubeconfig file
    #[arg(long, global = true, value_name = "NAME")]
    cluster: Option<String>,
    /// The user of the kubeconfig file
    #[arg(long, global = true, value_name = "NAME")]
    user: Option<String>,
    /// The URL of the API server
    #[arg(short, long, global = true, value_name = "URL")]
    server: Option<String>,
    /// A bearer token
    #[arg(long, global = true)]
    token: Option<String>,
    /// Do not verify the API server's certificate
    #[arg(long, global = true)]
    insecure_skip_tls_verify: bool,
    /// The user to impersonate
    #[arg(long = "as", global = true, value_name = "USER")]
    as_user: Option<String>,
    /// A group to impersonate; may be repeated
    #[arg(long, global = true, value_name = "GROUP", requires = "as_user")]
    as_group: Vec<String>,
    /// How long to wait for one response, such as 10s; 0 sets no limit
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_duration)]
    request_timeout: Option<Duration>,
}

impl Connection {
    pub async fn config(self) -> Result<Config, Failure> {
        let is_selected = self.context.is_some() || self.cluster.is_some() || self.user.is_some();
        let options = KubeConfigOptions { context: self.context, cluster: self.cluster, user: self.user };
        let mut config = match &self.kubeconfig {
            Some(file) => Config::from_custom_kubeconfig(Kubeconfig::read_from(file)?, &options).await?,
            None if is_selected => Config::from_kubeconfig(&options).await?,
            None => match (Config::infer().await, &self.server) {
                (Err(_), Some(server)) => Config::new(server.parse()?),
                (config, _) => config?,
            },
        };
        if let Some(server) = &self.server {
            config.cluster_url = server.parse()?;
        }
        let kubeconfig = self.kubeconfig.map_or_else(Kubeconfig::read, Kubeconfig::read_from);
        // A pod reaches its own API server directly.
        if kubeconfig.is_ok() || self.server.is_some() {
            quorate_api::api_server_proxy::select(&mut config, &kubeconfig.unwrap_or_default(), &options)?;
        }
        config.reset_reader_on_write = true;
        if let Some(token) = self.token {
            config.auth_info.token = Some(token.into());
        }
        if self.as_user.is_some() {
            (config.auth_info.impersonate, config.auth_info.impersonate_groups) = (self.as_user, Some(self.as_group));
        }
        if let Some(timeout) = self.request_timeout {
            config.read_timeout = Some(timeout).filter(|timeout| !timeout.is_zero());
        }
        config.accept_invalid_certs |= self.insecure_skip_tls_verify;
        Ok(config)
    }
}

/// Parses a duration such as `1h30m`. A bare number is seconds, as in kubectl.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    text.parse().map(Duration::from_secs).or_else(|_| quorate_cli::scalar::parse_duration(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_kubectl_reads_them() {
        let seconds = ["0", "7", "1h30m", "-1s", "soon"].map(|text| parse_duration(text).ok().map(|duration| duration.as_secs()));
        assert_eq!(seconds, [Some(0), Some(7), Some(5400), None, None]);
    }
}
