//! Writes received messages to the outputs, and counts them.

use std::path::Path;
use std::time::{Instant, SystemTime};

use cli::{MetricsArgs, Out, RejectWriter, Result};
use data_encoding::HEXLOWER;
use records::Reject;

use crate::informs::{DeliveryState, RecentInforms};
use crate::listener::Datagram;
use crate::rate::RateLimiter;
use crate::receiver::{Decoded, Notification};
use crate::record;
use crate::zabbix::TrapperFile;

/// Rejected messages are truncated to this size, to limit the disk space that a sender can fill.
const MAX_REJECT_BYTES: usize = 2048;

/// Standard output, Zabbix's trapper file and the reject file.
#[derive(Debug)]
pub(crate) struct Outputs<'a> {
    out: &'a mut Out,
    zabbix: Option<TrapperFile>,
    rejects: Option<RejectWriter>,
    informs: RecentInforms,
    has_pending_acknowledgements: bool,
    pub(crate) counts: Counts,
}

/// Message counters by outcome.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) received: u64,
    pub(crate) printed: u64,
    pub(crate) rejected: u64,
    /// Engine discovery, time synchronization and retransmitted informs.
    pub(crate) answered: u64,
    pub(crate) filtered: u64,
    /// Datagrams that the kernel dropped. They are not included in `received`.
    pub(crate) lost: u64,
    /// Entries that could not be written to Zabbix's file when they first arrived.
    unwritten: u64,
    /// Entries of `unwritten` that were written on a retransmission.
    written_late: u64,
}

impl<'a> Outputs<'a> {
    pub(crate) fn open(zabbix: Option<&Path>, rejects: Option<&Path>, out: &'a mut Out) -> Result<Self> {
        let zabbix = zabbix.map(TrapperFile::open).transpose()?;
        let rejects = rejects.map(RejectWriter::append).transpose()?;
        Ok(Self {
            out,
            zabbix,
            rejects,
            informs: RecentInforms::default(),
            has_pending_acknowledgements: false,
            counts: Counts::default(),
        })
    }

    /// Returns whether standard output was closed by its reader.
    pub(crate) fn is_closed(&self) -> bool {
        self.out.is_closed()
    }

    /// Writes a message to its outputs. Returns the reply to send after the next successful flush.
    pub(crate) fn dispatch(
        &mut self,
        decoded: Decoded,
        datagram: &Datagram,
        limiter: &mut RateLimiter,
    ) -> Result<Option<Vec<u8>>> {
        match decoded {
            Decoded::Trap(trap, None) => self.deliver(&trap, datagram, DeliveryState::New).map(|_| None),
            Decoded::Trap(inform, acknowledgement) => {
                let now = Instant::now();
                let state_before = *self.informs.delivery_state(datagram.sender, &inform, now);
                let state_after = self.deliver(&inform, datagram, state_before)?;
                *self.informs.delivery_state(datagram.sender, &inform, now) = state_after;
                self.has_pending_acknowledgements |= state_after == DeliveryState::Delivered;
                Ok(acknowledgement.filter(|_| state_after == DeliveryState::Delivered))
            }
            Decoded::Discovery(reply) => {
                self.counts.answered += 1;
                Ok(Some(reply))
            }
            Decoded::Rejected(reason, reply) => {
                self.counts.rejected += 1;
                self.reject(&reason, datagram, limiter)?;
                Ok(reply)
            }
        }
    }

    /// Writes a trap or inform to the outputs that lack it. `state` is how far earlier transmissions of it have got;
    /// the result is how far it has got now.
    fn deliver(
        &mut self,
        notification: &Notification,
        datagram: &Datagram,
        state: DeliveryState,
    ) -> Result<DeliveryState> {
        let trap = record::trap_record(notification, datagram.sender, SystemTime::now());
        if state == DeliveryState::New {
            self.out.emit(&trap)?;
            self.counts.printed += 1;
        } else {
            self.counts.answered += 1;
        }
        if state == DeliveryState::Delivered {
            return Ok(DeliveryState::Delivered);
        }

        let Some(file) = self.zabbix.as_mut() else {
            return Ok(DeliveryState::Delivered);
        };
        let Err(error) = file.append(&trap) else {
            self.counts.written_late += u64::from(state == DeliveryState::Printed);
            return Ok(DeliveryState::Delivered);
        };

        // Standard output still gets its traps; the sender of an inform will try again.
        if state == DeliveryState::New {
            self.counts.unwritten += 1;
            // Warn ever more rarely, so that a full disk does not flood the log.
            if self.counts.missing().is_power_of_two() {
                cli::warn(format!("{error}; entries that are missing so far: {}", self.counts.missing()));
            }
        }
        Ok(DeliveryState::Printed)
    }

    /// Writes the message to the reject file. Without one, warns once per sender and rate window.
    fn reject(&mut self, reason: &str, datagram: &Datagram, limiter: &mut RateLimiter) -> Result<()> {
        let error = format!("from {}: {reason}", datagram.sender);
        if let Some(rejects) = &mut self.rejects {
            let truncated_bytes = &datagram.bytes[..datagram.bytes.len().min(MAX_REJECT_BYTES)];
            let base_reject = Reject::new(self.counts.received, &[], datagram.bytes.len() as u64);
            return rejects.write(&Reject {
                error,
                row: None,
                row_text: Some(HEXLOWER.encode(truncated_bytes)),
                ..base_reject
            });
        }

        if limiter.should_warn(datagram.sender.ip()) {
            cli::warn(format!("refusing a message {error}"));
        }
        Ok(())
    }

    /// Flushes all outputs, and returns whether replies may be sent. An acknowledgement requires that the
    /// reader has consumed the record, and that the entry for Zabbix is on disk.
    pub(crate) fn flush(&mut self) -> Result<bool> {
        self.rejects.as_mut().map_or(Ok(()), RejectWriter::flush)?;
        if !std::mem::take(&mut self.has_pending_acknowledgements) {
            self.out.flush()?;
            return Ok(!self.is_closed());
        }

        let sync_result = self.zabbix.as_ref().map_or(Ok(()), TrapperFile::sync);
        if let Err(error) = &sync_result {
            cli::warn(error.to_string());
            // The entries may be lost, so retransmissions have to be written again.
            self.informs = RecentInforms::default();
        }
        Ok(self.out.wait_until_consumed()? && sync_result.is_ok())
    }
}

impl Counts {
    /// Returns the number of entries that Zabbix's file lacks.
    pub(crate) fn missing(&self) -> u64 {
        self.unwritten - self.written_late
    }

    pub(crate) fn write(&self, metrics: &MetricsArgs) -> Result<()> {
        #[expect(clippy::cast_precision_loss, reason = "counts stay below 2^53")]
        let number = |count: u64| count as f64;
        metrics.write(&[
            ("bareplane_traps_received_total", "Messages received.", number(self.received)),
            ("bareplane_traps_printed_total", "Traps and informs printed.", number(self.printed)),
            ("bareplane_traps_rejected_total", "Messages refused or invalid.", number(self.rejected)),
            ("bareplane_traps_answered_total", "Messages that only needed an answer.", number(self.answered)),
            ("bareplane_traps_filtered_total", "Messages above --rate.", number(self.filtered)),
            ("bareplane_traps_lost_total", "Messages dropped by the system.", number(self.lost)),
            (
                "bareplane_traps_unwritten_total",
                "Entries that could not be written to the file for Zabbix when they arrived.",
                number(self.unwritten),
            ),
        ])
    }
}
