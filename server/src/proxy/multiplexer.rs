//! One link between a relaying node and the leader, for many clients: what they send at about the same time travels in one
//! packet, and so do the responses (docs/internals/decisions/009-one-link-for-many-clients.md).
//!
//! Each client has a `stream`, which reads and writes like a socket, and a window of its own, so that one that reads nothing
//! holds up nobody else. `state` is what the streams of a multiplexer share, `frame` the bytes on the link, and `pool` finds a
//! multiplexer for a new client. One task per multiplexer carries the bytes ([`Multiplexer::carry`]). It is woken behind the streams
//! that have work, and runs on their thread.

pub(super) mod frame;
mod pool;
mod state;
mod stream;
#[cfg(test)]
mod tests;

use bytes::{Buf, BytesMut};
use frame::{Frame, StreamId};
use parking_lot::Mutex;
pub(crate) use pool::Multiplexers;
use state::MultiplexerState;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::time::Duration;
pub(crate) use stream::Stream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The buffer space reserved for one read.
const READ_BYTES: usize = 64 << 10;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// After this many heartbeats of silence the leader ends the link, and with it transactions that hold locks. TCP would wait for
/// a dead machine for a quarter of an hour, and for a stopped process for ever. Counted, not timed: its own thread may have
/// stalled.
const MAX_SILENT_HEARTBEATS: u32 = 8;

/// Which end of the link a node is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// This end has no timeout beyond TCP's: a statement may hold the leader's thread for long.
    Relay,
    Leader,
}

/// One end of a link.
#[derive(Clone)]
pub(crate) struct Multiplexer(Arc<Mutex<MultiplexerState>>);

impl Multiplexer {
    pub(crate) fn new() -> Multiplexer {
        Multiplexer(Arc::new(Mutex::new(MultiplexerState::new())))
    }

    /// A new stream, unless the multiplexer is full or closed. Only the end that has dialed opens them.
    fn open(&self) -> Option<Stream> {
        let id = self.0.lock().open()?;
        Some(Stream::new(self.clone(), id))
    }

    /// Carries the bytes of all streams until the link ends, and ends the streams then, also when this is dropped. `arrive`
    /// gets those that the other end opens.
    pub(crate) async fn carry(
        self,
        end: End,
        link: impl AsyncRead + AsyncWrite,
        arrive: impl FnMut(Stream),
    ) -> io::Result<()> {
        let _closes = Closes(&self);
        let (from, to) = tokio::io::split(link);
        let send = async {
            // What the other end said before it went is still to be read, and reading then finds the end.
            drop(self.send(to).await);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            ended = send => ended,
            ended = self.receive(from, arrive) => ended,
            () = self.heartbeat(end) => Err(io::Error::new(io::ErrorKind::TimedOut, "the other node is silent")),
        }
    }

    async fn heartbeat(&self, end: End) {
        while self.0.lock().heartbeat() <= MAX_SILENT_HEARTBEATS || end == End::Relay {
            tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    async fn send(&self, mut link: impl AsyncWrite + Unpin) -> io::Result<()> {
        let mut frames = vec![];
        loop {
            poll_fn(|cx| self.0.lock().poll_frames(cx, &mut frames)).await;
            link.write_all(&frames).await?;
            link.flush().await?;
        }
    }

    async fn receive(
        &self,
        mut link: impl AsyncRead + Unpin,
        mut arrive: impl FnMut(Stream),
    ) -> io::Result<()> {
        let mut bytes = BytesMut::with_capacity(2 * READ_BYTES);
        while link.read_buf(&mut bytes).await? > 0 {
            for id in self.take_in(&mut bytes)? {
                arrive(Stream::new(self.clone(), id));
            }
            bytes.reserve(READ_BYTES);
        }
        Ok(())
    }

    /// Takes the whole frames; returns the streams that they have opened.
    fn take_in(&self, bytes: &mut BytesMut) -> io::Result<Vec<StreamId>> {
        let (mut state, mut rest, mut opened) = (self.0.lock(), &bytes[..], vec![]);
        while let Some((id, frame)) = Frame::take(&mut rest)? {
            opened.extend((frame == Frame::Open).then_some(id));
            state.hear(id, frame)?;
        }
        bytes.advance(bytes.len() - rest.len());
        Ok(opened)
    }
}

struct Closes<'t>(&'t Multiplexer);

impl Drop for Closes<'_> {
    fn drop(&mut self) {
        self.0.0.lock().close();
    }
}
