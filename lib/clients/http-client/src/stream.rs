//! Streams a request body from a blocking reader.

use std::future::poll_fn;
use std::io::{self, ErrorKind, Read};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// The chunk size, large enough to keep the connection busy while the next chunk is read.
const CHUNK_BYTES: u64 = 256 << 10;
/// The maximum number of chunks that wait for the connection.
const MAX_QUEUED_CHUNKS: usize = 2;

/// The receiving end of a streamed body, which the connection polls.
#[derive(Debug)]
pub(crate) struct ChannelBody {
    chunks: Receiver<Bytes>,
    remaining_bytes: u64,
}

pub(crate) fn channel_body(length: u64) -> (Sender<Bytes>, reqwest::Body) {
    let (sender, chunks) = channel(MAX_QUEUED_CHUNKS);
    (sender, reqwest::Body::wrap(ChannelBody { chunks, remaining_bytes: length }))
}

/// Reads the next chunk of a body that has `remaining` bytes to go.
pub(crate) fn read_chunk(body: &mut dyn Read, remaining: u64) -> io::Result<Bytes> {
    let chunk_bytes = remaining.min(CHUNK_BYTES);
    let mut chunk = Vec::with_capacity(usize::try_from(chunk_bytes).unwrap_or_default());
    body.take(chunk_bytes).read_to_end(&mut chunk)?;
    if (chunk.len() as u64) < chunk_bytes {
        return Err(io::Error::new(ErrorKind::UnexpectedEof, "it is shorter than announced"));
    }
    Ok(chunk.into())
}

/// Queues a chunk while driving `request`, and returns the response if that arrives first.
pub(crate) async fn send_chunk<C: Future + Unpin>(
    sender: &Sender<Bytes>,
    chunk: Bytes,
    request: &mut C,
) -> Option<C::Output> {
    let mut send_future = pin!(sender.send(chunk));
    poll_fn(|context| match Pin::new(&mut *request).poll(context) {
        Poll::Ready(response) => Poll::Ready(Some(response)),
        // The chunk was queued or the receiver is gone; in the latter case the request reports the error.
        Poll::Pending => send_future.as_mut().poll(context).map(|_| None),
    })
    .await
}

impl Body for ChannelBody {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        let chunk = ready!(self.chunks.poll_recv(context));
        Poll::Ready(chunk.map(|chunk| {
            self.remaining_bytes = self.remaining_bytes.saturating_sub(chunk.len() as u64);
            Ok(Frame::data(chunk))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining_bytes == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.remaining_bytes)
    }
}
