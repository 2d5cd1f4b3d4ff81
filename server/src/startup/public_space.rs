//! Supplies the space measurements to /metrics and /status, without revealing tenants' names.

use std::sync::Arc;

use crate::config::Config;
use crate::node::NodeHandle;
use crate::space::{Forecast, QuotaUsage, Space};
use crate::telemetry::{Family, Metrics, Total};

/// The space measurements as pages without authentication may show them.
#[derive(Clone)]
pub(super) struct PublicSpace {
    pub space: Arc<Space>,
    node: NodeHandle,
    quota: Option<u64>,
    exposes_key_names: bool,
    /// The member's settings demand a client certificate or a password.
    demands_credentials: bool,
}

impl PublicSpace {
    pub fn new(config: &Config, node: &NodeHandle, space: Arc<Space>) -> Self {
        Self {
            space,
            node: node.clone(),
            quota: config.quota_bytes,
            exposes_key_names: config.exposes_key_names,
            demands_credentials: config.client_tls.require_client_cert || config.root_password.is_some(),
        }
    }

    /// Returns true if clients need credentials. A member without its cluster's users assumes that they do.
    fn hides_names(&self) -> bool {
        let shared = self.node.shared();
        let lacks_users = shared.applied_index() == 0 || shared.is_importing();
        !self.exposes_key_names && (self.demands_credentials || lacks_users || shared.auth().is_on())
    }

    pub fn forecast(&self) -> Option<Forecast> {
        let free_bytes = self.quota.map(|quota| quota.saturating_sub(self.node.store().quota_usage()));
        let forecast = self.space.growth.lock().forecast(free_bytes)?;
        Some(if self.hides_names() { Forecast { resource: "hidden".into(), ..forecast } } else { forecast })
    }

    /// Returns each prefix quota with its number of rejections.
    pub fn quotas(&self) -> Vec<(QuotaUsage, u64)> {
        let (rejections, hides_names) = (self.space.rejections.lock(), self.hides_names());
        let show = |(quota, number): (QuotaUsage, u64)| {
            let rejected = rejections.get(&quota.prefix).copied().unwrap_or(0);
            (if hides_names { QuotaUsage { prefix: format!("rule-{number}").into(), ..quota } } else { quota }, rejected)
        };
        self.space.quotas.all().into_iter().zip(1..).map(show).collect()
    }

    pub fn export(self, metrics: &Metrics) {
        metrics.sample_with(move |m| {
            let state = self.space.state(self.node.store());
            m.quota_protection.set(f64::from(state.is_protected));
            m.store_full.set(f64::from(state.is_full));
            m.reclaim_failing.set(f64::from(state.reclaim_error.is_some()));
            [&m.prefix_quota, &m.prefix_usage, &m.fastest_growth, &m.quota_exhaustion].iter().for_each(|family| family.reset());
            m.prefix_quota_rejections.reset();
            for (quota, rejections) in self.quotas() {
                let prefix = label(&String::from_utf8_lossy(&quota.prefix));
                m.prefix_quota.of(&[&prefix]).set(quota.limit as f64);
                m.prefix_usage.of(&[&prefix]).set(quota.usage as f64);
                m.prefix_quota_rejections.of(&[&prefix]).set(rejections);
            }
            m.prefix_quota_file_broken.set(f64::from(self.space.file_error.lock().is_some()));
            if let Some(forecast) = self.forecast() {
                let resource = label(&forecast.resource);
                m.fastest_growth.of(&[&resource]).set(forecast.resource_bytes_per_second.round());
                forecast.until_full.inspect(|time| m.quota_exhaustion.of(&[&resource]).set(time.as_secs() as f64));
            }
        });
    }
}

/// Escapes the control characters that the metrics format would pass to a terminal.
fn label(name: &str) -> String {
    name.chars().map(|c| if c.is_control() && c != '\n' { c.escape_default().to_string() } else { c.to_string() }).collect()
}
