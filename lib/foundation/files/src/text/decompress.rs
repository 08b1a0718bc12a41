//! Streaming gzip and zstd decompression. The format is detected by its magic number, not by the file name.

use flate2::{Decompress, FlushDecompress, Status};
use zstd::stream::raw::{Decoder, Operation};

use crate::text::{Error, Result, detect_compression};

/// Decompresses a sequence of gzip members or zstd frames.
pub(crate) struct Decompressor {
    codec: Codec,
    /// Whether a member or frame has started but not ended.
    in_frame: bool,
}

enum Codec {
    Gzip(Decompress),
    Zstd(Decoder<'static>),
}

impl Decompressor {
    /// Creates a decompressor for an input that starts with `head`. Returns `None` if it is not compressed.
    pub(crate) fn detect(head: &[u8]) -> std::io::Result<Option<Self>> {
        let codec = match detect_compression(head) {
            Some("gzip") => gzip_codec(),
            Some(_) => Codec::Zstd(Decoder::new()?),
            None => return Ok(None),
        };
        Ok(Some(Self { codec, in_frame: true }))
    }

    /// Decompresses as much as fits into `out`. Returns the numbers of bytes consumed and produced.
    pub(crate) fn decompress(&mut self, input: &[u8], out: &mut [u8]) -> Result<(usize, usize)> {
        match &mut self.codec {
            Codec::Gzip(_) if !self.in_frame => {
                // Tape drives and some programs pad gzip files with zeros.
                let padding_bytes = input.iter().take_while(|byte| **byte == 0).count();
                if padding_bytes == input.len() {
                    return Ok((padding_bytes, 0));
                }
                *self = Self { codec: gzip_codec(), in_frame: true };
                self.decompress(&input[padding_bytes..], out)
                    .map(|(read, written)| (padding_bytes + read, written))
            }
            Codec::Gzip(member) => {
                let totals_before = (member.total_in(), member.total_out());
                let status = member.decompress(input, out, FlushDecompress::None);
                let status = status.map_err(|error| Error::Corrupt("gzip", error.to_string()))?;
                self.in_frame = status != Status::StreamEnd;
                let delta = |totals_before, now| usize::try_from(now - totals_before).unwrap_or_default();
                Ok((delta(totals_before.0, member.total_in()), delta(totals_before.1, member.total_out())))
            }
            Codec::Zstd(frame) => {
                let step = frame.run_on_buffers(input, out);
                let step = step.map_err(|error| Error::Corrupt("zstd", error.to_string()))?;
                if step.bytes_read + step.bytes_written > 0 {
                    self.in_frame = step.remaining > 0;
                }
                Ok((step.bytes_read, step.bytes_written))
            }
        }
    }

    /// Checks at the end of the input that the last member or frame is complete.
    pub(crate) fn finish(&self) -> Result<()> {
        if !self.in_frame {
            return Ok(());
        }
        match &self.codec {
            Codec::Gzip(_) => Err(Error::Truncated("the gzip file")),
            Codec::Zstd(_) => Err(Error::Truncated("the zstd file")),
        }
    }
}

fn gzip_codec() -> Codec {
    Codec::Gzip(Decompress::new_gzip(15))
}
