//! Stops an agent when the process is told to.

use crate::{Error, io};
use tokio::signal::unix::{SignalKind, signal};

/// Runs `work`, and fails if `stop` completes first.
pub async fn unless_stopped<T>(
    work: impl Future<Output = Result<T, Error>>,
    stop: impl Future<Output = Result<(), Error>>,
) -> Result<T, Error> {
    tokio::select! {
        result = work => result,
        signal = stop => signal.and(Err(Error::Refused("told to stop".into()))),
    }
}

/// Kubernetes wants the pod to end. The first process of a container ends by no signal that it does not handle.
///
/// # Errors
/// When signals cannot be heard.
pub async fn told_to_stop() -> Result<(), Error> {
    let _ = stop_signal()?.wait_for(|stop| *stop).await;
    Ok(())
}

/// Returns a flag that SIGTERM or SIGINT sets.
pub fn stop_signal() -> Result<tokio::sync::watch::Receiver<bool>, Error> {
    let mut terminate = signal(SignalKind::terminate()).map_err(io("SIGTERM"))?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(io("SIGINT"))?;
    let (stop, stopped) = tokio::sync::watch::channel(false);
    tokio::spawn(async move {
        tokio::select! { _ = terminate.recv() => (), _ = interrupt.recv() => () }
        let _ = stop.send(true);
    });
    Ok(stopped)
}
