//! The open TLS connections of a member, so that a rotation can close some of them.
//!
//! Closing all would abort the transactions that run over them. A connection stays if another member, authenticated by the new
//! authority, reports the same channel binding: only the two ends of one TLS session have it.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock, Weak};
use std::task::Waker;

use futures::task::AtomicWaker;
use parking_lot::Mutex;

use crate::net::MaybeTlsStream;
use crate::net::tls::{self, ChannelBinding};

#[derive(Default)]
pub(in crate::net) struct Connections(Mutex<Vec<Weak<Connection>>>);

pub(in crate::net) struct Connection {
    /// Of the oldest credentials that its handshake may have accepted.
    serial: Option<u64>,
    binding: OnceLock<ChannelBinding>,
    is_revoked: AtomicBool,
    reader: AtomicWaker,
}

impl Connections {
    /// Must precede the handshake.
    pub(in crate::net) fn register(&self, serial: Option<u64>) -> Arc<Connection> {
        let (binding, is_revoked, reader) = Default::default();
        let connection = Arc::new(Connection { serial, binding, is_revoked, reader });
        let mut all = self.0.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&connection));
        connection
    }

    pub(super) fn bindings(&self) -> Vec<ChannelBinding> {
        self.open().iter().filter_map(|connection| connection.binding.get().copied()).collect()
    }

    /// Ends those that began before the credentials of `serial` were the only ones, unless they are among `of_members`.
    pub(super) fn revoke(&self, serial: u64, of_members: &BTreeSet<ChannelBinding>) {
        for connection in self.open().iter().filter(|connection| connection.serial < Some(serial)) {
            if connection.binding.get().is_none_or(|binding| !of_members.contains(binding)) {
                connection.is_revoked.store(true, SeqCst);
                connection.reader.wake();
            }
        }
    }

    fn open(&self) -> Vec<Arc<Connection>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Connection {
    pub(in crate::net) fn bind(&self, stream: &MaybeTlsStream) -> io::Result<()> {
        if let MaybeTlsStream::Tls(stream) = stream {
            let binding = tls::channel_binding(stream)?;
            self.binding.get_or_init(|| binding);
        }
        Ok(())
    }

    pub(in crate::net) fn wake_on_revocation(&self, reader: &Waker) {
        self.reader.register(reader);
    }

    pub(in crate::net) fn check(&self) -> io::Result<()> {
        match self.is_revoked.load(SeqCst) {
            true => Err(io::Error::new(io::ErrorKind::ConnectionAborted, "its credentials were retired")),
            false => Ok(()),
        }
    }
}
