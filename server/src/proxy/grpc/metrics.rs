//! What `/proxy/metrics` shows: etcd's names for its proxy, and the process.

use prometheus::Registry;

use crate::telemetry::instrument::{self, register};
use crate::telemetry::process::Process;
use crate::telemetry::{Counter, Gauge};

/// Counted by the services.
#[derive(Debug)]
pub struct ProxyMetrics {
    registry: Registry,
    pub cache_hits: Gauge,
    pub cache_keys: Gauge,
    pub cache_misses: Gauge,
    /// Events that one upstream watch told several clients, without the first.
    pub events_coalescing: Counter,
    /// Watches that share an upstream one with another.
    pub watchers_coalescing: Gauge,
    /// Watches among the members.
    pub upstream_watches: Gauge,
    pub lease_renewals: Counter,
    pub upstream_lease_renewals: Counter,
}

impl Default for ProxyMetrics {
    fn default() -> Self {
        let registry = Registry::new();
        let gauge = |name: &str, help: &str| register(&registry, Gauge::new(name, help));
        let counter = |name: &str, help: &str| register(&registry, Counter::new(name, help));
        Self {
            cache_hits: gauge("etcd_grpc_proxy_cache_hits_total", "Number of serializable reads served from the cache."),
            cache_keys: gauge("etcd_grpc_proxy_cache_keys_total", "Number of responses in the cache."),
            cache_misses: gauge("etcd_grpc_proxy_cache_misses_total", "Number of serializable reads forwarded to a member."),
            events_coalescing: counter(
                "etcd_grpc_proxy_events_coalescing_total",
                "Number of event deliveries that coalescing saved the members.",
            ),
            watchers_coalescing: gauge(
                "etcd_grpc_proxy_watchers_coalescing_total",
                "Number of client watches that share another client's upstream watch.",
            ),
            upstream_watches: gauge("quorate_proxy_upstream_watches", "Number of watches that this proxy has open on members."),
            lease_renewals: counter("quorate_proxy_lease_renewals_total", "Number of lease renewals received from clients."),
            upstream_lease_renewals: counter(
                "quorate_proxy_upstream_lease_renewals_total",
                "Number of lease renewals forwarded to members.",
            ),
            registry,
        }
    }
}

impl ProxyMetrics {
    /// The page, in Prometheus' text form.
    pub fn render(&self) -> String {
        let sampled = Registry::new();
        let process = Process::now();
        for (name, help, value) in [
            ("process_cpu_seconds_total", "User and system CPU time, in seconds.", process.cpu_seconds),
            ("process_open_fds", "Number of open file descriptors.", process.open_fds as f64),
            ("process_max_fds", "Maximum number of open file descriptors.", process.max_fds as f64),
            ("process_resident_memory_bytes", "Resident memory size, in bytes.", process.resident_bytes as f64),
            ("process_start_time_seconds", "Unix time at which the process started.", process.start_seconds),
        ] {
            register(&sampled, Gauge::new(name, help)).set(value);
        }
        instrument::render(&self.registry) + &instrument::render(&sampled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Dashboards made for etcd's proxy find its names.
    #[test]
    fn names_are_etcds() {
        let metrics = ProxyMetrics::default();
        metrics.cache_hits.add(3.0);
        let page = metrics.render();
        assert!(page.contains("# TYPE etcd_grpc_proxy_cache_hits_total gauge\netcd_grpc_proxy_cache_hits_total 3\n"), "{page}");
        for name in ["cache_keys", "cache_misses", "events_coalescing", "watchers_coalescing"] {
            assert!(page.contains(&format!("\netcd_grpc_proxy_{name}_total 0\n")), "{name}");
        }
    }
}
