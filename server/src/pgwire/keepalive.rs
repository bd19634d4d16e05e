//! TCP keepalive settings, and the detection of disconnected clients.

use super::socket::Socket;
use cluster::os::TcpOption;
use sql::settings::Keepalive;
use sql::shared::SessionHandle;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;

/// The keepalive of a connection, as the socket has it.
pub(crate) struct TcpKeepalive(Keepalive);

impl TcpKeepalive {
    /// Switches probes on. Everything else is as the operating system has it.
    pub(super) fn open(socket: &TcpStream) -> io::Result<TcpKeepalive> {
        TcpOption::Keepalive.set(socket, 1)?;
        Ok(TcpKeepalive(Keepalive {
            idle: TcpOption::KeepaliveIdle.get(socket)?,
            interval: TcpOption::KeepaliveInterval.get(socket)?,
            count: TcpOption::KeepaliveCount.get(socket)?,
            user_timeout: TcpOption::UserTimeout.get(socket)?,
        }))
    }

    pub(crate) fn of(keepalive: Keepalive) -> TcpKeepalive {
        TcpKeepalive(keepalive)
    }

    pub(crate) fn keepalive(&self) -> Keepalive {
        self.0
    }

    /// The settings as a session begins with them.
    pub(super) fn settings(&self) -> [(&'static str, i32); 4] {
        [
            ("tcp_keepalives_idle", self.0.idle),
            ("tcp_keepalives_interval", self.0.interval),
            ("tcp_keepalives_count", self.0.count),
            ("tcp_user_timeout", self.0.user_timeout),
        ]
    }

    /// Brings the socket in line with the session's settings.
    pub(crate) fn follow(&mut self, socket: &TcpStream, requested: Keepalive) {
        if requested == self.0 {
            return;
        }
        let options = [
            (TcpOption::KeepaliveIdle, requested.idle),
            (TcpOption::KeepaliveInterval, requested.interval),
            (TcpOption::KeepaliveCount, requested.count),
            (TcpOption::UserTimeout, requested.user_timeout),
        ];
        for (option, value) in options {
            if let Err(error) = option.set(socket, value) {
                tracing::warn!(%error, ?option, value, "a TCP setting was rejected by the operating system");
            }
        }
        self.0 = requested;
    }
}

/// Polls the client's connection while its statement runs, until dropped: `client_connection_check_interval`.
pub(super) struct Watch(AbortHandle);

impl Watch {
    pub(super) fn begin(socket: &Socket, every: Duration, session: Arc<SessionHandle>) -> io::Result<Watch> {
        let has_ended = socket.has_ended()?;
        let watch = tokio::spawn(async move {
            while !has_ended() {
                tokio::time::sleep(every).await;
            }
            session.lose_client();
        });
        Ok(Watch(watch.abort_handle()))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// See [`Socket::has_ended`].
pub(super) fn has_ended(socket: BorrowedFd<'_>) -> io::Result<impl Fn() -> bool + use<>> {
    let socket = socket.try_clone_to_owned()?;
    Ok(move || crate::os::has_peer_closed(socket.as_fd()))
}
