//! One client's stream through a multiplexer. It can be used on any thread.

use super::Multiplexer;
use super::frame::{Frame, StreamId};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// As with a socket, what was written before the drop still arrives.
pub(crate) struct Stream {
    multiplexer: Multiplexer,
    id: StreamId,
}

impl Stream {
    pub(super) fn new(multiplexer: Multiplexer, id: StreamId) -> Stream {
        Stream { multiplexer, id }
    }

    /// Reports on each call whether the other end has stopped writing.
    pub(crate) fn has_ended(&self) -> impl Fn() -> bool + Send + use<> {
        let (multiplexer, id) = (self.multiplexer.clone(), self.id);
        move || multiplexer.0.lock().has_ended(id)
    }

    pub(crate) fn is_link_closed(&self) -> bool {
        self.multiplexer.0.lock().is_closed()
    }

    /// The other end reads to the end of the stream, and may continue writing.
    pub(crate) fn end(&mut self) {
        self.multiplexer.0.lock().say(self.id, Frame::End);
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.multiplexer.0.lock().forget(self.id);
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.multiplexer.0.lock().poll_read(cx, self.id, buf).map(Ok)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.multiplexer.0.lock().poll_write(cx, self.id, buf)
    }

    /// Written bytes are sent without a flush.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.end();
        Poll::Ready(Ok(()))
    }
}
