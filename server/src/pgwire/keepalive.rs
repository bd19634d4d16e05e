//! TCP keepalive settings, and the detection of disconnected clients.

use super::socket::Socket;
use libc::{
    IPPROTO_TCP, SO_KEEPALIVE, SOL_SOCKET, TCP_KEEPCNT, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_USER_TIMEOUT, c_int,
};
use sql::settings::Keepalive;
use sql::shared::SessionHandle;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;

/// The keepalive of a connection, as the socket has it.
pub(crate) struct TcpKeepalive(Keepalive);

impl TcpKeepalive {
    /// Switches probes on. Everything else is as the operating system has it.
    pub(super) fn open(socket: &TcpStream) -> io::Result<TcpKeepalive> {
        set(socket, SOL_SOCKET, SO_KEEPALIVE, 1)?;
        Ok(TcpKeepalive(Keepalive {
            idle: get(socket, TCP_KEEPIDLE)?,
            interval: get(socket, TCP_KEEPINTVL)?,
            count: get(socket, TCP_KEEPCNT)?,
            user_timeout: get(socket, TCP_USER_TIMEOUT)?,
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
            (TCP_KEEPIDLE, requested.idle),
            (TCP_KEEPINTVL, requested.interval),
            (TCP_KEEPCNT, requested.count),
            (TCP_USER_TIMEOUT, requested.user_timeout),
        ];
        for (option, value) in options {
            if let Err(error) = set(socket, IPPROTO_TCP, option, value) {
                tracing::warn!(%error, value, "a TCP setting was rejected by the operating system");
            }
        }
        self.0 = requested;
    }
}

fn set(socket: &TcpStream, level: c_int, option: c_int, value: c_int) -> io::Result<()> {
    let size = size_of::<c_int>() as libc::socklen_t;
    // SAFETY: the kernel reads one integer.
    let done =
        unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, (&raw const value).cast(), size) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn get(socket: &TcpStream, option: c_int) -> io::Result<c_int> {
    let (mut value, mut size): (c_int, _) = (0, size_of::<c_int>() as libc::socklen_t);
    // SAFETY: the kernel writes one integer.
    let done = unsafe {
        libc::getsockopt(socket.as_raw_fd(), IPPROTO_TCP, option, (&raw mut value).cast(), &raw mut size)
    };
    if done == 0 { Ok(value) } else { Err(io::Error::last_os_error()) }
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
    Ok(move || {
        let mut requested = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLRDHUP, revents: 0 };
        // SAFETY: one `pollfd`, and no waiting.
        unsafe { libc::poll(&raw mut requested, 1, 0) == 1 }
    })
}
