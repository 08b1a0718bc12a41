//! Blocks on database futures, with cancellation by the caller.

use std::fmt;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::runtime::Runtime;

use crate::{Error, Result};

/// The interval at which a wait checks for cancellation.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(100);

type CancelCheck = dyn Fn() -> Option<&'static str> + Send + Sync;

/// Decides when to stop waiting for a server. The default waits forever.
#[derive(Clone, Default)]
pub struct WaitPolicy {
    check: Option<Arc<CancelCheck>>,
    /// The signal behind the check, for clients that wait by themselves.
    pub(crate) stop: Option<Arc<process::StopSignal>>,
}

impl WaitPolicy {
    /// Creates a policy that waits until `check` returns the error code `interrupted` or `deadline`.
    pub fn until(check: impl Fn() -> Option<&'static str> + Send + Sync + 'static) -> Self {
        Self { check: Some(Arc::new(check)), stop: None }
    }

    /// Creates a policy that waits until a signal arrives or the deadline passes.
    pub fn until_stop(stop: &Arc<process::StopSignal>) -> Self {
        let signal = Arc::clone(stop);
        let check = move || {
            if signal.is_requested() {
                Some(if signal.is_timed_out() { "deadline" } else { "interrupted" })
            } else {
                None
            }
        };
        Self { stop: Some(Arc::clone(stop)), ..Self::until(check) }
    }

    /// Returns the error code if waiting should stop.
    pub(crate) fn cancel_reason(&self) -> Option<&'static str> {
        self.check.as_ref().and_then(|check| check())
    }

    /// Runs `future` until it completes or the policy cancels the wait.
    pub(crate) fn wait<T>(&self, runtime: &Runtime, future: impl Future<Output = T>) -> Result<T> {
        let mut future = pin!(future);
        {
            // Fast path: a future that is already complete needs no timer.
            let _guard = runtime.enter();
            if let Some(output) = future.as_mut().now_or_never() {
                return Ok(output);
            }
        }

        runtime.block_on(async {
            loop {
                if let Ok(output) = tokio::time::timeout(CANCEL_POLL_INTERVAL, future.as_mut()).await {
                    return Ok(output);
                }
                if let Some(code) = self.cancel_reason() {
                    return Err(Error::unavailable("the database has not answered yet").with_code(code));
                }
            }
        })
    }

    /// Like [`wait`](Self::wait), but returns `None` after `timeout`.
    pub(crate) fn wait_at_most<T>(
        &self,
        runtime: &Runtime,
        timeout: Option<Duration>,
        future: impl Future<Output = T>,
    ) -> Result<Option<T>> {
        self.wait(runtime, async {
            tokio::time::timeout(timeout.unwrap_or(Duration::MAX), future).await.ok()
        })
    }
}

impl fmt::Debug for WaitPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.stop.is_some() || self.check.is_some() { "bounded" } else { "for ever" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::runtime::Builder;

    #[test]
    fn cancels_a_pending_wait_but_returns_a_ready_value() {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let expired_policy = WaitPolicy::until(|| Some("deadline"));
        let error = expired_policy.wait(&runtime, std::future::pending::<()>()).unwrap_err();
        assert_eq!(error.code, Some("deadline"));
        assert_eq!(expired_policy.wait(&runtime, async { 1 }).unwrap(), 1, "a ready value is returned");
    }
}
