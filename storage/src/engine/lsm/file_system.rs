//! Sends RocksDB's file accesses through [`RealVfs`], which encrypts them. `file_system.cc` is the other half.
//!
//! Safety of all callbacks: the C++ side passes a live status, paths that end in a zero byte, and buffers of `count` bytes that
//! nobody else uses during the call.

use std::ffi::{CStr, OsStr, c_char, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::LazyLock;

use librocksdb_sys::rocksdb_env_t;
use rocksdb::Env;

use crate::vfs::{RealVfs, Vfs, VfsFile};
use crate::{Error, Result};

/// It has no state, and outlives every database and its background threads.
// SAFETY: the function returns a new environment that nobody else owns, and `CALLS` is static.
pub(super) static ENV: LazyLock<Env> =
    LazyLock::new(|| unsafe { Env::from_raw(phantomdb_create_env((&raw const CALLS).cast())) });

/// A `rocksdb::IOStatus`.
type Status = *mut c_void;
type Name = *const c_char;

struct Handle(Box<dyn VfsFile>);

#[repr(u8)]
enum Failure {
    Other,
    NotFound,
    DiskFull,
    Corruption,
}

#[repr(C)]
struct Calls {
    create: unsafe extern "C" fn(Status, Name) -> Option<Box<Handle>>,
    open: unsafe extern "C" fn(Status, Name) -> Option<Box<Handle>>,
    remove: unsafe extern "C" fn(Status, Name),
    rename: unsafe extern "C" fn(Status, Name, Name),
    link: unsafe extern "C" fn(Status, Name, Name),
    read: unsafe extern "C" fn(Status, &Handle, u64, *mut u8, usize) -> usize,
    write: unsafe extern "C" fn(Status, &Handle, u64, *const u8, usize),
    len: unsafe extern "C" fn(Status, &Handle) -> u64,
    sync: unsafe extern "C" fn(Status, &Handle),
    close: extern "C" fn(Option<Box<Handle>>),
}

static CALLS: Calls = Calls { create, open, remove, rename, link, read, write, len, sync, close };

unsafe extern "C" {
    fn phantomdb_create_env(calls: *const c_void) -> *mut rocksdb_env_t;
    fn phantomdb_set_status(status: Status, failure: Failure, text: *const u8, length: usize);
}

/// Puts an error into `status`, and then returns a value that the caller ignores.
unsafe fn report<T: Default>(status: Status, result: Result<T>) -> T {
    result.unwrap_or_else(|error| {
        let failure = match &error {
            Error::DiskFull { .. } => Failure::DiskFull,
            Error::Corruption { .. } => Failure::Corruption,
            _ if error.is_not_found() => Failure::NotFound,
            _ => Failure::Other,
        };
        let text = error.to_string();
        unsafe { phantomdb_set_status(status, failure, text.as_ptr(), text.len()) };
        T::default()
    })
}

unsafe fn path<'p>(name: Name) -> &'p Path {
    Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(name) }.to_bytes()))
}

unsafe extern "C" fn create(status: Status, name: Name) -> Option<Box<Handle>> {
    unsafe { report(status, RealVfs.create(path(name)).map(|file| Some(Box::new(Handle(file))))) }
}

unsafe extern "C" fn open(status: Status, name: Name) -> Option<Box<Handle>> {
    unsafe { report(status, RealVfs.open(path(name)).map(|file| Some(Box::new(Handle(file))))) }
}

unsafe extern "C" fn remove(status: Status, name: Name) {
    unsafe { report(status, RealVfs.remove(path(name))) }
}

unsafe extern "C" fn rename(status: Status, from: Name, to: Name) {
    unsafe { report(status, RealVfs.rename(path(from), path(to))) }
}

unsafe extern "C" fn link(status: Status, from: Name, to: Name) {
    unsafe { report(status, RealVfs.link(path(from), path(to))) }
}

unsafe extern "C" fn read(status: Status, file: &Handle, offset: u64, bytes: *mut u8, count: usize) -> usize {
    unsafe {
        // A slice must be initialized.
        bytes.write_bytes(0, count);
        report(status, file.0.read_at(offset, std::slice::from_raw_parts_mut(bytes, count)))
    }
}

unsafe extern "C" fn write(status: Status, file: &Handle, offset: u64, bytes: *const u8, count: usize) {
    unsafe { report(status, file.0.write_at(offset, std::slice::from_raw_parts(bytes, count))) }
}

unsafe extern "C" fn len(status: Status, file: &Handle) -> u64 {
    unsafe { report(status, file.0.len()) }
}

unsafe extern "C" fn sync(status: Status, file: &Handle) {
    unsafe { report(status, file.0.sync_data()) }
}

extern "C" fn close(_file: Option<Box<Handle>>) {}
