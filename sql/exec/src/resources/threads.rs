//! The two thread pools of queries. The second has a lower priority, and gets the CPU time that other threads leave.

use super::blocking_task::BlockingTask;
use super::engine::STACK;
use crate::{Result, SqlError, SqlState};
use parking_lot::Mutex;
use std::time::Duration;
use storage::cpu::Background;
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
            Priority::Low => builder.thread_name("analytics").on_thread_start(|| Background::Spare.enter()),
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
