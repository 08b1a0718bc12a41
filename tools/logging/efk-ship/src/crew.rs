//! Several requests on their way at a time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use elastic::{Bulk, DeliveryReport, Index};
use process::StopSignal;

/// Once the end was asked for, what is on its way may take so long.
const PATIENCE: Duration = Duration::from_secs(7);
const TICK: Duration = Duration::from_millis(100);

/// A bulk whose documents all have their outcome, or an error.
type Done = (Bulk, Result<DeliveryReport, elastic::Error>);

/// Those who send.
pub(crate) struct Crew {
    work: Sender<Bulk>,
    done: Receiver<Done>,
    most: usize,
    busy: usize,
    stop: Arc<StopSignal>,
}

impl Crew {
    /// One for each index that is given: they are the same, behind connections of their own.
    pub(crate) fn new(indexes: Vec<Index>, stop: &Arc<StopSignal>) -> Self {
        let ((work, bulks), (results, done)) = (channel::<Bulk>(), channel());
        let (bulks, most) = (Arc::new(Mutex::new(bulks)), indexes.len());
        let told_of = Arc::new(AtomicBool::new(false));
        for index in indexes {
            let (bulks, results, told_of) = (Arc::clone(&bulks), results.clone(), Arc::clone(&told_of));
            thread::spawn(move || {
                loop {
                    let next = bulks.lock().unwrap_or_else(PoisonError::into_inner).recv();
                    let Ok(mut bulk) = next else { return };
                    let told = index.deliver(&mut bulk, |why| {
                        if !told_of.swap(true, Ordering::Relaxed) {
                            cli::warn(format!("the server accepts nothing, trying again: {why}"));
                        }
                    });
                    if told.is_ok() && told_of.swap(false, Ordering::Relaxed) {
                        cli::info("the server accepts events again");
                    }
                    if results.send((bulk, told)).is_err() {
                        return;
                    }
                }
            });
        }
        Self { work, done, most, busy: 0, stop: Arc::clone(stop) }
    }

    /// Gives them a bulk; there is somebody free.
    pub(crate) fn give(&mut self, bulk: Bulk) -> cli::Result<()> {
        self.busy += 1;
        self.work.send(bulk).unavailable("sending events")
    }

    /// Whether all have something to do.
    pub(crate) fn is_busy(&self) -> bool {
        self.busy == self.most
    }

    /// Waits until one is done; none if nobody has anything to do.
    pub(crate) fn wait(&mut self) -> cli::Result<Option<Done>> {
        let mut asked = None;
        while self.busy > 0 {
            match self.done.recv_timeout(TICK) {
                Ok(done) => {
                    self.busy -= 1;
                    return Ok(Some(done));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(error) => return Err(error).unavailable("sending events"),
            }
            if self.stop.is_requested() && asked.get_or_insert_with(Instant::now).elapsed() >= PATIENCE {
                return Err(Error::unavailable("sending events", self.stop.reason()));
            }
        }
        Ok(None)
    }
}
