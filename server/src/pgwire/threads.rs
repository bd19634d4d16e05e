//! The threads of the network, none of which a client's work may hold up.
//!
//! - The door: accepts, logs in, cancels and answers HTTP. It has a runtime of its own, where no statement runs.
//! - One thread a core for the connections, each with a runtime of its own. A connection stays on its thread, so that a
//!   message wakes no other thread (docs/decisions/003-network-threads.md). What may take long runs elsewhere: see
//!   `connection`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

/// A page of metrics that waits for a lock must not keep clients out.
const LEAST_DOOR_THREADS: usize = 2;

/// They end when this is dropped, with the connections that are left.
pub struct NetworkThreads {
    /// There until the drop.
    door: Option<Runtime>,
    connections: Vec<Thread>,
}

struct Thread {
    runtime: Handle,
    connections: Arc<AtomicUsize>,
    /// The thread ends when this goes.
    _stop: oneshot::Sender<()>,
}

impl NetworkThreads {
    pub fn start() -> io::Result<NetworkThreads> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let door = Builder::new_multi_thread()
            .worker_threads(cores.max(LEAST_DOOR_THREADS))
            .thread_name("door")
            .enable_all()
            .build()?;
        let connections = (0..cores).map(|_| Thread::start()).collect::<io::Result<_>>()?;
        Ok(NetworkThreads { door: Some(door), connections })
    }

    /// Where clients come in. Nothing that runs here computes for long.
    pub fn door(&self) -> &Handle {
        self.door.as_ref().expect("there until the drop").handle()
    }

    /// How many connections the threads have.
    pub(crate) fn connections(&self) -> usize {
        self.connections.iter().map(|thread| thread.connections.load(Relaxed)).sum()
    }

    /// Runs a connection on the thread that has the fewest.
    pub(super) fn spawn(&self, connection: impl Future<Output = ()> + Send + 'static) {
        let least = self.connections.iter().min_by_key(|thread| thread.connections.load(Relaxed));
        let thread = least.expect("there is a thread for each core");
        thread.connections.fetch_add(1, Relaxed);
        let place = Place(thread.connections.clone());
        thread.runtime.spawn(async move {
            connection.await;
            drop(place);
        });
    }
}

impl Drop for NetworkThreads {
    /// A runtime may not be dropped on another one's thread, but told to end.
    fn drop(&mut self) {
        if let Some(door) = self.door.take() {
            door.shutdown_background();
        }
    }
}

impl Thread {
    fn start() -> io::Result<Thread> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        std::thread::Builder::new().name("network".into()).spawn(move || {
            // It is never sent, only dropped.
            let _ = runtime.block_on(stopped);
        })?;
        Ok(Thread { runtime: handle, connections: Arc::default(), _stop: stop })
    }
}

/// A connection, as its thread counts them.
struct Place(Arc<AtomicUsize>);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}
