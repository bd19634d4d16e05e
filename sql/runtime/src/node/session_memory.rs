//! The memory of a node's sessions between their statements. Queries get that much less (`balance`).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The sum of the sessions' estimates.
#[derive(Default)]
pub struct SessionMemory(Arc<AtomicUsize>);

/// One session's part of it, until it is dropped.
pub struct SessionReservation {
    total: Arc<AtomicUsize>,
    bytes: usize,
}

impl SessionMemory {
    pub fn reserve(&self, bytes: usize) -> SessionReservation {
        self.0.fetch_add(bytes, Relaxed);
        SessionReservation { total: self.0.clone(), bytes }
    }

    pub fn bytes(&self) -> usize {
        self.0.load(Relaxed)
    }
}

impl Drop for SessionReservation {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Relaxed);
    }
}
