//! Runs the work of a backup, restore or import pod.

use std::process::ExitCode;

use crate::Error;
use quorate_cli::exit_code;

/// Where Kubernetes reads a container's termination message.
const TERMINATION_LOG: &str = "/dev/termination-log";

/// Runs `work`, and writes its result or error to standard output and to the termination message.
pub fn run(work: impl Future<Output = Result<String, Error>>) -> ExitCode {
    tracing_subscriber::fmt().json().with_env_filter("info").init();
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    // A pod's proxy variables are meant for the backup store.
    quorate_client::proxy::disable();
    crate::use_operator_terms();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let (message, code) = match runtime.map(|runtime| runtime.block_on(work)) {
        Ok(Ok(result)) => (result, ExitCode::SUCCESS),
        Ok(Err(error)) if error.refutes() => (error.to_string(), ExitCode::from(exit_code::REFUTED as u8)),
        Ok(Err(error)) => (error.to_string(), ExitCode::FAILURE),
        Err(error) => (error.to_string(), ExitCode::FAILURE),
    };
    println!("{message}");
    // The file is not writable outside a pod.
    if let Err(error) = std::fs::write(TERMINATION_LOG, &message) {
        tracing::debug!(%error, "cannot write the termination message");
    }
    code
}
