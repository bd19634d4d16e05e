//! The parser's use of `sql_types::interrupt`.
//!
//! A parse stops only inside `cancellable`, because other callers cache or ignore its errors. The thread keeps the error, since
//! `sqlparser` may take it for a reason to try another rule, and its hooks carry no state of ours.

use sql_types::{Result, interrupt};
use std::cell::RefCell;

/// What a token or an expression costs, in the steps of `interrupt`.
const STEP_COST: usize = 4;
/// A pass over fewer tokens than this is short, even if it is quadratic.
const MANY_TOKENS: usize = 1024;

thread_local! {
    /// The outcome of the checks so far, or `None` outside `cancellable`.
    static OUTCOME: RefCell<Option<Result<()>>> = const { RefCell::new(None) };
}

/// Runs a parser that stops with the statement for which this thread works. The error must reach the client.
pub fn cancellable<T>(read: impl FnOnce() -> Result<T>) -> Result<T> {
    let _previous = Previous(OUTCOME.replace(Some(Ok(()))));
    let parsed = read();
    OUTCOME.take().unwrap_or(Ok(())).and(parsed)
}

/// Restores the thread's previous outcome when it is dropped.
struct Previous(Option<Result<()>>);

impl Drop for Previous {
    fn drop(&mut self) {
        OUTCOME.set(self.0.take());
    }
}

/// Counts a token or an expression. After one call has failed, all do.
#[inline]
pub(super) fn step() -> Result<()> {
    steps(1)
}

/// Counts a step of a pass that may search or move all tokens at each of them. Returns whether the pass goes on. If not, the
/// parse fails whatever the pass returns.
#[inline]
pub(super) fn goes_on(tokens: usize) -> bool {
    tokens < MANY_TOKENS || steps(tokens / (16 * MANY_TOKENS) + 1).is_ok()
}

/// Counts that many tokens or expressions.
#[inline]
pub(super) fn steps(count: usize) -> Result<()> {
    OUTCOME.with_borrow_mut(|outcome| {
        let Some(outcome) = outcome else { return Ok(()) };
        if outcome.is_ok() {
            *outcome = interrupt::check(count * STEP_COST);
        }
        outcome.clone()
    })
}
