//! The system calls and kernel files that differ between operating systems. [`storage::os`] selects the implementation.

use std::ffi::CStr;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::path::PathBuf;
use std::process::Command;
use std::{fs, io};
use storage::os::uses_linux_calls;

/// macOS reports no hard limit of open files, but may reject a soft limit above this one, its `OPEN_MAX`.
const PORTABLE_FILE_LIMIT: libc::rlim_t = 10_240;
/// POSIX limits a host name to 255 bytes, and a zero follows it.
const HOST_NAME_BYTES: usize = 256;

/// Reads a file of Linux's `/proc` or `/sys`. Returns `None` where the system has no such file.
pub(crate) fn kernel_file(path: &str) -> Option<String> {
    if uses_linux_calls() { fs::read_to_string(path).ok() } else { None }
}

/// Returns the machine's memory in bytes.
pub(crate) fn physical_memory() -> Option<u64> {
    // SAFETY: it takes and returns plain numbers.
    let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    value(libc::_SC_PHYS_PAGES)?.checked_mul(value(libc::_SC_PAGESIZE)?)
}

/// Gives the process no more transparent huge pages, which only Linux has. A kernel that refuses this changes nothing.
pub(crate) fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        let (yes, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
        // SAFETY: it takes plain numbers.
        unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, yes, unused, unused, unused) };
    }
}

pub(crate) fn host_name() -> Option<String> {
    let mut name = [0u8; HOST_NAME_BYTES];
    // SAFETY: it writes at most `name.len()` bytes.
    if unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) } != 0 {
        return None;
    }
    Some(CStr::from_bytes_until_nul(&name).ok()?.to_str().ok()?.to_owned())
}

/// Returns the directory that lists the open files of the process.
pub(crate) fn descriptor_directory() -> &'static str {
    if uses_linux_calls() { "/proc/self/fd" } else { "/dev/fd" }
}

/// Returns the highest soft limit of open files that the system is sure to accept.
pub(crate) fn highest_file_limit(limit: libc::rlimit) -> libc::rlim_t {
    if uses_linux_calls() {
        limit.rlim_max
    } else {
        limit.rlim_max.min(PORTABLE_FILE_LIMIT).max(limit.rlim_cur)
    }
}

/// Whether the peer has closed its end of a connection. It neither waits nor consumes input. Only Linux sees an end that
/// follows unread input.
pub(crate) fn has_peer_closed(socket: BorrowedFd<'_>) -> bool {
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        let mut requested = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLRDHUP, revents: 0 };
        // SAFETY: the kernel reads and writes one `pollfd`.
        return unsafe { libc::poll(&raw mut requested, 1, 0) == 1 };
    }
    let (mut byte, flags) = (0u8, libc::MSG_PEEK | libc::MSG_DONTWAIT);
    // SAFETY: the kernel writes at most one byte.
    match unsafe { libc::recv(socket.as_raw_fd(), (&raw mut byte).cast(), 1, flags) } {
        -1 => !matches!(
            io::Error::last_os_error().kind(),
            io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
        ),
        count => count == 0,
    }
}

/// Makes Linux kill the command's process when its parent dies. On other systems the process outlives a killed parent.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "POSIX has no such signal"))]
pub(crate) fn kill_with_parent(command: &mut Command) {
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        use std::os::unix::process::CommandExt;
        // SAFETY: only one system call runs between fork and exec.
        unsafe {
            command.pre_exec(|| match libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) {
                0 => Ok(()),
                _ => Err(io::Error::last_os_error()),
            })
        };
    }
}

/// Returns a path of the running program. On Linux it leads to this build even after an upgrade has replaced the file.
pub(crate) fn own_program() -> io::Result<PathBuf> {
    if uses_linux_calls() { Ok(PathBuf::from("/proc/self/exe")) } else { std::env::current_exe() }
}

/// Makes the process die without a core dump. Linux also limits its data to `max_bytes`, and kills it first when memory runs out.
pub(crate) fn make_expendable(max_bytes: u64) -> io::Result<()> {
    let set_limit = |resource, bytes| {
        let limit = libc::rlimit { rlim_cur: bytes, rlim_max: bytes };
        // SAFETY: the kernel reads one `rlimit`.
        if unsafe { libc::setrlimit(resource, &limit) } == 0 {
            Ok(())
        } else {
            Err(io::Error::last_os_error())
        }
    };
    if uses_linux_calls() {
        set_limit(libc::RLIMIT_DATA, max_bytes)?;
        // Some sandboxes refuse this, and the limit holds without it.
        let _ = fs::write("/proc/self/oom_score_adj", "1000");
    }
    set_limit(libc::RLIMIT_CORE, 0)
}
