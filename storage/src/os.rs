//! The system calls that differ between operating systems. `cluster` and `server` have a module of the same name.
//!
//! A function uses Linux's own interface if [`uses_linux_calls`], and otherwise what every Unix has.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::LazyLock;

use crate::vfs::DiskSpace;

/// The size of each write that fills a file with zeros.
const ZERO_FILL_BYTES: usize = 1 << 20;

/// Whether the process uses calls that only Linux has. Tests set `PHANTOM_PORTABLE=1` to run the code of other systems on Linux.
pub fn uses_linux_calls() -> bool {
    static IS_PORTABLE: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("PHANTOM_PORTABLE").is_some_and(|value| value == "1"));
    cfg!(target_os = "linux") && !*IS_PORTABLE
}

/// Grows `file` to `len` bytes, and takes their disk space. The file must be shorter than that.
pub(crate) fn allocate(file: &File, len: u64) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        return match fallocate(file, 0, 0, len) {
            // Not every file system can reserve; a longer file is then the next best thing.
            Err(e) if e.raw_os_error() == Some(libc::EOPNOTSUPP) => file.set_len(len),
            other => other,
        };
    }
    append_zeros(file, len)
}

/// A file that cannot reach `len` gets its old length back, so that the attempt does not fill the disk.
fn append_zeros(file: &File, len: u64) -> io::Result<()> {
    let (old_len, zeros) = (file.metadata()?.len(), vec![0; ZERO_FILL_BYTES]);
    let written = (old_len..len).step_by(ZERO_FILL_BYTES).try_for_each(|offset| {
        let count = (len - offset).min(ZERO_FILL_BYTES as u64) as usize;
        file.write_all_at(&zeros[..count], offset)
    });
    if written.is_err() {
        file.set_len(old_len)?;
    }
    written
}

/// Frees the disk space of `len` bytes at `offset`. Where the system cannot punch holes, the file stays as it is.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "POSIX cannot punch holes"))]
pub(crate) fn punch_hole(file: &File, offset: u64, len: u64) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        return match fallocate(file, libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE, offset, len) {
            Err(e) if e.raw_os_error() == Some(libc::EOPNOTSUPP) => Ok(()),
            other => other,
        };
    }
    Ok(())
}

#[cfg(target_os = "linux")]
fn fallocate(file: &File, mode: libc::c_int, offset: u64, len: u64) -> io::Result<()> {
    use std::os::fd::AsRawFd;
    let signed = |n| libc::off_t::try_from(n).map_err(|_| io::Error::from_raw_os_error(libc::EFBIG));
    let (offset, len) = (signed(offset)?, signed(len)?);
    loop {
        // SAFETY: the descriptor is open for as long as `file` is borrowed; no memory is passed.
        if unsafe { libc::fallocate(file.as_raw_fd(), mode, offset, len) } == 0 {
            return Ok(());
        }
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
}

/// Measures the file system that `dir` is on.
pub(crate) fn disk_space(dir: &Path) -> io::Result<DiskSpace> {
    /// Block counts have 64 bits on Linux, and 32 on macOS.
    fn bytes(blocks: impl Into<u64>, block_size: u64) -> u64 {
        block_size.saturating_mul(blocks.into())
    }
    let path = CString::new(dir.as_os_str().as_bytes())?;
    let mut found = MaybeUninit::<libc::statvfs>::uninit();
    // SAFETY: the kernel reads a string up to its zero, and writes one `statvfs`.
    if unsafe { libc::statvfs(path.as_ptr(), found.as_mut_ptr()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: it has been written.
    let found = unsafe { found.assume_init() };
    Ok(DiskSpace {
        free: bytes(found.f_bavail, found.f_frsize),
        total: bytes(found.f_blocks, found.f_frsize),
    })
}

/// Counts the blocks that the calling thread has read from devices. Other systems than Linux count those of the whole process.
pub(crate) fn blocks_read() -> libc::c_long {
    // SAFETY: a `rusage` consists of integers, and the kernel writes only that.
    let read_by = |who| unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(who, &raw mut usage);
        usage.ru_inblock
    };
    #[cfg(target_os = "linux")]
    if uses_linux_calls() {
        return read_by(libc::RUSAGE_THREAD);
    }
    read_by(libc::RUSAGE_SELF)
}

/// Puts the calling thread at least `steps` nice values below the process's first one. It does nothing on other systems than
/// Linux, where all threads share one nice value.
pub(crate) fn lower_thread_priority(steps: libc::c_int) -> io::Result<()> {
    if !uses_linux_calls() {
        return Ok(());
    }
    // SAFETY: both take and return plain numbers. One beyond the lowest priority means the lowest.
    let status = unsafe {
        let normal = libc::getpriority(libc::PRIO_PROCESS, std::process::id());
        libc::setpriority(
            libc::PRIO_PROCESS,
            0,
            (normal + steps).max(libc::getpriority(libc::PRIO_PROCESS, 0)),
        )
    };
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appended_zeros_keep_the_contents_and_reach_the_exact_length() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut expected = b"abc".to_vec();
        file.as_file().write_all_at(&expected, 0).unwrap();
        for len in [4, ZERO_FILL_BYTES + 4, 3 * ZERO_FILL_BYTES] {
            append_zeros(file.as_file(), len as u64).unwrap();
            expected.resize(len, 0);
            assert!(std::fs::read(file.path()).unwrap() == expected, "{len}");
        }
    }
}
