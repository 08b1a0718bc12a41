//! Replaces `decompress` in the demo's minimal build, which reads no compressed input.

use std::io;

use fault::{FailureReason, HintedError};

use crate::text::{Result, detect_compression};

pub(crate) enum Decompressor {}

impl Decompressor {
    pub(crate) fn detect(head: &[u8]) -> io::Result<Option<Self>> {
        let Some(format) = detect_compression(head) else { return Ok(None) };
        let reason = HintedError::from_fault(&FailureReason::not_in_minimal_build(format));
        Err(io::Error::new(io::ErrorKind::InvalidData, reason))
    }

    pub(crate) fn decompress(&mut self, _: &[u8], _: &mut [u8]) -> Result<(usize, usize)> {
        match *self {}
    }

    pub(crate) fn finish(&self) -> Result<()> {
        match *self {}
    }
}
