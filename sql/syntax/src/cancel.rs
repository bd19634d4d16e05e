//! Cancellation of the parser. The hooks of `sqlparser` carry no state of ours, so the check is kept by the thread.

use super::{Statement, parse};
use sql_types::{Result, SqlError};
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

/// A step is a token or an expression. Short statements end before the first check.
const STEPS_PER_CHECK: usize = 1024;

thread_local! {
    static CURRENT: RefCell<Option<Rc<CancelCheck>>> = const { RefCell::new(None) };
}

struct CancelCheck<F: ?Sized = dyn Fn() -> Result<()>> {
    steps: Cell<usize>,
    error: OnceCell<SqlError>,
    check: F,
}

/// As `parse`, but it calls `check` now and then, and stops with its error.
pub fn parse_cancellable(text: &str, check: impl Fn() -> Result<()> + 'static) -> Result<Vec<Statement>> {
    with_check(check, || parse(text))
}

/// Runs a parser that stops when the statement does for which this thread works. The error must reach the client.
pub fn cancellable<T>(read: impl FnOnce() -> Result<T>) -> Result<T> {
    with_check(|| sql_types::interrupt::check(usize::MAX), read)
}

fn with_check<T>(check: impl Fn() -> Result<()> + 'static, read: impl FnOnce() -> Result<T>) -> Result<T> {
    let cancel: Rc<CancelCheck> = Rc::new(CancelCheck { steps: Cell::new(0), error: OnceCell::new(), check });
    let _previous = Previous(CURRENT.replace(Some(cancel.clone())));
    let parsed = read();
    // The parser may have taken the error for a reason to try another rule.
    cancel.error.get().cloned().map_or(parsed, Err)
}

/// Restores the thread's previous check when it is dropped.
struct Previous(Option<Rc<CancelCheck>>);

impl Drop for Previous {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Counts a step. After one has failed, all do.
#[inline]
pub(super) fn step() -> Result<()> {
    steps(1)
}

/// Counts a step of a pass that may search or move all tokens at each of them. Returns whether the pass goes on. If not, the
/// parse fails whatever the pass returns.
#[inline]
pub(super) fn goes_on(tokens: usize) -> bool {
    tokens < STEPS_PER_CHECK || steps(tokens / (16 * STEPS_PER_CHECK) + 1).is_ok()
}

#[inline]
fn steps(count: usize) -> Result<()> {
    CURRENT.with_borrow(|cancel| {
        let Some(cancel) = cancel else { return Ok(()) };
        cancel.steps.update(|steps| steps + count);
        if cancel.steps.get() >= STEPS_PER_CHECK {
            cancel
                .error
                .get()
                .cloned()
                .map_or_else(|| (cancel.check)(), Err)
                .map_err(|error| cancel.error.get_or_init(|| error).clone())?;
            cancel.steps.set(0);
        }
        Ok(())
    })
}
