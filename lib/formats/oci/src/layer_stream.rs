//! Streams a layer through two threads: one reads and decompresses, the other hashes and visits the entries.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::mpsc::{Receiver, SyncSender, channel, sync_channel};
use std::thread;

use crate::compression::{Compression, map_decoder_error};
use crate::entry::{Entry, EntryContent, Limits};
use crate::tar::{TarInput, TarReader};
use crate::walk::{too_large, walk_tar};
use crate::{BlobStore, Descriptor, Digest, Error, Hasher, LayerOutline, Result, VerifyingReader};

/// The size of the chunks passed between the threads.
const CHUNK_BYTES: usize = 256 << 10;
const MAX_QUEUED_CHUNKS: usize = 4;

/// Walks a layer blob of a store. On success, both the blob digest and the diff ID are verified.
pub(crate) fn walk_blob(
    store: &dyn BlobStore,
    blob: &Descriptor,
    diff_id: &Digest,
    limits: &Limits,
    visit: impl FnMut(&Entry<'_>, &mut EntryContent<'_>) -> Result<()>,
) -> Result<LayerOutline> {
    let (compression, blob_stream) = Compression::peek(store.open_blob(blob, 0)?)?;
    // An uncompressed blob equals its tar stream, so the consumer hashes it once for both digests.
    let shares_digest =
        compression == Compression::Uncompressed && blob.digest.algorithm() == diff_id.algorithm();
    let (chunk_sender, chunks) = sync_channel(MAX_QUEUED_CHUNKS);
    let (recycle_sender, recycled_buffers) = channel();

    thread::scope(|scope| {
        scope.spawn(move || {
            decompress_blob(blob_stream, compression, shares_digest, blob, &chunk_sender, &recycled_buffers);
        });

        let mut stream = LayerStream {
            chunks,
            recycle_sender,
            chunk: Vec::new(),
            pos: 0,
            total_bytes: 0,
            max_bytes: limits.max_uncompressed_bytes(blob.size),
            hasher: Hasher::new(diff_id.algorithm()),
        };

        let walk_result = walk_tar(&mut TarReader::new(&mut stream), limits, visit);
        // Drain the stream after a tar error too: a digest mismatch explains a corrupt blob better.
        let is_malformed = matches!(walk_result, Err(Error::Unreadable(_) | Error::Truncated(_)));
        let drain_result = if walk_result.is_ok() || is_malformed {
            stream.skip_bytes(u64::MAX).map_err(Error::from)
        } else {
            Ok(0)
        };
        let outline = drain_result.and(walk_result.map_err(|error| add_blob_context(error, blob)))?;
        stream.verify(diff_id, shares_digest.then_some(blob))?;
        Ok(outline)
    })
}

fn add_blob_context(error: Error, blob: &Descriptor) -> Error {
    match error {
        Error::Unreadable(reason) => Error::Unreadable(format!("{}: {reason}", blob.digest)),
        Error::Truncated(_) => Error::Truncated(blob.digest.to_string()),
        Error::TooLarge { subject, limit } => {
            Error::TooLarge { subject: format!("{}: {subject}", blob.digest), limit }
        }
        other => other,
    }
}

type ChunkResult = io::Result<Vec<u8>>;

/// Sends the uncompressed bytes until the stream ends or the receiver is dropped.
fn decompress_blob(
    blob_stream: impl Read + Send,
    compression: Compression,
    shares_digest: bool,
    blob: &Descriptor,
    chunk_sender: &SyncSender<ChunkResult>,
    recycled_buffers: &Receiver<Vec<u8>>,
) {
    if shares_digest {
        let _ = send_chunks(blob_stream, chunk_sender, recycled_buffers)
            .map_err(|error| chunk_sender.send(Err(error)));
        return;
    }

    let mut blob_stream = BufReader::with_capacity(CHUNK_BYTES, VerifyingReader::new(blob_stream, blob));
    let send_result = compression
        .decoder(&mut blob_stream)
        .and_then(|stream| send_chunks(stream, chunk_sender, recycled_buffers));

    // Read any trailing bytes to verify the digest. A mismatch takes precedence over other errors.
    let has_receiver = !matches!(send_result, Ok(false));
    let drain_result =
        if has_receiver { io::copy(&mut blob_stream, &mut io::sink()).map(|_| ()) } else { Ok(()) };
    if let Err(error) = drain_result.and(send_result) {
        let _ = chunk_sender.send(Err(map_decoder_error(error, blob.digest.as_str()).into()));
    }
}

/// Sends the stream in chunks. Returns `false` if the receiver was dropped before the end.
fn send_chunks(
    mut stream: impl Read,
    chunk_sender: &SyncSender<ChunkResult>,
    recycled_buffers: &Receiver<Vec<u8>>,
) -> io::Result<bool> {
    loop {
        let mut chunk = recycled_buffers.try_recv().unwrap_or_default();
        chunk.resize(CHUNK_BYTES, 0);
        let mut length = 0;
        while length < CHUNK_BYTES {
            match stream.read(&mut chunk[length..]) {
                Ok(0) => break,
                Ok(read) => length += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }

        chunk.truncate(length);
        if length == 0 {
            return Ok(true);
        }
        if chunk_sender.send(Ok(chunk)).is_err() {
            return Ok(false);
        }
    }
}

/// The receiving side: yields the uncompressed bytes and hashes them.
struct LayerStream {
    chunks: Receiver<ChunkResult>,
    recycle_sender: std::sync::mpsc::Sender<Vec<u8>>,
    chunk: Vec<u8>,
    pos: usize,
    total_bytes: u64,
    max_bytes: u64,
    hasher: Hasher,
}

impl LayerStream {
    /// Verifies the received bytes against the diff ID and, for an uncompressed blob, against its descriptor.
    fn verify(self, diff_id: &Digest, blob: Option<&Descriptor>) -> Result<()> {
        if let Some(blob) = blob.filter(|blob| self.total_bytes < blob.size) {
            return Err(Error::Truncated(blob.digest.to_string()));
        }

        let actual_digest = self.hasher.finalize();
        match std::iter::once(diff_id)
            .chain(blob.map(|blob| &blob.digest))
            .find(|digest| **digest != actual_digest)
        {
            Some(expected) => Err(Error::DigestMismatch { expected: expected.clone(), found: actual_digest }),
            None => Ok(()),
        }
    }
}

impl BufRead for LayerStream {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.pos == self.chunk.len()
            && let Ok(chunk) = self.chunks.recv()
        {
            let _ = self.recycle_sender.send(std::mem::replace(&mut self.chunk, chunk?));
            self.pos = 0;
            self.total_bytes += self.chunk.len() as u64;
            if self.total_bytes > self.max_bytes {
                return Err(too_large("unpacked", format!("{} bytes", self.max_bytes)).into());
            }
            self.hasher.update(&self.chunk);
        }

        Ok(&self.chunk[self.pos..])
    }

    fn consume(&mut self, amount: usize) {
        self.pos += amount;
    }
}

impl Read for LayerStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes_read = self.fill_buf()?.read(buffer)?;
        self.consume(bytes_read);
        Ok(bytes_read)
    }
}

impl TarInput for LayerStream {}
impl TarInput for &mut LayerStream {}
