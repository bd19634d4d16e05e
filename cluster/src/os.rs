//! The clocks and the TCP options that differ between operating systems. [`storage::os`] selects the implementation.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::time::Duration;

use libc::c_int;

/// Reads a monotonic clock that also runs while the machine sleeps. `Instant` stands still then, and a lease would outlast
/// its acknowledgements.
#[inline]
pub(crate) fn since_boot() -> Duration {
    #[cfg(target_os = "linux")]
    const CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;
    #[cfg(not(target_os = "linux"))]
    const CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;
    let now = read_clock(CLOCK);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

/// Reads the wall clock. Each response to a client does that, and `SystemTime` would take several times as many instructions.
#[inline]
pub(crate) fn unix_millis() -> u64 {
    let now = read_clock(libc::CLOCK_REALTIME);
    u64::try_from(now.tv_sec).map_or(0, |seconds| seconds * 1000 + now.tv_nsec as u64 / 1_000_000)
}

#[inline]
fn read_clock(clock: libc::clockid_t) -> libc::timespec {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: it writes to `now` and nowhere else.
    assert_eq!(unsafe { libc::clock_gettime(clock, &raw mut now) }, 0, "the system has this clock");
    now
}

/// A socket option that detects a dead peer.
#[derive(Clone, Copy, Debug)]
pub enum TcpOption {
    /// The value 1 switches keepalive probes on.
    Keepalive,
    /// The first probe follows this many seconds of silence.
    KeepaliveIdle,
    /// Further probes are this many seconds apart.
    KeepaliveInterval,
    /// The connection closes after this many unanswered probes.
    KeepaliveCount,
    /// The connection closes when sent data stays unacknowledged for this many milliseconds. Only Linux has this option.
    UserTimeout,
}

impl TcpOption {
    /// Whether this system has the option.
    pub fn is_supported(self) -> bool {
        self.level_and_name().is_some()
    }

    /// Reads the option. One that the system lacks is 0, which means the system's default.
    pub fn get(self, socket: &impl AsFd) -> io::Result<c_int> {
        self.level_and_name().map_or(Ok(0), |(level, name)| get(socket.as_fd(), level, name))
    }

    /// Changes the option. One that the system lacks accepts only 0.
    pub fn set(self, socket: &impl AsFd, value: c_int) -> io::Result<()> {
        match self.level_and_name() {
            Some((level, name)) => set(socket.as_fd(), level, name, value),
            None if value == 0 => Ok(()),
            None => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    fn level_and_name(self) -> Option<(c_int, c_int)> {
        let name = match self {
            TcpOption::Keepalive => return Some((libc::SOL_SOCKET, libc::SO_KEEPALIVE)),
            #[cfg(target_vendor = "apple")]
            TcpOption::KeepaliveIdle => libc::TCP_KEEPALIVE,
            #[cfg(not(target_vendor = "apple"))]
            TcpOption::KeepaliveIdle => libc::TCP_KEEPIDLE,
            TcpOption::KeepaliveInterval => libc::TCP_KEEPINTVL,
            TcpOption::KeepaliveCount => libc::TCP_KEEPCNT,
            #[cfg(target_os = "linux")]
            TcpOption::UserTimeout if storage::os::uses_linux_calls() => libc::TCP_USER_TIMEOUT,
            TcpOption::UserTimeout => return None,
        };
        Some((libc::IPPROTO_TCP, name))
    }
}

fn get(socket: BorrowedFd<'_>, level: c_int, name: c_int) -> io::Result<c_int> {
    let (mut value, mut size): (c_int, _) = (0, size_of::<c_int>() as libc::socklen_t);
    // SAFETY: the kernel writes one integer.
    let status =
        unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, (&raw mut value).cast(), &raw mut size) };
    if status == 0 { Ok(value) } else { Err(io::Error::last_os_error()) }
}

fn set(socket: BorrowedFd<'_>, level: c_int, name: c_int, value: c_int) -> io::Result<()> {
    let size = size_of::<c_int>() as libc::socklen_t;
    // SAFETY: the kernel reads one integer.
    let status =
        unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), size) };
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
