//! What a statement holds, and which statement a thread works for.

use crate::allocator::INTERVAL;
use std::cell::Cell;
use std::error::Error;
use std::pin::Pin;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};

/// The limit is checked whenever a large account has grown by this many samples.
const STEP: u32 = 8;

/// These are the bits of `Account::flags`.
const CANCELLED: u8 = 1;
const HAS_GROWN: u8 = 2;

thread_local! {
    /// This points at the statement of an `Entered`, or is null.
    static CURRENT: Cell<*const Statement> = const { Cell::new(std::ptr::null()) };
}

/// Decides whether a statement may go on. It knows the reasons to stop that this crate does not, such as a timeout.
pub trait Supervisor: Send + Sync {
    /// Returns the error that ends the statement, if it has to end.
    fn supervise(&self) -> Result<(), Box<dyn Error>>;
}

/// What a thread knows of the statement that it works for.
#[derive(Clone)]
pub struct Statement {
    pub account: Arc<Account>,
    pub supervisor: Option<Arc<dyn Supervisor>>,
}

impl Statement {
    /// Does some work for the statement on this thread.
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = Entered(CURRENT.replace(self));
        work()
    }
}

/// The memory of one statement at a time.
#[derive(Debug, Default)]
pub struct Account {
    /// The upper half is the epoch, which numbers the statement. The lower half counts its live samples.
    usage: AtomicU64,
    /// The fewest samples that the statement has had since it last checked the limit.
    checked: AtomicU32,
    flags: AtomicU8,
    waker: Mutex<Option<Waker>>,
}

fn epoch_of(usage: u64) -> u32 {
    (usage >> 32) as u32
}

impl Account {
    /// Estimates the bytes that the statement has allocated and nobody has freed.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.usage.load(Relaxed) as u32 as usize * INTERVAL
    }

    /// A large statement that has grown checks the limit here, so it cannot outrun the watchdog.
    #[inline]
    pub fn is_cancelled(&self) -> bool {
        self.flags.load(Relaxed) != 0 && self.is_cancelled_after_check()
    }

    #[cold]
    fn is_cancelled_after_check(&self) -> bool {
        if self.flags.fetch_and(!HAS_GROWN, Relaxed) == HAS_GROWN {
            crate::limit::check();
        }
        self.flags.load(Relaxed) & CANCELLED != 0
    }

    /// Begins the next statement. What the last one has left in caches does not count for it.
    #[inline]
    pub fn reset(&self) {
        if self.bytes() > 0 {
            let epoch = epoch_of(self.usage.load(Relaxed)).wrapping_add(1);
            self.usage.store(u64::from(epoch) << 32, Relaxed);
        }
        self.checked.store(0, Relaxed);
        self.flags.store(0, Relaxed);
    }

    pub(crate) fn epoch(&self) -> u32 {
        epoch_of(self.usage.load(Relaxed))
    }

    /// Cancels the statement of that epoch, if it still runs.
    pub(crate) fn cancel(&self, epoch: u32) {
        if self.epoch() != epoch {
            return;
        }
        self.flags.fetch_or(CANCELLED, Relaxed);
        let waker = self.waker.lock().unwrap_or_else(PoisonError::into_inner).take();
        waker.into_iter().for_each(Waker::wake);
    }

    /// Returns the epoch that the samples count for.
    pub(crate) fn add(&self, samples: u32) -> u32 {
        let before = self.usage.fetch_add(samples.into(), Relaxed);
        let (low, now) =
            (self.checked.fetch_min(before as u32, Relaxed).min(before as u32), before as u32 + samples);
        if now >= low + STEP && self.bytes() >= crate::limit::LARGE {
            self.checked.store(now, Relaxed);
            self.flags.fetch_or(HAS_GROWN, Relaxed);
        }
        epoch_of(before)
    }

    pub(crate) fn remove(&self, samples: u32, epoch: u32) {
        let less =
            |usage: u64| (epoch_of(usage) == epoch).then(|| usage - u64::from(samples.min(usage as u32)));
        // It fails if the statement has ended.
        let _ = self.usage.try_update(Relaxed, Relaxed, less);
    }
}

fn with_current<T>(read: impl FnOnce(&Statement) -> T) -> Option<T> {
    // SAFETY: `Entered` withdraws the pointer before the call that has set it returns.
    unsafe { CURRENT.get().as_ref() }.map(read)
}

/// Returns the account of the statement that this thread works for.
pub fn current() -> Option<Arc<Account>> {
    with_current(|statement| statement.account.clone())
}

/// Returns whether the statement that this thread works for has been cancelled.
pub fn is_cancelled() -> bool {
    with_current(|statement| statement.account.is_cancelled()).unwrap_or(false)
}

/// Asks the supervisor of the statement that this thread works for.
pub fn supervise() -> Result<(), Box<dyn Error>> {
    with_current(|statement| statement.supervisor.as_ref().map(|it| it.supervise()))
        .flatten()
        .unwrap_or(Ok(()))
}

/// Restores the thread's previous statement when it is dropped.
struct Entered(*const Statement);

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

/// A future that works for a statement: its allocations count for that one's account.
pub struct Charged<F> {
    statement: Option<Statement>,
    work: F,
}

impl<F> Charged<F> {
    pub fn new(statement: Statement, work: F) -> Charged<F> {
        Charged { statement: Some(statement), work }
    }

    /// Works for the statement of the calling thread, if it has one.
    pub fn inherited(work: F) -> Charged<F> {
        Charged { statement: with_current(Statement::clone), work }
    }
}

impl<F: Future> Future for Charged<F> {
    type Output = F::Output;

    // `bench/guard.py` finds the work of sessions by this function's symbol.
    #[inline(never)]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        // SAFETY: `work` is pinned with the whole, which never moves it and has no destructor of its own.
        let (statement, work) = unsafe {
            let this = self.get_unchecked_mut();
            (&this.statement, Pin::new_unchecked(&mut this.work))
        };
        let Some(statement @ Statement { account, .. }) = statement else { return work.poll(cx) };
        let _entered = Entered(CURRENT.replace(statement));
        let polled = work.poll(cx);
        if polled.is_pending() && account.bytes() >= crate::limit::LARGE {
            *account.waker.lock().unwrap_or_else(PoisonError::into_inner) = Some(cx.waker().clone());
        }
        polled
    }
}
