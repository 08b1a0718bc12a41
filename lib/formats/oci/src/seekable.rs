//! Random access to a file that may be compressed as a whole.
//!
//! The output of `docker save app | gzip` can be read only sequentially. A finished reader therefore returns
//! its decoder to a pool, and the next reader continues from that position. Reading the layers in order costs
//! one pass in total, not one per layer.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use crate::compression::{Compression, map_decoder_error};
use crate::tar::TarInput;
use crate::walk::too_large;
use crate::{Error, Limits, Result};

/// The size of the decoder pool. It is small because a decoder for `zstd --long` holds 128 MB.
const MAX_IDLE_DECODERS: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct SeekableFile(Arc<SharedFile>);

#[derive(Debug)]
struct SharedFile {
    file: Arc<File>,
    path: PathBuf,
    length: u64,
    compression: Compression,
    idle_decoders: Mutex<Vec<Decoder>>,
}

/// A decoder that has produced the first `pos` uncompressed bytes.
struct Decoder {
    reader: Box<dyn Read + Send>,
    pos: u64,
    max_bytes: u64,
}

impl std::fmt::Debug for Decoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decoder").field("pos", &self.pos).finish_non_exhaustive()
    }
}

impl SeekableFile {
    /// Opens a file. `-` is standard input, which must be a regular file.
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let real_path = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
        let file = File::open(real_path).map_err(Error::io(path))?;
        let metadata = file.metadata().map_err(Error::io(path))?;
        if !metadata.is_file() {
            let reason = "an archive must be a regular file: save it first";
            return Err(Error::Unsupported(format!("{}: {reason}", path.display())));
        }

        let mut magic = [0; 8];
        let length = file.read_at(&mut magic, 0).map_err(Error::io(path))?;
        let compression = Compression::detect(&magic[..length])?;
        let file = Arc::new(file);
        let idle_decoders = Mutex::default();

        Ok(Self(Arc::new(SharedFile {
            file,
            path: path.to_owned(),
            length: metadata.len(),
            compression,
            idle_decoders,
        })))
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.0.compression != Compression::Uncompressed
    }

    /// Returns the underlying file, or an error if it is compressed.
    pub(crate) fn uncompressed_file(&self) -> Result<Arc<File>> {
        if self.0.compression == Compression::Uncompressed {
            return Ok(self.0.file.clone());
        }
        let reason = "compressed as a whole; unpack it first to change it";
        Err(Error::Unsupported(format!("{}: {reason}", self.0.path.display())))
    }

    /// Returns a reader for at most `length` uncompressed bytes, starting at `offset`.
    pub(crate) fn read_range(&self, offset: u64, length: u64) -> Result<Box<dyn Read + Send>> {
        if self.0.compression == Compression::Uncompressed {
            let end = offset.saturating_add(length).min(self.0.length);
            return Ok(Box::new(FileRange { file: self.0.file.clone(), pos: offset, end }));
        }
        let mut decoder = self.take_decoder(offset).map_err(Error::io(&self.0.path))?;
        let skip_bytes = offset - decoder.pos;
        io::copy(&mut decoder.by_ref().take(skip_bytes), &mut io::sink())
            .map_err(|error| map_decoder_error(error, &self.0.path.display().to_string()))?;
        Ok(Box::new(CompressedRange { file: self.clone(), decoder: Some(decoder), remaining_bytes: length }))
    }

    /// Returns a sequential reader from the start of the file, for indexing its entries.
    pub(crate) fn scan(&self) -> Result<SequentialReader> {
        let stream = match self.0.compression {
            Compression::Uncompressed => None,
            _ => Some(BufReader::with_capacity(1 << 18, self.read_range(0, u64::MAX)?)),
        };
        let range = FileRange { file: self.0.file.clone(), pos: 0, end: self.0.length };
        Ok(SequentialReader {
            uncompressed_reader: BufReader::with_capacity(8 << 10, range),
            decoder: stream,
            pos: 0,
        })
    }

    /// Takes the idle decoder that is closest to `offset` without being past it, or creates a new one.
    fn take_decoder(&self, offset: u64) -> io::Result<Decoder> {
        let mut idle_decoders = self.0.idle_decoders.lock().unwrap_or_else(PoisonError::into_inner);
        let closest_decoder = idle_decoders
            .iter()
            .enumerate()
            .filter(|(_, decoder)| decoder.pos <= offset)
            .max_by_key(|(_, decoder)| decoder.pos);
        if let Some((index, _)) = closest_decoder {
            return Ok(idle_decoders.remove(index));
        }

        let range = FileRange { file: self.0.file.clone(), pos: 0, end: self.0.length };
        let reader = self.0.compression.decoder(BufReader::with_capacity(1 << 18, range))?;
        Ok(Decoder { reader, pos: 0, max_bytes: Limits::default().max_uncompressed_bytes(self.0.length) })
    }
}

impl Read for Decoder {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes_read = self.reader.read(buffer)?;
        self.pos += bytes_read as u64;
        if self.pos > self.max_bytes {
            return Err(too_large("an archive, unpacked", format!("{} bytes", self.max_bytes)).into());
        }
        Ok(bytes_read)
    }
}

/// A byte range of a file. It uses positional reads, so it does not move the shared file offset.
struct FileRange {
    file: Arc<File>,
    pos: u64,
    end: u64,
}

impl Read for FileRange {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let max_len =
            usize::try_from(self.end.saturating_sub(self.pos)).unwrap_or(usize::MAX).min(buffer.len());
        let bytes_read = self.file.read_at(&mut buffer[..max_len], self.pos)?;
        self.pos += bytes_read as u64;
        Ok(bytes_read)
    }
}

/// A byte range of a compressed file. Its decoder returns to the pool on drop.
struct CompressedRange {
    file: SeekableFile,
    decoder: Option<Decoder>,
    remaining_bytes: u64,
}

impl Read for CompressedRange {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let max_len = usize::try_from(self.remaining_bytes).unwrap_or(usize::MAX).min(buffer.len());
        let Some(decoder) = &mut self.decoder else { return Ok(0) };
        match decoder.read(&mut buffer[..max_len]) {
            Ok(read) => {
                self.remaining_bytes -= read as u64;
                Ok(read)
            }
            Err(error) => {
                self.decoder = None;
                Err(map_decoder_error(error, &self.file.0.path.display().to_string()).into())
            }
        }
    }
}

impl Drop for CompressedRange {
    fn drop(&mut self) {
        if let Some(decoder) = self.decoder.take() {
            let mut idle_decoders = self.file.0.idle_decoders.lock().unwrap_or_else(PoisonError::into_inner);
            // Layers are read in order, so the next reader needs the newest decoder. Evict the oldest.
            if idle_decoders.len() == MAX_IDLE_DECODERS {
                idle_decoders.remove(0);
            }
            idle_decoders.push(decoder);
        }
    }
}

/// A sequential reader of the entire file, which skips by seeking if the file is not compressed.
pub(crate) struct SequentialReader {
    uncompressed_reader: BufReader<FileRange>,
    decoder: Option<BufReader<Box<dyn Read + Send>>>,
    pub(crate) pos: u64,
}

impl BufRead for SequentialReader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        match &mut self.decoder {
            Some(decoder) => decoder.fill_buf(),
            None => self.uncompressed_reader.fill_buf(),
        }
    }

    fn consume(&mut self, amount: usize) {
        self.pos += amount as u64;
        match &mut self.decoder {
            Some(decoder) => decoder.consume(amount),
            None => self.uncompressed_reader.consume(amount),
        }
    }
}

impl Read for SequentialReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes_read = self.fill_buf()?.read(buffer)?;
        self.consume(bytes_read);
        Ok(bytes_read)
    }
}

impl TarInput for SequentialReader {
    fn skip_bytes(&mut self, count: u64) -> io::Result<u64> {
        let buffered_bytes = self.uncompressed_reader.buffer().len() as u64;
        if self.decoder.is_none() && count > buffered_bytes {
            self.uncompressed_reader.consume(self.uncompressed_reader.buffer().len());
            let range = self.uncompressed_reader.get_mut();
            let seek_bytes = (count - buffered_bytes).min(range.end.saturating_sub(range.pos));
            range.pos += seek_bytes;
            self.pos += buffered_bytes + seek_bytes;
            return Ok(buffered_bytes + seek_bytes);
        }

        let mut remaining_bytes = count;
        while remaining_bytes > 0 {
            let step = self.fill_buf()?.len().min(usize::try_from(remaining_bytes).unwrap_or(usize::MAX));
            if step == 0 {
                break;
            }
            self.consume(step);
            remaining_bytes -= step as u64;
        }
        Ok(count - remaining_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_decoder_pool_is_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.tar.zst");
        std::fs::write(&path, zstd::encode_all(&[7_u8; 1000][..], 1).unwrap()).unwrap();
        let file = SeekableFile::open(&path).unwrap();
        for offset in (0..9).rev() {
            let mut bytes = Vec::new();
            file.read_range(offset * 100, 10).unwrap().read_to_end(&mut bytes).unwrap();
            assert_eq!(bytes, [7_u8; 10]);
        }
        assert_eq!(file.0.idle_decoders.lock().unwrap().len(), MAX_IDLE_DECODERS);
    }
}
