//! The connection limit of a port. Connections count from their first byte on: each has a file descriptor, also one that never
//! authenticates.
//!
//! When all slots are taken, a new connection evicts the oldest unauthenticated one. A client can therefore always connect,
//! provided that authenticated connections have a lower limit of their own, as sessions do.

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

/// See the module documentation.
pub struct ConnectionLimit {
    max: usize,
    state: Mutex<LimitState>,
}

#[derive(Default)]
struct LimitState {
    open: usize,
    next: u64,
    /// Unauthenticated connections, oldest first.
    waiting: BTreeMap<u64, Arc<Eviction>>,
}

/// Signals a connection to close.
#[derive(Default)]
struct Eviction {
    was_made: AtomicBool,
    waker: AtomicWaker,
}

/// A connection's slot, until dropped.
pub struct ConnectionPermit {
    connection_limit: Arc<ConnectionLimit>,
    number: u64,
    eviction: Arc<Eviction>,
}

impl ConnectionLimit {
    pub fn new(max: usize) -> Arc<ConnectionLimit> {
        Arc::new(ConnectionLimit { max, state: Mutex::default() })
    }

    /// Whether evicted connections have yet to close.
    pub fn is_exceeded(&self) -> bool {
        self.state.lock().open > self.max
    }

    pub fn enter(self: &Arc<ConnectionLimit>) -> ConnectionPermit {
        let mut state = self.state.lock();
        let (number, eviction) = (state.next, Arc::new(Eviction::default()));
        state.next += 1;
        state.open += 1;
        state.waiting.insert(number, eviction.clone());
        if state.open > self.max
            && let Some((_, oldest)) = state.waiting.pop_first()
        {
            oldest.was_made.store(true, Ordering::Release);
            oldest.waker.wake();
        }
        ConnectionPermit { connection_limit: self.clone(), number, eviction }
    }
}

impl ConnectionPermit {
    /// Marks the connection as authenticated, which exempts it from eviction.
    pub fn is_known(&self) {
        self.connection_limit.state.lock().waiting.remove(&self.number);
    }

    /// Completes when the connection is evicted.
    pub fn poll_turned_out(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.eviction.waker.register(cx.waker());
        if self.eviction.was_made.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut state = self.connection_limit.state.lock();
        state.waiting.remove(&self.number);
        state.open -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_that_is_not_known_makes_room() {
        let connection_limit = ConnectionLimit::new(2);
        let (first, second) = (connection_limit.enter(), connection_limit.enter());
        first.is_known();
        let third = connection_limit.enter();
        let mut cx = Context::from_waker(std::task::Waker::noop());
        let mut is_out = |pass: &ConnectionPermit| pass.poll_turned_out(&mut cx).is_ready();
        assert_eq!([is_out(&first), is_out(&second), is_out(&third)], [false, true, false]);
        drop(second);
        drop(first);
        let fourth = connection_limit.enter();
        assert_eq!([is_out(&third), is_out(&fourth)], [false, false]);
    }
}
