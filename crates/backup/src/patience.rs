//! Patience with a store: what is asked again, after which pauses, and when that ends.
//!
//! The library for object stores asks again by itself, with the signature of the first try. What carries data is asked again from here,
//! since it may take longer than a signature lasts.

use std::io::ErrorKind;
use std::time::Duration;

use object_store::{Error, Result};
use quorate_cli::backoff::Backoff;
use tokio::time::{Instant, sleep, timeout};

use crate::error::describe;

/// Below this a line counts as dead, bytes a second.
const SLOWEST: usize = 32 << 10;
/// The longest that any answer may take besides its data.
const ANSWER: Duration = Duration::from_secs(30);

/// S3 and AWS KMS error codes that are transient despite a 4xx status. Google Cloud Storage and Azure
/// report transient errors only as 408, 429 or 5xx.
const TRANSIENT_CODES: [&str; 10] = [
    "RequestTimeout",
    "RequestTimeoutException",
    "OperationAborted",
    "PriorRequestNotComplete",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "KMS.ThrottlingException",
    "RequestLimitExceeded",
    "RequestThrottled",
];

/// How long something is asked again and again.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// The first pause; each is twice the one before.
    pub first: Duration,
    /// The longest pause.
    pub longest: Duration,
    /// After this time the last error is the answer.
    pub gives_up: Duration,
}

impl Patience {
    /// Hours of copying hang on one part, and services ask for patience for minutes.
    pub const TRANSFER: Self =
        Self { first: Duration::from_millis(500), longest: Duration::from_secs(15), gives_up: Duration::from_secs(1200) };

    /// Returns the same pauses, with retries for at most `period`.
    pub(crate) fn at_most(self, period: Duration) -> Self {
        Self { gives_up: self.gives_up.min(period), ..self }
    }

    /// Asks until there is an answer, or an error that will not pass. `limit` is for each try.
    pub async fn ask<T, F: Future<Output = Result<T>>>(&self, limit: Duration, ask: impl Fn() -> F) -> Result<T> {
        let (began, mut backoff) = (Instant::now(), Backoff::new(self.first, self.longest));
        loop {
            let error = match timeout(limit, ask()).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(error)) => error,
                Err(_) => Error::Generic { store: "store", source: format!("no answer within {} s", limit.as_secs()).into() },
            };
            let pause = backoff.pause();
            if !is_transient(&error) || began.elapsed() + pause >= self.gives_up {
                return Err(error);
            }
            tracing::warn!(error = describe(&error), "retrying the request to the backup store");
            sleep(pause).await;
        }
    }
}

/// The time for one try to carry so many bytes: a slow line is none that is dead.
pub fn time_for(bytes: usize) -> Duration {
    ANSWER + Duration::from_secs((bytes / SLOWEST) as u64)
}

impl crate::Error {
    /// Returns whether the store responded and rejected the request, so that a retry would fail too.
    pub fn is_rejection(&self) -> bool {
        matches!(self, Self::Store(error) if !is_transient(error))
    }
}

/// Returns whether a retry may succeed, as it may if the service is busy or unreachable.
pub(crate) fn is_transient(error: &Error) -> bool {
    let text = error.to_string();
    if TRANSIENT_CODES.iter().any(|code| text.contains(&format!("<Code>{code}</Code>"))) {
        return true;
    }
    let Error::Generic { store, source } = error else { return false };
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(source.as_ref());
    while let Some(error) = cause {
        if let Some(status) = status(&error.to_string()) {
            return !(400..500).contains(&status) || [408, 429].contains(&status);
        }
        if error.is::<crate::bucket::InvalidListing>() {
            return false;
        }
        let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
        if *store == "LocalFileSystem" && matches!(kind, Some(ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)) {
            return false;
        }
        cause = error.source();
    }
    // S3 responds with such a redirect if the region is wrong.
    !text.contains("redirect without LOCATION")
}

/// The status of a service's answer. The library keeps it in its words alone.
fn status(words: &str) -> Option<u16> {
    words.split_once("status code: ")?.1.get(..3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn refusal(words: &'static str) -> Error {
        Error::Generic { store: "S3", source: words.into() }
    }

    /// A service may say for ten minutes that it is busy, or not answer at all; what it refuses is told at once.
    #[tokio::test]
    async fn what_is_worth_waiting_for() {
        let busy = "Error performing PUT - Server returned non-2xx status code: 503 Service Unavailable: <Code>SlowDown</Code>";
        let ask = async |patience: Patience, limit: Duration, passes_after: u32, words: Option<&'static str>| {
            let tries = Cell::new(0);
            let answer = patience.ask(limit, || async {
                tries.set(tries.get() + 1);
                match words {
                    _ if tries.get() > passes_after => Ok(()),
                    Some(words) => Err(refusal(words)),
                    None => std::future::pending().await,
                }
            });
            (answer.await.map_err(|error| error.to_string()), tries.get())
        };
        // As many tries as ten minutes hold, in less time.
        let quick = Patience { first: Duration::from_micros(1), longest: Duration::from_micros(1), ..Patience::TRANSFER };
        let tries = u32::try_from(600 / Patience::TRANSFER.longest.as_secs()).unwrap() + 5;
        assert!(Patience::TRANSFER.gives_up > Duration::from_secs(600));
        assert_eq!(ask(quick, ANSWER, tries, Some(busy)).await, (Ok(()), tries + 1));
        assert_eq!(ask(quick, Duration::from_millis(1), 3, None).await, (Ok(()), 4));
        assert_eq!(ask(quick, ANSWER, 2, Some("status code: 400 Bad Request: <Code>RequestTimeout</Code>")).await, (Ok(()), 3));
        let short = Patience { gives_up: Duration::ZERO, ..quick };
        let (silent, _) = ask(short, Duration::from_millis(1), u32::MAX, None).await;
        assert!(silent.unwrap_err().contains("no answer within"));
        for words in ["status code: 400 Bad Request: <Code>InvalidRequest</Code>", "status code: 403 Forbidden"] {
            let (refused, tries) = ask(quick, ANSWER, u32::MAX, Some(words)).await;
            assert!(refused.is_err() && tries == 1);
        }
    }
}
