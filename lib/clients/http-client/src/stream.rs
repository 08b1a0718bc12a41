//! A body that is read while it is sent.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io::{self, ErrorKind, Read};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// How much is read at once, bytes: enough for the connection to be busy meanwhile.
const PIECE_BYTES: u64 = 256 << 10;
/// How many pieces may wait for the connection.
const WAITING: usize = 2;

/// The far end of a body.
#[derive(Debug)]
pub(crate) struct Sent {
    pieces: Receiver<Bytes>,
    left: u64,
}

/// Both ends of a body of this length.
pub(crate) fn body(length: u64) -> (Sender<Bytes>, reqwest::Body) {
    let (near, pieces) = channel(WAITING);
    (near, reqwest::Body::wrap(Sent { pieces, left: length }))
}

/// The next piece of a body of which `left` bytes are still to come.
pub(crate) fn read(body: &mut dyn Read, left: u64) -> io::Result<Bytes> {
    let wanted = left.min(PIECE_BYTES);
    let mut piece = Vec::with_capacity(usize::try_from(wanted).unwrap_or_default());
    body.take(wanted).read_to_end(&mut piece)?;
    if (piece.len() as u64) < wanted {
        return Err(io::Error::new(ErrorKind::UnexpectedEof, "it is shorter than announced"));
    }
    Ok(piece.into())
}

/// Hands a piece over as soon as there is room, or gives the answer that came before.
pub(crate) async fn offer<C: Future + Unpin>(
    pieces: &Sender<Bytes>,
    piece: Bytes,
    call: &mut C,
) -> Option<C::Output> {
    let mut offered = pin!(pieces.send(piece));
    poll_fn(|context| match Pin::new(&mut *call).poll(context) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        // Whether it was taken, or nobody listens any more: then the call says why.
        Poll::Pending => offered.as_mut().poll(context).map(|_| None),
    })
    .await
}

impl Body for Sent {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let piece = ready!(self.pieces.poll_recv(context));
        Poll::Ready(piece.map(|piece| {
            self.left = self.left.saturating_sub(piece.len() as u64);
            Ok(Frame::data(piece))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}
