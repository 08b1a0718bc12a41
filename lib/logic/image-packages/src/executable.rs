//! Finds packages in Go and Rust executables, and the versions of runtimes.
//!
//! Executables can be the largest files of an image, so they are scanned as a stream, which suffices for the
//! build information of Go 1.18 and later. Executables that need random access are flagged, and read in a
//! second pass over the layer.

use std::io::{self, BufRead, Read};
use std::ops::Range;

use memchr::memmem;
use sbom::Runtime;

use crate::bytes::{ByteOrder, slice_at, u16_at, u32_at, usize_at};
use crate::golang::{self, BuildInfo};
use crate::runtime::{self, Probe};
use crate::{cargo, file_scan::FileScan};

/// The result of scanning an executable as a stream.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StreamScan {
    /// The file has no package information.
    Nothing,
    /// The file is a Go executable with inline build information.
    Go(BuildInfo),
    /// The file may be a Go or Rust executable, and must be loaded completely.
    NeedsFullRead,
    /// The file has the name of a runtime's executable, and this version if one was found.
    Runtime(Runtime, Option<String>),
}

/// The prefix of a file that contains the ELF program headers in all but unusual cases.
const HEADER_BYTES: usize = 4096;
const WINDOW_BYTES: usize = 256 << 10;
/// The most build information markers to inspect while streaming. Each one buffers part of the file.
const MAX_MARKERS: usize = 16;

/// Scans a file that may be an executable, without holding all of it in memory.
pub(crate) fn scan_stream(content: &mut impl BufRead, probe: Option<Probe<'_>>) -> io::Result<StreamScan> {
    let mut window = Window { content, bytes: Vec::new(), offset: 0, is_at_eof: false };
    window.fill_to(4)?;
    // The magic numbers of ELF, PE and 64-bit Mach-O.
    if ![&b"\x7fELF"[..], b"MZ", b"\xcf\xfa\xed\xfe"].iter().any(|magic| window.bytes.starts_with(magic)) {
        return Ok(StreamScan::Nothing);
    }

    window.fill_to(HEADER_BYTES)?;
    let data_segment = data_segment_range(&window.bytes);
    let go_finder = memmem::Finder::new(golang::BUILD_INFO_MAGIC);
    // The name of the section in which cargo-auditable lists the crates.
    let rust_finder = memmem::Finder::new(b"\0.dep-v0\0");

    // A marker outside the data segment belongs to an embedded program or to a scanner's string constant, so
    // it is only a fallback.
    let mut fallback = StreamScan::Nothing;
    let mut markers_inspected = 0;
    let mut is_launcher = false;
    loop {
        window.fill_to(WINDOW_BYTES)?;
        if let Some(probe) = probe
            && let Some(version) = probe.find_version(&window.bytes)
        {
            return Ok(StreamScan::Runtime(probe.runtime, Some(version)));
        }

        is_launcher |= probe.is_some_and(|probe| probe.is_launcher(&window.bytes));
        let mut search_start = 0;
        while let Some(index) =
            go_finder.find(&window.bytes[search_start..]).map(|index| index + search_start)
        {
            let file_offset = window.offset + index as u64;
            let mut marker_scan = StreamScan::Nothing;
            if file_offset.is_multiple_of(16) {
                if markers_inspected == MAX_MARKERS {
                    return Ok(StreamScan::NeedsFullRead);
                }
                markers_inspected += 1;
                marker_scan = window.read_build_info(index)?;
            }

            if marker_scan != StreamScan::Nothing && data_segment.contains(&file_offset) {
                return Ok(marker_scan);
            }
            if fallback == StreamScan::Nothing {
                fallback = marker_scan;
            }
            search_start = index + 1;
        }

        if rust_finder.find(&window.bytes).is_some() {
            fallback = StreamScan::NeedsFullRead;
        }
        if window.is_at_eof {
            break;
        }
        window.advance();
    }

    let probe = if fallback == StreamScan::Nothing && !is_launcher { probe } else { None };
    Ok(probe.map_or(fallback, |probe| StreamScan::Runtime(probe.runtime, None)))
}

/// Returns the packages of an executable that is completely in memory.
pub(crate) fn scan_in_memory(path: &str, file: &[u8]) -> FileScan {
    match golang::parse_executable(file) {
        Some(build_info) => golang::scan_build_info(path, &build_info),
        None => FileScan::from_result(path, cargo::parse_auditable(path, file)),
    }
}

/// A sliding window over a streamed file.
struct Window<'a, R> {
    content: &'a mut R,
    bytes: Vec<u8>,
    offset: u64,
    is_at_eof: bool,
}

impl<R: BufRead> Window<'_, R> {
    /// Reads until the window holds `len` bytes or the file ends.
    fn fill_to(&mut self, len: usize) -> io::Result<()> {
        let missing_bytes = len.saturating_sub(self.bytes.len());
        let bytes_read = self.content.take(missing_bytes as u64).read_to_end(&mut self.bytes)?;
        self.is_at_eof = bytes_read < missing_bytes;
        Ok(())
    }

    /// Discards all but the last bytes, in which a marker or a version could start.
    fn advance(&mut self) {
        let discarded_bytes = self.bytes.len().saturating_sub(runtime::CONTEXT_BYTES);
        self.bytes.drain(..discarded_bytes);
        self.offset += discarded_bytes as u64;
    }

    /// Parses the Go build information at `index` in the window, reading on as far as its strings extend.
    fn read_build_info(&mut self, index: usize) -> io::Result<StreamScan> {
        let mut lookahead = 64 << 10;
        loop {
            self.fill_to(index + lookahead)?;
            let info_bytes = &self.bytes[index..];
            if let Some(build_info) = golang::parse_inline(info_bytes) {
                return Ok(StreamScan::Go(build_info));
            }
            if golang::uses_pointers(info_bytes) {
                return Ok(StreamScan::NeedsFullRead);
            }
            if self.is_at_eof || lookahead >= golang::MAX_BUILD_INFO_BYTES {
                return Ok(StreamScan::Nothing);
            }
            lookahead *= 2;
        }
    }
}

/// Returns the file range of the data segment, or the whole file if it is not ELF.
fn data_segment_range(head: &[u8]) -> Range<u64> {
    if !head.starts_with(b"\x7fELF") {
        return 0..u64::MAX;
    }
    writable_segment(head).unwrap_or(0..0)
}

/// Finds the file range of the writable segment in the ELF program headers.
fn writable_segment(head: &[u8]) -> Option<Range<u64>> {
    // `EI_DATA` and `EI_CLASS`.
    let order = if head.get(5)? == &2 { ByteOrder::Big } else { ByteOrder::Little };
    let is_64_bit = head.get(4)? == &2;
    let read_u64 = |bytes: &[u8], offset: usize| {
        let (low, high) = if order == ByteOrder::Big { (4, 0) } else { (0, 4) };
        Some(
            u64::from(u32_at(bytes, offset + high, order)?) << 32
                | u64::from(u32_at(bytes, offset + low, order)?),
        )
    };

    // `e_phoff`, `e_phentsize` and `e_phnum`.
    let (table_offset, entry_size, count) = if is_64_bit {
        (usize::try_from(read_u64(head, 32)?).ok()?, u16_at(head, 54, order)?, u16_at(head, 56, order)?)
    } else {
        (usize_at(head, 28, order)?, u16_at(head, 42, order)?, u16_at(head, 44, order)?)
    };
    (0..count)
        .filter_map(|index| slice_at(head, table_offset.checked_add(index * entry_size)?, entry_size))
        .find_map(|header| {
            // `p_flags`, `p_offset` and `p_filesz`.
            let (flags, offset, segment_size) = if is_64_bit {
                (u32_at(header, 4, order)?, read_u64(header, 8)?, read_u64(header, 32)?)
            } else {
                let read_u32 = |offset| u32_at(header, offset, order).map(u64::from);
                (u32_at(header, 24, order)?, read_u32(4)?, read_u32(16)?)
            };
            // `PT_LOAD`, writable and not executable.
            if u32_at(header, 0, order)? == 1 && flags & 3 == 2 {
                Some(offset..offset.saturating_add(segment_size))
            } else {
                None
            }
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_without_a_version_is_named_unless_it_starts_the_library() {
        let notes = |path, content: &[u8]| match scan_stream(&mut &*content, Probe::for_path(path)).unwrap() {
            StreamScan::Runtime(runtime, None) => runtime::scan_result(runtime, None, path).harmless.len(),
            _ => 0,
        };
        assert_eq!(notes("bin/node", b"\x7fELF\0libc.so.6\0"), 1);
        assert_eq!(notes("bin/node", b"\x7fELF\0libnode.so.108\0"), 0);
        assert_eq!(notes("lib/libnode.so.108", b"\x7fELF\0libnode.so.108\0"), 1);
    }

    #[test]
    fn stops_streaming_after_too_many_markers() {
        let marker = [golang::BUILD_INFO_MAGIC, &[8, 2]].concat();
        let file = [b"\x7fELF".as_slice(), &[0; 4092], &marker.repeat(100)].concat();
        assert_eq!(scan_stream(&mut file.as_slice(), None).unwrap(), StreamScan::NeedsFullRead);
    }
}
