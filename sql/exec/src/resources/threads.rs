//! The two thread pools of queries. The second has a lower priority, and gets the CPU time that other threads leave.

use super::blocking_task::BlockingTask;
use super::engine::STACK;
use crate::{Result, SqlError, SqlState};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

/// How long a cancelled query may keep running.
const END: Duration = Duration::from_secs(10);

/// How work competes for CPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// As transactions do: for short work, and for work that holds locks which others may wait for.
    Normal,
    Low,
}

/// One set of threads. `None` once it has stopped.
pub(super) struct ThreadSet(Mutex<Option<Runtime>>);

impl ThreadSet {
    /// `cores` threads that compute, and up to `waiting` more in place of those that wait.
    pub(super) fn new(priority: Priority, cores: usize, waiting: usize) -> Result<ThreadSet> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(cores).max_blocking_threads(waiting + cores).thread_stack_size(STACK);
        match priority {
            Priority::Normal => builder.thread_name("query"),
            Priority::Low => builder.thread_name("analytics").on_thread_start(lower_priority()),
        };
        let threads = builder.enable_time().build();
        let threads =
            threads.map_err(|e| SqlError::internal(format!("could not start threads for queries: {e}")))?;
        Ok(ThreadSet(Mutex::new(Some(threads))))
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>> {
        let threads = self.0.lock();
        let threads = threads.as_ref().ok_or_else(|| {
            SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
        })?;
        Ok(threads.spawn(BlockingTask::new(work)))
    }

    /// Ends all work, and comes back when the threads have left it.
    pub(super) async fn stop(&self) {
        let Some(threads) = self.0.lock().take() else { return };
        let stopped = tokio::task::spawn_blocking(move || threads.shutdown_timeout(END));
        // It has nothing to return.
        let _ = stopped.await;
    }
}

impl Drop for ThreadSet {
    /// A runtime may not be dropped on another runtime's thread, but it may be shut down.
    fn drop(&mut self) {
        if let Some(threads) = self.0.get_mut().take() {
            threads.shutdown_background();
        }
    }
}

/// What a new thread calls to run below the one that calls this. Linux keeps a nice value for each thread.
#[cfg(target_os = "linux")]
fn lower_priority() -> impl Fn() + Send + Sync {
    /// Leaves a thread a tenth of a CPU that a normal one wants too. With less, one that is interrupted inside the store's
    /// short locks would keep commits waiting for long.
    const NICER: libc::c_int = 10;
    // SAFETY: takes and returns plain numbers, and cannot fail for the calling thread.
    let low = unsafe { libc::getpriority(libc::PRIO_PROCESS, 0) } + NICER;
    move || {
        // SAFETY: takes plain numbers. One beyond the lowest priority means the lowest.
        if unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, low) } != 0 {
            let error = std::io::Error::last_os_error();
            static WARNED: std::sync::Once = std::sync::Once::new();
            WARNED.call_once(|| tracing::warn!(%error, "large queries run at the priority of transactions"));
        }
    }
}

/// Elsewhere a nice value is the whole process's.
#[cfg(not(target_os = "linux"))]
fn lower_priority() -> impl Fn() + Send + Sync {
    || ()
}
