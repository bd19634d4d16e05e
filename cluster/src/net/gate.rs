//! The connection limit of a port. Connections count from their first byte on: each has a file descriptor, also one that never
//! says who it is.
//!
//! Whoever comes when all places are taken gets that of the connection that has waited longest without being known. So
//! there is always a way in, if those that are known have a lower limit of their own, as sessions do.

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

/// See the module.
pub struct Gate {
    max: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    open: usize,
    next: u64,
    /// Those that are not known, the oldest first.
    waiting: BTreeMap<u64, Arc<Call>>,
}

/// Signals a connection to close.
#[derive(Default)]
struct Call {
    was_made: AtomicBool,
    waker: AtomicWaker,
}

/// A connection's place, until dropped.
pub struct Pass {
    gate: Arc<Gate>,
    number: u64,
    call: Arc<Call>,
}

impl Gate {
    pub fn new(max: usize) -> Arc<Gate> {
        Arc::new(Gate { max, state: Mutex::default() })
    }

    pub fn enter(self: &Arc<Gate>) -> Pass {
        let mut state = self.state.lock();
        let (number, call) = (state.next, Arc::new(Call::default()));
        state.next += 1;
        state.open += 1;
        state.waiting.insert(number, call.clone());
        if state.open > self.max
            && let Some((_, oldest)) = state.waiting.pop_first()
        {
            oldest.was_made.store(true, Ordering::Release);
            oldest.waker.wake();
        }
        Pass { gate: self.clone(), number, call }
    }
}

impl Pass {
    /// It is known who this is: nobody takes the place any more.
    pub fn is_known(&self) {
        self.gate.state.lock().waiting.remove(&self.number);
    }

    /// Ready when somebody else needs the place.
    pub fn poll_turned_out(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.call.waker.register(cx.waker());
        if self.call.was_made.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        let mut state = self.gate.state.lock();
        state.waiting.remove(&self.number);
        state.open -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_that_is_not_known_makes_room() {
        let gate = Gate::new(2);
        let (first, second) = (gate.enter(), gate.enter());
        first.is_known();
        let third = gate.enter();
        let mut cx = Context::from_waker(std::task::Waker::noop());
        let mut is_out = |pass: &Pass| pass.poll_turned_out(&mut cx).is_ready();
        assert_eq!([is_out(&first), is_out(&second), is_out(&third)], [false, true, false]);
        drop(second);
        drop(first);
        let fourth = gate.enter();
        assert_eq!([is_out(&third), is_out(&fourth)], [false, false]);
    }
}
