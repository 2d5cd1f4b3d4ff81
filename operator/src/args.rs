//! The command line.

use std::net::SocketAddr;

use clap::{ArgAction, Args, Parser, Subcommand};

/// Runs Quorate clusters on Kubernetes.
#[derive(Debug, Parser)]
#[command(name = "quorate-operator", version)]
pub struct Arguments {
    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommand.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the controllers
    Run(Run),
    /// Print the custom resource definitions as YAML
    Crd,
    /// List, verify or restore the backups in a store, without Kubernetes
    #[command(disable_help_flag = true)]
    Backups {
        /// The arguments of `quorate backups`, which runs in place of this program
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<std::ffi::OsString>,
    },
    /// Take, restore or verify backups (the operator runs this in backup pods)
    Agent {
        /// Which
        #[command(subcommand)]
        work: Box<crate::agent::AgentCommand>,
    },
    /// Provide a member's credentials, and let its cluster form once (the chart quorate runs this in its pods)
    PrepareMember(crate::prepare_member::PrepareMember),
}

/// Settings of `run`.
#[derive(Debug, Args)]
pub struct Run {
    /// Namespaces to watch; may be repeated (default: all)
    #[arg(long = "namespace", env = "QUORATE_WATCH_NAMESPACE", value_delimiter = ',', value_name = "NS")]
    pub namespaces: Vec<String>,
    /// Use leader election, so that several replicas can run
    #[arg(long, default_value_t = true, action = ArgAction::Set, value_name = "BOOL")]
    pub leader_election: bool,
    /// Address of /healthz, /readyz and /metrics; an empty host listens on all addresses
    #[arg(long, default_value = ":8080", value_parser = crate::address::parse, value_name = "[HOST]:PORT")]
    pub metrics_address: SocketAddr,
    /// Default server image for clusters
    #[arg(long, env = "QUORATE_IMAGE", value_name = "IMAGE")]
    pub image: Option<String>,
    /// Additional node labels that a storage driver uses to bind a volume to one node. Do not list zone labels
    #[arg(long = "volume-node-label", env = "QUORATE_VOLUME_NODE_LABELS", value_delimiter = ',', value_name = "LABEL")]
    pub volume_node_labels: Vec<String>,
    /// Number of clusters that may restart healthy members at once; 0 starts no rollout
    #[arg(long, default_value_t = crate::fleet::DEFAULT_LIMIT, env = "QUORATE_MAX_ROLLOUTS", value_name = "N")]
    pub max_rollouts: usize,
    /// Namespace of the operator's pods, and of the Lease for leader election
    #[arg(long, env = "POD_NAMESPACE", default_value = "default", value_name = "NS")]
    pub pod_namespace: String,
    /// Name of the Lease for leader election; operators that watch different namespaces need different ones
    #[arg(long, env = "QUORATE_LEASE", default_value = "quorate-operator", value_name = "NAME")]
    pub lease: String,
    /// Identity for leader election
    #[arg(long, env = "POD_NAME", value_name = "NAME")]
    pub pod_name: Option<String>,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    /// No command has two flags that are one to the parser.
    #[test]
    fn flags_are_distinct() {
        super::Arguments::command().debug_assert();
    }
}
