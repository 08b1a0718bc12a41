//! What was compressed, unpacked piece by piece: known by how it begins, not by its name.

use flate2::{Decompress, FlushDecompress, Status};
use zstd::stream::raw::{Decoder, Operation};

use crate::{Error, Result};

/// Unpacks an input: members of gzip or frames of zstd, one after the other.
pub(crate) struct Unpacking {
    of: Packing,
    /// Whether a member or frame has begun and not ended.
    is_open: bool,
}

enum Packing {
    Gzip(Decompress),
    Zstd(Decoder<'static>),
}

impl Unpacking {
    /// How an input that begins so is unpacked; `None` if it is not packed.
    pub(crate) fn of(start: &[u8]) -> std::io::Result<Option<Self>> {
        let of = match packing(start) {
            Some("gzip") => gzip(),
            Some(_) => Packing::Zstd(Decoder::new()?),
            None => return Ok(None),
        };
        Ok(Some(Self { of, is_open: true }))
    }

    /// Unpacks as much as there is room for: how many bytes were read, and written.
    pub(crate) fn step(&mut self, packed: &[u8], room: &mut [u8]) -> Result<(usize, usize)> {
        match &mut self.of {
            Packing::Gzip(_) if !self.is_open => {
                // Tapes and some programs fill up with zeros.
                let zeros = packed.iter().take_while(|byte| **byte == 0).count();
                if zeros == packed.len() {
                    return Ok((zeros, 0));
                }
                *self = Self { of: gzip(), is_open: true };
                self.step(&packed[zeros..], room).map(|(read, written)| (zeros + read, written))
            }
            Packing::Gzip(member) => {
                let before = (member.total_in(), member.total_out());
                let status = member.decompress(packed, room, FlushDecompress::None);
                let status = status.map_err(|error| Error::Damaged("gzip", error.to_string()))?;
                self.is_open = status != Status::StreamEnd;
                let since = |before, now| usize::try_from(now - before).unwrap_or_default();
                Ok((since(before.0, member.total_in()), since(before.1, member.total_out())))
            }
            Packing::Zstd(frame) => {
                let step = frame.run_on_buffers(packed, room);
                let step = step.map_err(|error| Error::Damaged("zstd", error.to_string()))?;
                if step.bytes_read + step.bytes_written > 0 {
                    self.is_open = step.remaining > 0;
                }
                Ok((step.bytes_read, step.bytes_written))
            }
        }
    }

    /// Nothing follows.
    pub(crate) fn end(&self) -> Result<()> {
        match &self.of {
            _ if !self.is_open => Ok(()),
            Packing::Gzip(_) => Err(Error::Cut("the gzip file")),
            Packing::Zstd(_) => Err(Error::Cut("the zstd file")),
        }
    }
}

/// The program that packed what begins so: gzip or zstd; `None` if neither did.
pub fn packing(start: &[u8]) -> Option<&'static str> {
    match start {
        [0x1f, 0x8b, ..] => Some("gzip"),
        // A frame, or one that is to be skipped before it.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some("zstd"),
        _ => None,
    }
}

fn gzip() -> Packing {
    Packing::Gzip(Decompress::new_gzip(15))
}
