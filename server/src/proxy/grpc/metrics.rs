//! What `/proxy/metrics` shows: etcd's names for its proxy, and the process.

use std::fmt::Write;

use crate::telemetry::instrument::Samples;
use crate::telemetry::process::Process;
use crate::telemetry::{Counter, Gauge};

/// Counted by the services.
#[derive(Debug, Default)]
pub struct ProxyMetrics {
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

fn show(out: &mut String, name: &str, help: &str, instrument: &impl Samples) {
    fn kind<S: Samples>(_: &S) -> &'static str {
        S::KIND
    }
    let _ = write!(out, "# HELP {name} {help}\n# TYPE {name} {}\n", kind(instrument));
    instrument.write(out, name, "");
}

impl ProxyMetrics {
    /// The page, in Prometheus' text form.
    pub fn render(&self) -> String {
        let mut out = String::new();
        show(&mut out, "etcd_grpc_proxy_cache_hits_total", "Number of serializable reads served from the cache.", &self.cache_hits);
        show(&mut out, "etcd_grpc_proxy_cache_keys_total", "Number of responses in the cache.", &self.cache_keys);
        show(
            &mut out,
            "etcd_grpc_proxy_cache_misses_total",
            "Number of serializable reads forwarded to a member.",
            &self.cache_misses,
        );
        show(
            &mut out,
            "etcd_grpc_proxy_events_coalescing_total",
            "Number of event deliveries that coalescing saved the members.",
            &self.events_coalescing,
        );
        show(
            &mut out,
            "etcd_grpc_proxy_watchers_coalescing_total",
            "Number of client watches that share another client's upstream watch.",
            &self.watchers_coalescing,
        );
        show(
            &mut out,
            "quorate_proxy_upstream_watches",
            "Number of watches that this proxy has open on members.",
            &self.upstream_watches,
        );
        show(
            &mut out,
            "quorate_proxy_lease_renewals_total",
            "Number of lease renewals received from clients.",
            &self.lease_renewals,
        );
        let sent = &self.upstream_lease_renewals;
        show(&mut out, "quorate_proxy_upstream_lease_renewals_total", "Number of lease renewals forwarded to members.", sent);
        let process = Process::now();
        for (name, help, value) in [
            ("process_cpu_seconds_total", "User and system CPU time, in seconds.", process.cpu_seconds),
            ("process_open_fds", "Number of open file descriptors.", process.open_fds as f64),
            ("process_max_fds", "Maximum number of open file descriptors.", process.max_fds as f64),
            ("process_resident_memory_bytes", "Resident memory size, in bytes.", process.resident_bytes as f64),
            ("process_start_time_seconds", "Unix time at which the process started.", process.start_seconds),
        ] {
            let gauge = Gauge::default();
            gauge.set(value);
            show(&mut out, name, help, &gauge);
        }
        out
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
