//! The Unix socket: its file, named and locked as PostgreSQL's is, and who is at its other end.

use std::ffi::CStr;
use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write};
use std::mem::MaybeUninit;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

/// Room for an entry of the system's list of users.
const ENTRY_BYTES: usize = 16 << 10;

/// The socket's file and its lock file, until dropped.
pub(crate) struct SocketFile {
    socket: Made,
    _lock: Made,
}

/// A file that this process has made and removes.
struct Made(PathBuf);

impl SocketFile {
    /// Replaces the files of a dead server, but never those of a running one.
    pub(crate) fn bind(dir: &Path, port: u16) -> Result<(SocketFile, UnixListener), String> {
        let path = dir.join(format!(".s.PGSQL.{port}"));
        let bind = || {
            let lock = lock(dir.join(format!(".s.PGSQL.{port}.lock")), &path)?;
            if fs::symlink_metadata(&path).is_ok_and(|stale| stale.file_type().is_socket()) {
                fs::remove_file(&path)?;
            }
            let listener = UnixListener::bind(&path)?;
            let file = SocketFile { socket: Made(path.clone()), _lock: lock };
            // As open as the port on loopback: the directory's mode and the rules keep others out.
            fs::set_permissions(&path, Permissions::from_mode(0o777))?;
            listener.set_nonblocking(true)?;
            Ok((file, listener))
        };
        bind().map_err(|error: io::Error| format!("cannot listen on {}: {error}", path.display()))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.socket.0
    }
}

impl Drop for Made {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.0) {
            tracing::warn!(%error, file = %self.0.display(), "a file of the socket was not removed");
        }
    }
}

/// The first line of a lock file is its owner's process id.
fn lock(path: PathBuf, socket: &Path) -> io::Result<Made> {
    // The id of a process in another container says nothing here.
    if UnixStream::connect(socket).is_ok() {
        return Err(io::Error::other("another server listens there"));
    }
    match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        text => match text?.lines().next().and_then(|line| line.trim().parse::<i32>().ok()) {
            Some(pid) if !is_another_process(pid.saturating_abs()) => fs::remove_file(&path)?,
            Some(pid) => return Err(io::Error::other(format!("process {pid} has its lock file"))),
            None => return Err(io::Error::other("its lock file names no process")),
        },
    }
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
    let made = Made(path);
    file.write_all(format!("{}\n", std::process::id()).as_bytes())?;
    file.sync_all().map(|()| made)
}

/// Of this user: the lock file of another one cannot be read. After a restart of a container, the old id may be the own.
fn is_another_process(pid: i32) -> bool {
    let is_own = [std::process::id(), std::os::unix::process::parent_id()].contains(&pid.unsigned_abs());
    // SAFETY: signal 0 is not sent.
    !is_own && unsafe { libc::kill(pid, 0) } == 0
}

/// The name that the system has for a user. It may ask a directory service, and block.
pub(crate) fn user_name(uid: u32) -> Option<String> {
    let (mut entry, mut found) = (MaybeUninit::<libc::passwd>::uninit(), std::ptr::null_mut());
    let mut texts = vec![0; ENTRY_BYTES];
    // SAFETY: `found` is null or points to `entry`, whose strings end in a zero and lie in `texts`.
    unsafe {
        libc::getpwuid_r(uid, entry.as_mut_ptr(), texts.as_mut_ptr(), texts.len(), &raw mut found);
        CStr::from_ptr(found.as_ref()?.pw_name).to_str().ok().map(str::to_owned)
    }
}
