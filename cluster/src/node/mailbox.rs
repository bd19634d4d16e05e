//! The event queue of the loop thread, and its wakeup.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

use crate::driver::Event;
use crate::limits::{MAX_BATCH_BYTES, MAX_FRAME_QUEUE_BYTES, MAX_QUEUED_BYTES};
use crate::transport::{Frame, Full};
use crate::{Applied, NodeId, ProposeError, Result};

/// Who waits for a proposal, and what it holds of the queue's budget.
pub struct Ticket {
    pub(super) sender: oneshot::Sender<Result<Applied, ProposeError>>,
    pub(super) bytes: usize,
}

/// How the threads are to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// Reply to the waiters, checkpoint, seal the log.
    Clean,
    /// Leave everything as it is.
    Abrupt,
}

#[derive(Default)]
struct Inner {
    events: Vec<Event<Ticket>>,
    /// Of the frames among them.
    frame_bytes: usize,
    ending: Option<Ending>,
    /// The loop sleeps and must be woken; otherwise it looks again by itself before it sleeps.
    asleep: bool,
}

/// See the module documentation. Bytes are counted from `admit` until the reply, so that the queue, the log record and the
/// engine batch together stay within the budget.
#[derive(Default)]
pub(super) struct Mailbox {
    inner: Mutex<Inner>,
    bell: Condvar,
    queued: AtomicUsize,
    closed: AtomicBool,
    engine_full: AtomicBool,
}

impl Mailbox {
    /// Takes `bytes` of the budget, released by `release`.
    pub(super) fn admit(&self, bytes: usize) -> Result<usize, ProposeError> {
        if self.closed.load(SeqCst) {
            return Err(ProposeError::ShuttingDown);
        }
        if self.engine_full.load(SeqCst) {
            return Err(ProposeError::DiskFull);
        }
        if bytes > MAX_BATCH_BYTES {
            return Err(ProposeError::TooLarge);
        }
        let before = self.queued.fetch_add(bytes, SeqCst);
        if before > 0 && before + bytes > MAX_QUEUED_BYTES {
            self.release(bytes);
            return Err(ProposeError::Overloaded);
        }
        Ok(bytes)
    }

    pub(super) fn release(&self, bytes: usize) {
        self.queued.fetch_sub(bytes, SeqCst);
    }

    pub(super) fn queued_bytes(&self) -> u64 {
        self.queued.load(SeqCst) as u64
    }

    /// Hands an event to the loop; after the end its proposer is rejected.
    pub(super) fn post(&self, event: Event<Ticket>) {
        self.post_all([event]);
    }

    /// Hands over what another node has sent, unless too much of that waits.
    pub(super) fn post_frames(&self, from: NodeId, frames: Vec<Frame>) -> Result<(), Full> {
        let mut inner = self.inner.lock();
        if inner.frame_bytes > MAX_FRAME_QUEUE_BYTES {
            return Err(Full);
        }
        inner.frame_bytes += frames.iter().map(Frame::bytes).sum::<usize>();
        drop(inner);
        self.post(Event::Frames(from, frames));
        Ok(())
    }

    /// Hands over several events, for one iteration of the loop.
    pub(super) fn post_all(&self, events: impl IntoIterator<Item = Event<Ticket>>) {
        let mut inner = self.inner.lock();
        if inner.ending.is_some() {
            drop(inner);
            events.into_iter().for_each(|event| self.reject(event));
            return;
        }
        inner.events.extend(events);
        if std::mem::take(&mut inner.asleep) {
            drop(inner);
            self.bell.notify_one();
        }
    }

    /// Takes what has come, sleeping until something has; `Err` once the end was requested and (when it is a clean one) nothing
    /// is left. With a `timeout` it gives up after that time, and takes nothing.
    pub(super) fn take(
        &self,
        into: &mut Vec<Event<Ticket>>,
        timeout: Option<Duration>,
    ) -> Result<(), Ending> {
        let mut inner = self.inner.lock();
        loop {
            if inner.ending == Some(Ending::Abrupt) {
                return Err(Ending::Abrupt);
            }
            if !inner.events.is_empty() {
                std::mem::swap(&mut inner.events, into);
                inner.frame_bytes = 0;
                return Ok(());
            }
            if let Some(ending) = inner.ending {
                return Err(ending);
            }
            inner.asleep = true;
            match timeout {
                None => self.bell.wait(&mut inner),
                Some(timeout) if self.bell.wait_for(&mut inner, timeout).timed_out() => {
                    inner.asleep = false;
                    return Ok(());
                }
                Some(_) => {}
            }
        }
    }

    /// As `take`, without a wait.
    pub(super) fn take_now(&self) -> Vec<Event<Ticket>> {
        let mut inner = self.inner.lock();
        inner.frame_bytes = 0;
        std::mem::take(&mut inner.events)
    }

    pub(super) fn reply(&self, ticket: Ticket, result: Result<Applied, ProposeError>) {
        self.release(ticket.bytes);
        // The proposer may have stopped listening.
        let _ = ticket.sender.send(result);
    }

    pub(super) fn end(&self, ending: Ending) {
        self.closed.store(true, SeqCst);
        self.inner.lock().ending = Some(ending);
        self.bell.notify_all();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(SeqCst)
    }

    pub(super) fn set_engine_full(&self, full: bool) {
        self.engine_full.store(full, SeqCst);
    }

    fn reject(&self, event: Event<Ticket>) {
        if let Some(waiter) = event.into_waiter() {
            self.reply(waiter, Err(ProposeError::ShuttingDown));
        }
    }
}
