//! The two thread pools of queries. The second has a lower priority, and gets the CPU time that other threads leave.

use super::blocking_task::BlockingTask;
use parking_lot::Mutex;
use sql_types::stack::THREAD_STACK;
use sql_types::{Result, SqlError, SqlState};
use std::time::Duration;
use storage::cpu::Background;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long a cancelled query may keep running.
const END: Duration = Duration::from_secs(10);
/// An idle thread ends after this time, and so frees its stack and its pages of the heap.
const KEEP_ALIVE: Duration = Duration::from_millis(250);

/// How work competes for CPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// As transactions do: for short work, and for work that holds locks which others may wait for.
    Normal,
    Low,
}

/// Returns the error for work that the stopped threads will not finish.
pub(crate) fn stopped() -> SqlError {
    SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
}

/// One set of threads. `None` once it has stopped.
pub(super) struct ThreadSet(Mutex<Option<RunningThreads>>);

struct RunningThreads {
    runtime: Runtime,
    tasks: TaskTracker,
    stopping: CancellationToken,
}

impl RunningThreads {
    /// Drops all work at its next wait, and returns when that is done. A shutdown alone stops the timers without
    /// waiting for the poll of a `BlockingTask`, which then panics if it uses one.
    async fn drain(&self) {
        self.stopping.cancel();
        self.tasks.close();
        if tokio::time::timeout(END, self.tasks.wait()).await.is_err() {
            tracing::warn!(tasks = self.tasks.len(), "cancelled queries are still running");
        }
    }
}

impl ThreadSet {
    /// `cores` threads that compute, and up to `waiting` more in place of those that wait.
    pub(super) fn new(priority: Priority, cores: usize, waiting: usize) -> Result<ThreadSet> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(cores).max_blocking_threads(waiting + cores).thread_stack_size(THREAD_STACK);
        match priority {
            Priority::Normal => builder.thread_name("query"),
            Priority::Low => builder.thread_name("analytics").on_thread_start(|| Background::Spare.enter()),
        };
        let threads = builder.thread_keep_alive(KEEP_ALIVE).enable_time().build();
        let threads =
            threads.map_err(|e| SqlError::internal(format!("could not start threads for queries: {e}")))?;
        Ok(ThreadSet(Mutex::new(Some(RunningThreads {
            runtime: threads,
            tasks: TaskTracker::new(),
            stopping: CancellationToken::new(),
        }))))
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<JoinHandle<T>> {
        let threads = self.0.lock();
        let threads = threads.as_ref().ok_or_else(stopped)?;
        let work = threads.stopping.clone().run_until_cancelled_owned(BlockingTask::new(work));
        let work = threads.tasks.track_future(work);
        Ok(threads.runtime.spawn(async move {
            let output = work.await;
            match output {
                Some(output) => output,
                // The shutdown that follows reports the task as cancelled.
                None => std::future::pending().await,
            }
        }))
    }

    /// Ends all work, and comes back when the threads have left it.
    pub(super) async fn stop(&self) {
        let Some(threads) = self.0.lock().take() else { return };
        let shutdown = tokio::task::spawn_blocking(move || {
            threads.runtime.block_on(threads.drain());
            threads.runtime.shutdown_timeout(END);
        });
        // It has nothing to return.
        let _ = shutdown.await;
    }
}

impl Drop for ThreadSet {
    /// A runtime may not be dropped on another runtime's thread, but it may be shut down.
    fn drop(&mut self) {
        if let Some(threads) = self.0.get_mut().take() {
            let handle = threads.runtime.handle().clone();
            handle.spawn(async move {
                threads.drain().await;
                threads.runtime.shutdown_background();
            });
        }
    }
}
