//! Shows that a connection for frames or heartbeats carries what is written to it. TCP cannot: a proxy on the way may take the
//! bytes and pass nothing on.
//!
//! The reading end replies with one byte for each [`KEEPALIVE_ACK_INTERVAL`] in which anything has arrived, also a part of a message.
//! The writing end gives a connection up that has owed a keepalive acknowledgement for [`LINK_TIMEOUT`]. It sends an empty
//! message every [`PROBE_EVERY`], so that a connection is not found broken only when it is needed.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf, ReadHalf};
use tokio::sync::Notify;

use super::link::{Link, within};
use crate::limits::LINK_TIMEOUT;

const KEEPALIVE_ACK_INTERVAL: Duration = Duration::from_millis(250);
pub(super) const PROBE_EVERY: Duration = Duration::from_millis(500);

/// The reading end of a connection.
pub(super) struct Receiving {
    half: ReadHalf<Link>,
    arrived: Arc<Notify>,
}

/// The future writes the keepalive acknowledgements, and ends when the connection fails.
pub(super) fn receive(link: Link) -> (Receiving, impl Future<Output = io::Error>) {
    let ((half, mut back), arrived) = (tokio::io::split(link), Arc::new(Notify::new()));
    let receiving = Receiving { half, arrived: arrived.clone() };
    let keepalive_acks = async move {
        loop {
            arrived.notified().await;
            if let Err(error) = write(&mut back, &[0]).await {
                return error;
            }
            tokio::time::sleep(KEEPALIVE_ACK_INTERVAL).await;
        }
    };
    (receiving, keepalive_acks)
}

impl AsyncRead for Receiving {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.half).poll_read(cx, buf);
        if read.is_ready() {
            self.arrived.notify_one();
        }
        read
    }
}

/// What the writing end waits for.
#[derive(Default)]
pub(super) struct PendingAck {
    is_writing: AtomicBool,
    has_written: AtomicBool,
    begun: Notify,
}

impl PendingAck {
    pub(super) async fn write(&self, to: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
        self.is_writing.store(true, Relaxed);
        if !self.has_written.swap(true, Relaxed) {
            self.begun.notify_one();
        }
        let written = write(to, bytes).await;
        self.is_writing.store(false, Relaxed);
        written
    }

    /// Ends when a keepalive acknowledgement is late or the other end is gone. A keepalive acknowledgement for earlier bytes
    /// may be taken for those of the last write: then the next one shows the fault.
    pub(super) async fn watch(&self, mut back: impl AsyncRead + Unpin) -> io::Result<()> {
        loop {
            if self.has_written.load(Relaxed) {
                within(LINK_TIMEOUT, back.read_u8()).await?;
            } else {
                tokio::select! {
                    ack = back.read_u8() => ack?,
                    () = self.begun.notified() => continue,
                };
            }
            self.has_written.store(self.is_writing.load(Relaxed), Relaxed);
        }
    }
}

async fn write(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    to.write_all(bytes).await?;
    to.flush().await
}
