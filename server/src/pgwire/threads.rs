//! The network threads, which a client's work must never block.
//!
//! - The acceptor (`accept_runtime`): accepts, logs in, cancels and serves HTTP. It has a runtime of its own, where no statement runs.
//! - One thread per core for the connections, each with a runtime of its own. A connection stays on its thread, so that a
//!   message wakes no other thread (docs/internals/decisions/003-network-threads.md). What may take long runs elsewhere: see
//!   `connection`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

/// A page of metrics that waits for a lock must not keep clients out.
const MIN_ACCEPT_THREADS: usize = 2;

/// They end when this is dropped, with the connections that are left.
pub struct NetworkThreads {
    /// There until the drop.
    accept_runtime: Option<Runtime>,
    connections: Vec<Thread>,
}

struct Thread {
    thread_handle: ThreadHandle,
    /// The thread ends when this is dropped.
    _stop: oneshot::Sender<()>,
}

/// Where connections are run: one of the threads.
#[derive(Clone)]
pub(super) struct ThreadHandle {
    runtime: Handle,
    connections: Arc<AtomicUsize>,
    multiplexers: Arc<AtomicUsize>,
}

impl NetworkThreads {
    pub fn start() -> io::Result<NetworkThreads> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let accept_runtime = Builder::new_multi_thread()
            .worker_threads(cores.max(MIN_ACCEPT_THREADS))
            .thread_name("accept")
            .thread_stack_size(sql::stack::THREAD_STACK)
            .enable_all()
            .build()?;
        let connections = (0..cores).map(|_| Thread::start()).collect::<io::Result<_>>()?;
        Ok(NetworkThreads { accept_runtime: Some(accept_runtime), connections })
    }

    /// The runtime that accepts clients. Nothing that runs here computes for long.
    pub fn accept_runtime(&self) -> &Handle {
        self.accept_runtime.as_ref().expect("there until the drop").handle()
    }

    /// How many connections the threads have.
    pub(crate) fn connections(&self) -> usize {
        self.connections.iter().map(|thread| thread.thread_handle.connections.load(Relaxed)).sum()
    }

    /// The least loaded thread.
    pub(super) fn freest(&self) -> ThreadHandle {
        let handles = self.connections.iter().map(|thread| &thread.thread_handle);
        let min = handles.min_by_key(|thread_handle| {
            thread_handle.connections.load(Relaxed) + thread_handle.multiplexers.load(Relaxed)
        });
        min.expect("there is a thread for each core").clone()
    }
}

impl ThreadHandle {
    pub(super) fn spawn(&self, connection: impl Future<Output = ()> + Send + 'static) {
        self.spawn_counted(&self.connections, connection);
    }

    /// A multiplexer is no connection that a node waits for when it ends.
    pub(super) fn spawn_multiplexer(&self, multiplexer: impl Future<Output = ()> + Send + 'static) {
        self.spawn_counted(&self.multiplexers, multiplexer);
    }

    fn spawn_counted(&self, count: &Arc<AtomicUsize>, task: impl Future<Output = ()> + Send + 'static) {
        count.fetch_add(1, Relaxed);
        // Unboxed, the task would have room for its future twice.
        let (place, task) = (LoadGuard(count.clone()), Box::pin(task));
        self.runtime.spawn(async move {
            task.await;
            drop(place);
        });
    }
}

impl Drop for NetworkThreads {
    /// A runtime may not be dropped on another one's thread, but instructed to end.
    fn drop(&mut self) {
        if let Some(accept_runtime) = self.accept_runtime.take() {
            accept_runtime.shutdown_background();
        }
    }
}

impl Thread {
    fn start() -> io::Result<Thread> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        std::thread::Builder::new().name("network".into()).stack_size(sql::stack::THREAD_STACK).spawn(
            move || {
                // It is never sent, only dropped.
                let _ = runtime.block_on(stopped);
            },
        )?;
        let thread_handle =
            ThreadHandle { runtime: handle, connections: Arc::default(), multiplexers: Arc::default() };
        Ok(Thread { thread_handle, _stop: stop })
    }
}

/// A connection or a multiplexer, as its thread counts them.
struct LoadGuard(Arc<AtomicUsize>);

impl Drop for LoadGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}
