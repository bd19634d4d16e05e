//! The temporary files of queries. A write fails if it exceeds its session's `temp_file_limit` (53400), or if the disk is nearly
//! full (53100).

use super::error::to_df;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::disk_manager::DiskManager;
use datafusion::execution::spill_file::{SpillFile, SpillWriter, TempFileFactory};
use futures::stream::BoxStream;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::settings::SettingsSnapshot;
use sql_state::info::SessionInfo;
use sql_types::{SqlError, SqlState};
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use storage::vfs::DiskSpace;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Temporary files leave this much of a disk free, or this part of a small one. Either is well above the node's disk reserve,
/// below which it refuses new rows.
const MIN_FREE_BYTES: u64 = 576 << 20;
const MIN_FREE_PART: u64 = 4;
/// The free space is measured whenever a file has grown by this much.
const CHECK_BYTES: u64 = 256 << 10;

/// What DataFusion calls the files of an exchange, which hold one batch each (`engine::config`).
const EXCHANGE_FILE: &str = "SpillPool";
/// Each of them takes a file descriptor. An exchange queues so many only if one of its readers gets nearly all rows.
const MAX_EXCHANGE_FILES: usize = 2048;

pub(super) struct TempFiles {
    exchange_files: Arc<Semaphore>,
    directory: Arc<DiskManager>,
    /// The bytes of each session that has files, by its process ID.
    sessions: Mutex<FxHashMap<i32, Weak<AtomicU64>>>,
}

impl TempFiles {
    pub(super) fn new(directory: Arc<DiskManager>) -> Arc<TempFiles> {
        Arc::new(TempFiles {
            exchange_files: Arc::new(Semaphore::new(MAX_EXCHANGE_FILES)),
            directory,
            sessions: Mutex::default(),
        })
    }

    pub(super) fn of_session(self: &Arc<Self>, info: &SessionInfo) -> Arc<DiskManager> {
        let factory = SessionFiles { all: self.clone(), pid: info.pid, settings: info.settings.clone() };
        let manager = DiskManager::builder().with_temp_file_factory(Arc::new(factory)).build();
        Arc::new(manager.expect("a manager with a factory does no I/O"))
    }

    fn usage_of(&self, pid: i32) -> Arc<AtomicU64> {
        let mut sessions = self.sessions.lock();
        sessions.retain(|_, usage| usage.strong_count() > 0);
        let usage = sessions.get(&pid).and_then(Weak::upgrade).unwrap_or_default();
        sessions.insert(pid, Arc::downgrade(&usage));
        usage
    }
}

struct SessionFiles {
    all: Arc<TempFiles>,
    pid: i32,
    settings: Arc<SettingsSnapshot>,
}

impl TempFileFactory for SessionFiles {
    fn create_temp_file(&self, description: &str) -> DfResult<Arc<dyn SpillFile>> {
        let permit =
            (description == EXCHANGE_FILE).then(|| self.all.exchange_files.clone().try_acquire_owned());
        let too_many =
            |_| to_df(sql_types::memory::out_of_memory("Too many rows are waiting for one thread."));
        Ok(Arc::new(LimitedFile(Arc::new(FileUsage {
            _permit: permit.transpose().map_err(too_many)?,
            file: self.all.directory.create_tmp_file(description)?,
            bytes: AtomicU64::new(0),
            of_session: self.all.usage_of(self.pid),
            limit_kib: self.settings.integer("temp_file_limit").and_then(|kib| u64::try_from(kib).ok()),
        }))))
    }
}

struct FileUsage {
    _permit: Option<OwnedSemaphorePermit>,
    file: Arc<dyn SpillFile>,
    bytes: AtomicU64,
    of_session: Arc<AtomicU64>,
    limit_kib: Option<u64>,
}

impl FileUsage {
    fn grow(&self, more: u64) -> io::Result<()> {
        sql_types::memory::check().map_err(io::Error::other)?;
        let before = self.bytes.fetch_add(more, Relaxed);
        let of_session = self.of_session.fetch_add(more, Relaxed) + more;
        if let Some(kib) = self.limit_kib.filter(|kib| of_session > kib * 1024) {
            let message = format!("temporary file size exceeds temp_file_limit ({kib}kB)");
            return Err(io::Error::other(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, message)));
        }
        if before.next_multiple_of(CHECK_BYTES) < before + more
            && let Some(path) = self.file.path()
            && !has_room(DiskSpace::at(path).map_err(io::Error::other)?, more)
        {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is nearly full"));
        }
        Ok(())
    }
}

/// Some file systems report no size.
fn has_room(disk: DiskSpace, bytes: u64) -> bool {
    disk.total == 0 || disk.free >= bytes + MIN_FREE_BYTES.min(disk.total / MIN_FREE_PART)
}

impl Drop for FileUsage {
    fn drop(&mut self) {
        self.of_session.fetch_sub(*self.bytes.get_mut(), Relaxed);
    }
}

struct LimitedFile(Arc<FileUsage>);

impl SpillFile for LimitedFile {
    fn path(&self) -> Option<&Path> {
        self.0.file.path()
    }

    fn size(&self) -> Option<u64> {
        self.0.file.size()
    }

    fn read_stream(&self) -> DfResult<BoxStream<'static, DfResult<Bytes>>> {
        self.0.file.read_stream()
    }

    fn open_writer(&self) -> DfResult<Box<dyn SpillWriter>> {
        Ok(Box::new(LimitedWriter { writer: self.0.file.open_writer()?, usage: self.0.clone() }))
    }
}

struct LimitedWriter {
    writer: Box<dyn SpillWriter>,
    usage: Arc<FileUsage>,
}

impl Write for LimitedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.usage.grow(bytes.len() as u64)?;
        self.writer.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

impl SpillWriter for LimitedWriter {
    fn finish(&mut self) -> DfResult<()> {
        self.writer.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_leave_more_than_the_disk_reserve() {
        let fits =
            |free: u64, total: u64| has_room(DiskSpace { free: free << 20, total: total << 20 }, 1 << 20);
        assert_eq!([fits(100, 400), fits(101, 400)], [false, true]);
        assert_eq!([fits(576, 90_000), fits(577, 90_000), fits(0, 0)], [false, true, true]);
    }
}
