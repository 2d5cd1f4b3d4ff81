//! Traces: the exporter as the flags want it.

use crate::config::Config;
use crate::exit::ExitError;
use crate::telemetry::Metrics;
use crate::telemetry::trace::{self, Exporter, Settings, Tracer};
use quorate_cli::exit_code;
use std::sync::Arc;

/// Starts it when traces are wanted. A collector that is away stops nothing.
pub(super) fn start(config: &Config, metrics: &Arc<Metrics>) -> Result<Option<(Arc<Tracer>, Exporter)>, ExitError> {
    let Some(wanted) = &config.tracing else { return Ok(None) };
    let settings = Settings {
        address: wanted.address.clone(),
        service_name: wanted.service_name.clone(),
        instance_id: wanted.instance_id.clone(),
        samples_per_million: wanted.samples_per_million,
    };
    let started = trace::start(&settings, metrics);
    started
        .map(Some)
        .map_err(|e| ExitError::new(exit_code::FAILED, format!("--distributed-tracing-address={}: {e}", wanted.address)))
}
