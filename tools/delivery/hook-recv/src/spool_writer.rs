//! Writes deliveries to the spool on a dedicated thread. Concurrent deliveries share one transaction.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};

use tokio::sync::oneshot;

use crate::scheduler::Wakeup;
use crate::spool::{Delivery, Receipt, Spool};

/// A batch ends at this many deliveries, or at `MAX_BATCH_BYTES`.
const MAX_BATCH_DELIVERIES: usize = 1000;
const MAX_BATCH_BYTES: usize = 32 << 20;

/// A delivery to store, with the channel that confirms it is on disk.
pub(crate) struct WriteRequest {
    pub(crate) delivery: Delivery,
    /// Receives `None` if the delivery could not be stored.
    pub(crate) reply: oneshot::Sender<Option<Receipt>>,
}

pub(crate) struct SpoolWriter {
    sender: Sender<WriteRequest>,
}

impl SpoolWriter {
    /// Starts the writer thread, which runs until the returned writer is dropped.
    pub(crate) fn spawn(spool: Spool, wakeup_sender: Sender<Wakeup>) -> (Self, JoinHandle<()>) {
        let (sender, requests) = channel();
        (Self { sender }, thread::spawn(move || run(spool, &requests, &wakeup_sender)))
    }

    pub(crate) fn submit(&self, request: WriteRequest) {
        // The thread runs for as long as this sender exists.
        let _ = self.sender.send(request);
    }
}

fn run(mut spool: Spool, requests: &Receiver<WriteRequest>, wakeup_sender: &Sender<Wakeup>) {
    while let Ok(first_request) = requests.recv() {
        let mut batch_bytes = first_request.delivery.payload.len();
        let mut deliveries = vec![first_request.delivery];
        let mut replies = vec![first_request.reply];
        while deliveries.len() < MAX_BATCH_DELIVERIES && batch_bytes < MAX_BATCH_BYTES {
            let Ok(next_request) = requests.try_recv() else { break };
            batch_bytes += next_request.delivery.payload.len();
            deliveries.push(next_request.delivery);
            replies.push(next_request.reply);
        }

        let receipts = spool.store(&deliveries);
        if let Err(error) = &receipts {
            cli::warn(format!("keeping {} deliveries: {error}", deliveries.len()));
        }

        let receipts = receipts.unwrap_or_default();
        let results = receipts.into_iter().map(Some).chain(std::iter::repeat(None));
        for (reply, receipt) in replies.into_iter().zip(results) {
            // A client that has disconnected sends its delivery again.
            let _ = reply.send(receipt);
        }
        let _ = wakeup_sender.send(Wakeup::Stored { wal_pages: spool.wal_pages() });
    }
}
