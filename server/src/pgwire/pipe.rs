//! A connection in memory, between the HTTP API and the wire protocol.

use std::sync::Arc;
use tokio::io::DuplexStream;

/// Bytes in flight in each direction. A writer waits beyond that, which gives a slow reader back-pressure.
const CAPACITY: usize = 64 << 10;

/// One end of the connection.
pub(crate) struct Pipe {
    pub(crate) stream: DuplexStream,
    /// Both ends hold it, so its count tells whether the other one is left.
    ends: Arc<()>,
}

impl Pipe {
    pub(super) fn pair() -> (Pipe, Pipe) {
        let ((one, other), ends) = (tokio::io::duplex(CAPACITY), Arc::new(()));
        (Pipe { stream: one, ends: ends.clone() }, Pipe { stream: other, ends })
    }

    /// The other end takes this one for open as long as the second part exists.
    pub(crate) fn into_parts(self) -> (DuplexStream, Arc<()>) {
        (self.stream, self.ends)
    }

    /// See [`Socket::has_ended`](super::socket::Socket::has_ended).
    pub(super) fn has_ended(&self) -> impl Fn() -> bool + use<> {
        let ends = Arc::downgrade(&self.ends);
        move || ends.strong_count() < 2
    }
}
