//! The thread that rotates a node's keys and rewrites its files. All its state is on the disk, so a restart resumes the work.

use super::KeySource;
use super::open::{Unlocked, now};
use encryption::MasterKey;
use parking_lot::Mutex;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use storage::vfs::{EncryptedDir, KeyState};

/// The key file is read this often, and failed work is tried again.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const DATA_KEY_SECONDS: u64 = 7 * 24 * 3600;
/// Rewriting leaves the rest of the disk's bandwidth to statements.
const BYTES_PER_SECOND: f64 = 64.0 * 1024.0 * 1024.0;

/// The thread ends with `stop`, or soon after this is dropped.
pub(crate) struct Rotation {
    running: Mutex<Option<(mpsc::SyncSender<()>, JoinHandle<()>)>>,
    pending_bytes: Arc<AtomicU64>,
}

impl Rotation {
    pub(crate) fn start(Unlocked { dir, masters }: Unlocked, source: KeySource) -> std::io::Result<Rotation> {
        let ((reload, reloads), pending_bytes) = (mpsc::sync_channel(1), Arc::new(AtomicU64::new(0)));
        let worker = Worker {
            dir,
            source,
            master: masters.newest().clone(),
            reloads,
            polled: Instant::now(),
            source_error: None,
            pending_bytes: pending_bytes.clone(),
        };
        worker.measure();
        let thread =
            std::thread::Builder::new().name("key-rotation".to_owned()).spawn(move || worker.run())?;
        Ok(Rotation { running: Mutex::new(Some((reload, thread))), pending_bytes })
    }

    /// Has the master keys read again.
    pub(crate) fn reload(&self) {
        if let Some((reload, _)) = &*self.running.lock() {
            // If the channel is full, a reload is due already.
            let _ = reload.try_send(());
        }
    }

    /// The bytes of files that do not have the active key.
    pub(crate) fn pending_bytes(&self) -> u64 {
        self.pending_bytes.load(Relaxed)
    }

    /// Abandons the file in progress, and waits for the thread.
    pub(crate) fn stop(&self) {
        let Some((reload, thread)) = self.running.lock().take() else { return };
        drop(reload);
        let _ = thread.join();
    }
}

struct Worker {
    dir: Arc<EncryptedDir>,
    source: KeySource,
    /// The master key that the keyring should be stored under.
    master: MasterKey,
    reloads: mpsc::Receiver<()>,
    polled: Instant,
    /// The last error of the source, which polling does not log again.
    source_error: Option<String>,
    pending_bytes: Arc<AtomicU64>,
}

impl Worker {
    fn run(mut self) {
        let mut was_failing = false;
        loop {
            let outcome = self.rotate_if_due().and_then(|()| self.rewrite());
            if let (Err(error), false) = (&outcome, was_failing) {
                tracing::error!(%error, "the rotation of encryption keys cannot finish; it is tried again");
            }
            was_failing = outcome.is_err();
            let pause = if self.has_new_master() && !was_failing { Duration::ZERO } else { POLL_INTERVAL };
            if self.wait(pause).is_break() {
                return;
            }
        }
    }

    fn has_new_master(&self) -> bool {
        self.master.id() != self.dir.keyring().master.id()
    }

    fn has_old_files(&self) -> bool {
        let keyring = self.dir.keyring();
        keyring.may_have_plaintext || !keyring.retired.is_empty()
    }

    fn rotate_if_due(&self) -> storage::Result<()> {
        if self.has_new_master() || now().abs_diff(self.dir.keyring().active.created) >= DATA_KEY_SECONDS {
            self.dir.rotate(&self.master, now())?;
            let (master_key, data_key) = (self.master.id(), self.dir.keyring().active.id);
            tracing::info!(%master_key, %data_key, "a new data key is active");
            self.measure();
        }
        Ok(())
    }

    fn rewrite(&mut self) -> storage::Result<()> {
        if !self.has_old_files() && self.pending_bytes.load(Relaxed) == 0 {
            return Ok(());
        }
        let outcome = self.dir.clone().rewrite_files(&mut |bytes| {
            self.wait(Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND))?;
            if self.has_new_master() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        self.measure();
        if outcome.is_ok() && !self.has_old_files() {
            tracing::info!("all files have the active data key");
        }
        outcome
    }

    /// A directory that cannot be scanned keeps its last value; `rewrite` reports the error.
    fn measure(&self) {
        if let Ok(usage) = self.dir.usage() {
            let pending = usage.iter().filter(|it| it.state != KeyState::Active);
            self.pending_bytes.store(pending.map(|it| it.bytes).sum(), Relaxed);
        }
    }

    /// Sleeps, and looks for a new master key when that is due. Breaks when the node stops.
    fn wait(&mut self, time: Duration) -> ControlFlow<()> {
        match self.reloads.recv_timeout(time) {
            Err(RecvTimeoutError::Disconnected) => return ControlFlow::Break(()),
            Err(RecvTimeoutError::Timeout) if self.polled.elapsed() < POLL_INTERVAL => {}
            Err(RecvTimeoutError::Timeout) => self.poll(),
            Ok(()) => {
                self.source_error = None;
                self.read_source();
            }
        }
        ControlFlow::Continue(())
    }

    fn poll(&mut self) {
        self.polled = Instant::now();
        if matches!(self.source, KeySource::File(_)) {
            self.read_source();
        }
        if self.has_old_files() {
            self.measure();
        }
    }

    /// Keys without the current one may be another cluster's, or a mistake that is about to be undone.
    fn read_source(&mut self) {
        // A pipe has been read once, and opening it again could block.
        if matches!(&self.source, KeySource::File(file) if file.exists() && !file.is_file()) {
            return;
        }
        let current = self.dir.keyring().master.clone();
        let newest = self.source.read().and_then(|masters| match masters.find(current.id()) {
            Ok(_) => Ok(masters.newest().clone()),
            Err(_) => Err(format!("they lack the current master key {}", current.id())),
        });
        let error = newest.as_ref().err().cloned();
        if let Some(error) = error.as_ref().filter(|_| error != self.source_error) {
            tracing::error!(%error, "the given master keys are ignored, and the node would not start with them");
        }
        (self.master, self.source_error) = (newest.unwrap_or(current), error);
    }
}
