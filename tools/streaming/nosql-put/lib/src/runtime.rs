//! Runs the driver's futures for a blocking caller.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use process::StopSignal;
use tokio::runtime::{Builder, Handle};

use crate::{Error, Result};

/// The interval at which a waiting caller checks whether to give up.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A runtime on a thread of its own, so that the driver monitors the servers while the caller waits for input.
/// The thread ends with the process.
#[derive(Clone, Debug)]
pub(crate) struct Runtime {
    handle: Handle,
    stop: Arc<StopSignal>,
}

impl Runtime {
    pub(crate) fn start(stop: &Arc<StopSignal>) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let thread = std::thread::Builder::new().name("mongodb".to_owned());
        thread.spawn(move || runtime.block_on(std::future::pending::<()>()))?;
        Ok(Self { handle, stop: Arc::clone(stop) })
    }

    /// Waits for an operation until the timeout, a stop request, or an error of `check`.
    pub(crate) fn wait<T>(
        &self,
        operation: impl Future<Output = mongodb::error::Result<T>>,
        timeout: Duration,
        check: impl Fn() -> Result<()>,
    ) -> Result<T> {
        let started_at = Instant::now();
        self.handle.block_on(async {
            let mut operation = pin!(operation);
            loop {
                if let Ok(result) = tokio::time::timeout(POLL_INTERVAL, &mut operation).await {
                    return result.map_err(|error| Error::from(&error));
                }
                if self.stop.is_requested() || started_at.elapsed() >= timeout {
                    return Err(Error::Timeout);
                }
                check()?;
            }
        })
    }
}
