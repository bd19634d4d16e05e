//! Cancellation of the parser. The hooks of `sqlparser` carry no state of ours, so the check is kept by the thread.

use super::{Statement, parse};
use sql_types::{Result, SqlError};
use std::cell::RefCell;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// A step is a token or an expression. Short statements end before the first check.
const STEPS_PER_CHECK: usize = 1024;

thread_local! {
    static CURRENT: RefCell<Option<Arc<CancelCheck>>> = const { RefCell::new(None) };
}

/// The threads of one parse share it. They run one at a time.
pub(super) struct CancelCheck<F: ?Sized = dyn Fn() -> Result<()> + Send + Sync> {
    steps: AtomicUsize,
    error: OnceLock<SqlError>,
    check: F,
}

/// As `parse`, but it calls `check` now and then, and stops with its error.
pub fn parse_cancellable(
    text: &str,
    check: impl Fn() -> Result<()> + Send + Sync + 'static,
) -> Result<Vec<Statement>> {
    let cancel: Arc<CancelCheck> =
        Arc::new(CancelCheck { steps: AtomicUsize::new(0), error: OnceLock::new(), check });
    let parsed = with_check(Some(cancel.clone()), || parse(text));
    // The parser may have taken the error for a reason to try another rule.
    cancel.error.get().cloned().map_or(parsed, Err)
}

pub(super) fn current() -> Option<Arc<CancelCheck>> {
    CURRENT.with_borrow(Clone::clone)
}

pub(super) fn with_check<T>(cancel: Option<Arc<CancelCheck>>, work: impl FnOnce() -> T) -> T {
    let _previous = Previous(CURRENT.replace(cancel));
    work()
}

/// Restores the thread's previous check when it is dropped.
struct Previous(Option<Arc<CancelCheck>>);

impl Drop for Previous {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Counts a step. After one has failed, all do.
#[inline]
pub(super) fn step() -> Result<()> {
    CURRENT.with_borrow(|cancel| {
        let Some(cancel) = cancel else { return Ok(()) };
        let steps = cancel.steps.load(Relaxed) + 1;
        if steps.is_multiple_of(STEPS_PER_CHECK) {
            (cancel.check)().map_err(|error| cancel.error.get_or_init(|| error).clone())?;
        }
        cancel.steps.store(steps, Relaxed);
        Ok(())
    })
}
