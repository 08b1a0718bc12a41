//! A streaming tar reader.
//!
//! ```text
//! header, 512 bytes | content, padded to 512 | header | … | 1024 zero bytes
//! ```
//!
//! The reader follows Go's archive/tar, which container runtimes use: any disagreement between the two would
//! let an image hide files from a scan. Long names are stored in extension entries before the entry that they
//! describe, in GNU (`L`, `K`) or PAX (`x`, see pax(1)) format.

use std::io::{self, BufRead, Read};
use std::ops::Range;

pub(crate) use archive::tar_header::BLOCK_BYTES;
use archive::tar_header::{GID, MODE, SIZE, TYPE_FLAG, UID, until_nul};

use crate::sparse::{self, SparseMap};
use crate::{Error, Result};

/// The maximum size of an extension entry, which may hold extended attributes.
const MAX_EXTENSION_BYTES: u64 = 1 << 20;

/// The header field with the target of a link.
const LINK_NAME: Range<usize> = 157..257;
/// The header fields of an old GNU sparse file (type `S`): its first segments, whether blocks with more follow, and
/// its size with the holes.
const SPARSE_SEGMENTS: Range<usize> = 386..482;
const SPARSE_IS_EXTENDED: usize = 482;
const SPARSE_REAL_SIZE: Range<usize> = 483..495;
/// The length of the segments in each of those blocks. The byte after them says whether another block follows.
const SPARSE_BLOCK_SEGMENTS_BYTES: usize = 504;

/// A buffered input for the tar reader that can skip bytes.
pub(crate) trait TarInput: BufRead {
    /// Skips `count` bytes, or fewer at the end of the input. Returns the number skipped.
    fn skip_bytes(&mut self, count: u64) -> io::Result<u64> {
        let mut remaining_bytes = count;
        while remaining_bytes > 0 {
            let buffered_bytes = self.fill_buf()?.len();
            if buffered_bytes == 0 {
                break;
            }
            let step = buffered_bytes.min(usize::try_from(remaining_bytes).unwrap_or(usize::MAX));
            self.consume(step);
            remaining_bytes -= step as u64;
        }

        Ok(count - remaining_bytes)
    }
}

impl TarInput for &[u8] {}

/// Reads the entries of a tar stream in order.
#[derive(Debug)]
pub(crate) struct TarReader<I> {
    pub(crate) input: I,
    /// The path of the current entry as stored; `link` is its link target.
    pub(crate) path: Vec<u8>,
    pub(crate) link: Vec<u8>,
    /// The unread content bytes of the current entry; `padding` bytes follow them.
    unread_content_bytes: u64,
    padding: u64,
    /// The content of the most recent extension entry.
    extension_buffer: Vec<u8>,
}

/// The header fields of a tar entry, with extensions applied.
#[derive(Debug)]
pub(crate) struct TarEntry {
    /// The type flag: `0` a file, `1` a hard link, `2` a symbolic link, `5` a directory, …
    pub(crate) type_flag: u8,
    /// The size of the file, holes included.
    pub(crate) size: u64,
    pub(crate) mode: u32,
    /// The user ID and group ID.
    pub(crate) owner: (u32, u32),
    pub(crate) capabilities: Vec<u8>,
    /// The map of data segments, if the file is sparse.
    pub(crate) sparse_map: Option<SparseMap>,
}

/// The header overrides collected from the extension entries before an entry.
#[derive(Debug, Default)]
struct Extensions {
    is_present: bool,
    /// The GNU long names, which take precedence over the PAX ones.
    long_path: Option<Vec<u8>>,
    long_link: Option<Vec<u8>>,
    path: Option<Vec<u8>>,
    link: Option<Vec<u8>>,
    size: Option<u64>,
    uid: Option<u64>,
    gid: Option<u64>,
    capabilities: Vec<u8>,
    sparse: sparse::PaxSparseRecords,
}

impl<I: TarInput> TarReader<I> {
    pub(crate) fn new(input: I) -> Self {
        Self {
            input,
            path: Vec::new(),
            link: Vec::new(),
            unread_content_bytes: 0,
            padding: 0,
            extension_buffer: Vec::new(),
        }
    }

    /// Returns the next entry, skipping any unread content of the current one.
    pub(crate) fn next_entry(&mut self) -> Result<Option<TarEntry>> {
        self.skip_remaining()?;
        let mut extensions = Extensions::default();
        loop {
            let Some(header) = self.read_header()? else {
                return if extensions.is_present {
                    Err(malformed_tar("announces an entry that is missing"))
                } else {
                    Ok(None)
                };
            };

            let size = parse_numeric(&header[SIZE])?;
            match header[TYPE_FLAG] {
                b'L' => extensions.long_path = non_empty(until_nul(self.read_extension(size)?)),
                b'K' => extensions.long_link = non_empty(until_nul(self.read_extension(size)?)),
                // A PAX header replaces any earlier one.
                b'x' => {
                    let Extensions { long_path, long_link, .. } = extensions;
                    extensions = Extensions { long_path, long_link, ..Extensions::default() };
                    extensions.parse_pax_records(self.read_extension(size)?)?;
                }
                // A PAX global header holds only comments. Go treats it as an entry, so it consumes all
                // pending extensions.
                b'g' => {
                    self.start_content(size);
                    self.skip_remaining()?;
                    extensions = Extensions::default();
                    continue;
                }
                _ => return self.parse_entry(&header, extensions).map(Some),
            }

            extensions.is_present = true;
        }
    }

    /// Returns the number of unread content bytes of the current entry.
    pub(crate) fn remaining_bytes(&self) -> u64 {
        self.unread_content_bytes
    }

    /// Returns a reader for the content of the current entry.
    pub(crate) fn body(&mut self) -> EntryBody<'_, I> {
        EntryBody(self)
    }

    fn parse_entry(&mut self, header: &[u8; BLOCK_BYTES], mut extensions: Extensions) -> Result<TarEntry> {
        let mut type_flag = header[TYPE_FLAG];
        let stored_size = extensions.size.map_or_else(|| parse_numeric(&header[SIZE]), Ok)?;

        // Links, devices and directories have no content, regardless of their size field.
        self.start_content(if matches!(type_flag, b'1'..=b'6') { 0 } else { stored_size });
        let is_pax_sparse = type_flag != b'S' && extensions.sparse.is_sparse();
        let name = extensions.sparse.name.take().filter(|_| is_pax_sparse);
        let mut sparse_map = None;
        let mut size = self.unread_content_bytes;
        if type_flag == b'S' {
            size = parse_numeric(&header[SPARSE_REAL_SIZE])?;
            sparse_map = Some(self.read_old_gnu_sparse_map(header, size)?);
        } else if is_pax_sparse {
            let map = extensions.sparse.into_sparse_map(&mut self.body())?;
            size = map.size;
            sparse_map = Some(map);
        }

        self.path.clear();
        match name.or(extensions.long_path).or(extensions.path) {
            Some(path) => self.path.extend_from_slice(&path),
            None => archive::tar_header::append_path(header, &mut self.path),
        }

        self.link.clear();
        let link = extensions.long_link.or(extensions.link);
        self.link.extend_from_slice(link.as_deref().unwrap_or(until_nul(&header[LINK_NAME])));
        if matches!(type_flag, 0 | b'0' | b'7' | b'S') {
            // In old tar formats, a trailing slash marks a directory.
            type_flag = if type_flag == 0 && self.path.ends_with(b"/") { b'5' } else { b'0' };
        }

        let mode = u32::try_from(parse_numeric(&header[MODE])? & 0o7777).unwrap_or(0);
        // An invalid user or group ID becomes `u32::MAX`.
        let parse_id = |pax_value: Option<u64>, field: &[u8]| {
            let number = pax_value.or_else(|| parse_numeric(field).ok());
            number.and_then(|number| u32::try_from(number).ok()).unwrap_or(u32::MAX)
        };
        let owner = (parse_id(extensions.uid, &header[UID]), parse_id(extensions.gid, &header[GID]));
        Ok(TarEntry { type_flag, size, mode, owner, capabilities: extensions.capabilities, sparse_map })
    }

    /// Reads an old GNU sparse map: four segments in the header, and more in the blocks after it.
    fn read_old_gnu_sparse_map(&mut self, header: &[u8; BLOCK_BYTES], size: u64) -> Result<SparseMap> {
        let mut segments = Vec::new();
        let mut is_extended = header[SPARSE_IS_EXTENDED] != 0;
        sparse::parse_old_gnu_segments(&header[SPARSE_SEGMENTS], &mut segments)?;
        while is_extended {
            let mut block = [0; BLOCK_BYTES];
            self.input.read_exact(&mut block).map_err(map_eof_to_truncated)?;
            sparse::parse_old_gnu_segments(&block[..SPARSE_BLOCK_SEGMENTS_BYTES], &mut segments)?;
            is_extended = block[SPARSE_BLOCK_SEGMENTS_BYTES] != 0;
        }
        SparseMap::new(segments, size, self.unread_content_bytes)
    }

    /// Reads and verifies the next header. Returns `None` at the zero blocks or at the end of the input.
    fn read_header(&mut self) -> Result<Option<[u8; BLOCK_BYTES]>> {
        let Some(header) = self.read_block()? else { return Ok(None) };
        if header.iter().all(|&byte| byte == 0) {
            return match self.read_block()? {
                Some(second) if second.iter().any(|&byte| byte != 0) => {
                    Err(malformed_tar("continues after its end"))
                }
                _ => Ok(None),
            };
        }

        if !archive::tar_header::is_intact(&header) {
            return Err(malformed_tar("has an invalid header"));
        }
        Ok(Some(header))
    }

    fn read_block(&mut self) -> Result<Option<[u8; BLOCK_BYTES]>> {
        let mut block = [0; BLOCK_BYTES];
        let buffered_bytes = self.input.fill_buf()?;
        if buffered_bytes.is_empty() {
            return Ok(None);
        }
        if let Some(chunk) = buffered_bytes.first_chunk::<BLOCK_BYTES>() {
            block = *chunk;
            self.input.consume(BLOCK_BYTES);
        } else {
            self.input.read_exact(&mut block).map_err(map_eof_to_truncated)?;
        }

        Ok(Some(block))
    }

    /// Reads the content of an extension entry, which describes the next entry.
    fn read_extension(&mut self, size: u64) -> Result<&[u8]> {
        if size > MAX_EXTENSION_BYTES {
            return Err(Error::TooLarge { subject: "the name of a tar entry".into(), limit: "1 MiB".into() });
        }
        self.start_content(size);
        let mut records = std::mem::take(&mut self.extension_buffer);
        records.clear();
        self.body().read_to_end(&mut records)?;
        self.extension_buffer = records;
        self.skip_remaining()?;
        Ok(&self.extension_buffer)
    }

    fn start_content(&mut self, size: u64) {
        self.unread_content_bytes = size;
        self.padding = archive::tar_header::padding_bytes(size);
    }

    fn skip_remaining(&mut self) -> Result<()> {
        let skip_len = self.unread_content_bytes.saturating_add(self.padding);
        let skipped_bytes = if skip_len == 0 { 0 } else { self.input.skip_bytes(skip_len)? };
        // The padding of the last entry may be missing.
        if skipped_bytes < self.unread_content_bytes {
            return Err(map_eof_to_truncated(io::ErrorKind::UnexpectedEof.into()));
        }
        self.unread_content_bytes = 0;
        self.padding = 0;
        Ok(())
    }
}

/// A reader for the stored content of the current entry.
pub(crate) struct EntryBody<'a, I>(&'a mut TarReader<I>);

impl<I: TarInput> Read for EntryBody<'_, I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let max_len = usize::try_from(self.0.unread_content_bytes).unwrap_or(usize::MAX).min(buffer.len());
        if max_len == 0 {
            return Ok(0);
        }

        let bytes_read = self.0.input.read(&mut buffer[..max_len])?;
        self.0.unread_content_bytes -= bytes_read as u64;
        if bytes_read == 0 {
            Err(map_eof_to_truncated(io::ErrorKind::UnexpectedEof.into()).into())
        } else {
            Ok(bytes_read)
        }
    }
}

impl<I: TarInput> BufRead for EntryBody<'_, I> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.0.unread_content_bytes == 0 {
            return Ok(&[]);
        }
        let buffered_bytes = self.0.input.fill_buf()?;
        if buffered_bytes.is_empty() {
            return Err(map_eof_to_truncated(io::ErrorKind::UnexpectedEof.into()).into());
        }
        Ok(&buffered_bytes
            [..buffered_bytes.len().min(usize::try_from(self.0.unread_content_bytes).unwrap_or(usize::MAX))])
    }

    fn consume(&mut self, amount: usize) {
        self.0.unread_content_bytes -= amount as u64;
        self.0.input.consume(amount);
    }
}

impl Extensions {
    /// Parses PAX records: `LENGTH KEY=VALUE` and a newline. The length includes itself and the newline.
    fn parse_pax_records(&mut self, mut records: &[u8]) -> Result<()> {
        while !records.is_empty() && records[0] != 0 {
            let (key, value, rest) =
                split_pax_record(records).ok_or_else(|| malformed_tar("has a broken extension"))?;
            records = rest;

            match key {
                b"path" => self.path = non_empty(value),
                b"linkpath" => self.link = non_empty(value),
                b"size" if value.is_empty() => self.size = None,
                b"size" => {
                    self.size =
                        Some(parse_decimal(value).ok_or_else(|| malformed_tar("has an invalid size"))?);
                }
                b"uid" => self.uid = parse_decimal(value),
                b"gid" => self.gid = parse_decimal(value),
                b"SCHILY.xattr.security.capability" => value.clone_into(&mut self.capabilities),
                _ => {
                    if let Some(key) = key.strip_prefix(b"GNU.sparse.") {
                        self.sparse.apply_record(key, value)?;
                    }
                }
            }
        }

        Ok(())
    }
}

/// Returns the name unless it is empty. An empty name does not override the header's.
pub(crate) fn non_empty(name: &[u8]) -> Option<Vec<u8>> {
    Some(name.to_owned()).filter(|name| !name.is_empty())
}

fn split_pax_record(records: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let space_index = records.iter().take(20).position(|&byte| byte == b' ')?;
    let length = usize::try_from(parse_decimal(&records[..space_index])?).ok()?;
    let line = records.get(space_index + 1..length)?.strip_suffix(b"\n")?;
    let equals_index = line.iter().position(|&byte| byte == b'=')?;
    Some((&line[..equals_index], &line[equals_index + 1..], &records[length..]))
}

pub(crate) fn parse_decimal(text: &[u8]) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

pub(crate) fn parse_numeric(field: &[u8]) -> Result<u64> {
    archive::tar_header::parse_number(field).ok_or_else(|| malformed_tar("has an invalid number"))
}

pub(crate) fn malformed_tar(reason: &str) -> Error {
    Error::Unreadable(format!("a tar file {reason}"))
}

fn map_eof_to_truncated(error: io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => Error::Truncated("a tar file".into()),
        _ => error.into(),
    }
}
