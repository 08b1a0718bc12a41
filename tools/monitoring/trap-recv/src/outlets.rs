//! Where everything that came goes, and how much went there.

use std::path::Path;
use std::time::{Instant, SystemTime};

use cli::{MetricsArgs, Out, RejectWriter, Result};
use data_encoding::HEXLOWER;
use records::Reject;

use crate::informs::{Informs, Progress};
use crate::listener::Datagram;
use crate::rate::Sources;
use crate::receiver::{Heard, Told};
use crate::told;
use crate::zabbix::TrapperFile;

/// What is kept of a message that is put aside, bytes: whoever fills disks gets no further.
const KEPT: usize = 2048;

/// Standard output, Zabbix's file, and the one for what is put aside.
#[derive(Debug)]
pub(crate) struct Outlets<'a> {
    out: &'a mut Out,
    zabbix: Option<TrapperFile>,
    rejects: Option<RejectWriter>,
    informs: Informs,
    has_pending_acknowledgements: bool,
    pub(crate) counts: Counts,
}

/// What became of all that came.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) received: u64,
    pub(crate) printed: u64,
    pub(crate) rejected: u64,
    /// Who we are, what our clock says, and informs that came again.
    pub(crate) answered: u64,
    pub(crate) filtered: u64,
    /// What the system dropped before we saw it: none of those that were received.
    pub(crate) lost: u64,
    /// Entries that could not be written to Zabbix's file when they first arrived.
    unwritten: u64,
    /// Those among them that a retransmission made up for.
    written_late: u64,
}

impl<'a> Outlets<'a> {
    pub(crate) fn open(zabbix: Option<&Path>, rejects: Option<&Path>, out: &'a mut Out) -> Result<Self> {
        let (zabbix, rejects) =
            (zabbix.map(TrapperFile::open).transpose()?, rejects.map(RejectWriter::append).transpose()?);
        Ok(Self {
            out,
            zabbix,
            rejects,
            informs: Informs::default(),
            has_pending_acknowledgements: false,
            counts: Counts::default(),
        })
    }

    /// Whether the reader has left.
    pub(crate) fn is_closed(&self) -> bool {
        self.out.is_closed()
    }

    /// Puts a message where it belongs; what its sender shall hear once it is out.
    pub(crate) fn put(
        &mut self,
        heard: Heard,
        from: &Datagram,
        sources: &mut Sources,
    ) -> Result<Option<Vec<u8>>> {
        match heard {
            Heard::Trap(trap, None) => self.deliver(&trap, from, Progress::New).map(|_| None),
            Heard::Trap(inform, acknowledgement) => {
                let now = Instant::now();
                let before = *self.informs.progress(from.from, &inform, now);
                let after = self.deliver(&inform, from, before)?;
                *self.informs.progress(from.from, &inform, now) = after;
                self.has_pending_acknowledgements |= after == Progress::Delivered;
                Ok(acknowledgement.filter(|_| after == Progress::Delivered))
            }
            Heard::Question(reply) => {
                self.counts.answered += 1;
                Ok(Some(reply))
            }
            Heard::Refused(why, reply) => {
                self.counts.rejected += 1;
                self.refuse(&why, from, sources)?;
                Ok(reply)
            }
        }
    }

    /// Writes a trap or inform to the outputs that lack it.
    fn deliver(&mut self, notification: &Told, from: &Datagram, progress: Progress) -> Result<Progress> {
        let trap = told::record(notification, from.from, SystemTime::now());
        if progress == Progress::New {
            self.out.emit(&trap)?;
            self.counts.printed += 1;
        } else {
            self.counts.answered += 1;
        }
        let Some(file) = self.zabbix.as_mut().filter(|_| progress != Progress::Delivered) else {
            return Ok(Progress::Delivered);
        };
        let Err(error) = file.add(&trap) else {
            self.counts.written_late += u64::from(progress == Progress::Printed);
            return Ok(Progress::Delivered);
        };
        // Standard output still gets its traps; the sender of an inform will try again.
        if progress == Progress::New {
            self.counts.unwritten += 1;
            if self.counts.missing().is_power_of_two() {
                cli::warn(format!("{error}; entries that are missing so far: {}", self.counts.missing()));
            }
        }
        Ok(Progress::Printed)
    }

    /// Puts aside what is no trap, or tells why, once for each address and time.
    fn refuse(&mut self, why: &str, from: &Datagram, sources: &mut Sources) -> Result<()> {
        let error = format!("from {}: {why}", from.from);
        if let Some(rejects) = &mut self.rejects {
            let kept = &from.bytes[..from.bytes.len().min(KEPT)];
            let aside = Reject::new(self.counts.received, &[], from.bytes.len() as u64);
            return rejects.write(&Reject {
                error,
                row: None,
                row_text: Some(HEXLOWER.encode(kept)),
                ..aside
            });
        }
        if sources.is_first_complaint(from.from.ip()) {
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
        let synced = self.zabbix.as_ref().map_or(Ok(()), TrapperFile::sync);
        if let Err(error) = &synced {
            cli::warn(error.to_string());
            // The entries may be lost, so retransmissions have to be written again.
            self.informs = Informs::default();
        }
        Ok(self.out.wait_until_consumed()? && synced.is_ok())
    }
}

impl Counts {
    /// Returns the number of entries that Zabbix's file lacks.
    pub(crate) fn missing(&self) -> u64 {
        self.unwritten - self.written_late
    }

    pub(crate) fn write(&self, metrics: &MetricsArgs) -> Result<()> {
        #[expect(clippy::cast_precision_loss, reason = "nobody receives 2^53 traps")]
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
