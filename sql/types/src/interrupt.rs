//! How a long call notices a cancel request, a timeout or the memory limit.
//!
//! A loop whose work can grow faster than its input reports its steps to `check`. A step is the comparison of two values, or
//! something of that cost. The thread counts them, and now and then asks the supervisor of its statement (`sql_heap`).
//!
//! The error must reach the client. Code that turns errors into results, such as the check of a literal, uses `memory::check`.
//!
//! The parser, the binder and the planners cannot return an error from every loop: most of their walks have no result, and those of
//! `sqlparser` and DataFusion are not ours. They run inside `abortable` and call `checkpoint`, which leaves them by unwinding, as
//! rust-analyzer cancels its queries. So nothing on the way can ignore the error or cache it.

use crate::{Result, SqlError, SqlState};
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// This many steps take some microseconds, against which the cost of asking is small.
const STEPS_PER_CHECK: usize = 4096;

thread_local! {
    static STEPS_LEFT: Cell<usize> = const { Cell::new(STEPS_PER_CHECK) };
    /// `checkpoint` has its own count, so that it never uses up the turn of a `check`.
    static STEPS_TO_CHECKPOINT: Cell<usize> = const { Cell::new(STEPS_PER_CHECK) };
    static IS_ABORTABLE: Cell<bool> = const { Cell::new(false) };
}

/// Counts some steps of work, and fails if the statement must stop.
#[inline]
pub fn check(steps: usize) -> Result<()> {
    let Some(left) = STEPS_LEFT.get().checked_sub(steps) else { return check_now() };
    STEPS_LEFT.set(left);
    Ok(())
}

#[cold]
fn check_now() -> Result<()> {
    STEPS_LEFT.set(STEPS_PER_CHECK);
    supervise()
}

fn supervise() -> Result<()> {
    sql_heap::supervise().map_err(|error| match error.downcast::<SqlError>() {
        Ok(error) => *error,
        Err(other) => SqlError::internal(other.to_string()),
    })
}

/// Runs work that ends at a `checkpoint` if the statement must stop, and then fails with the reason. The caller must neither cache nor
/// ignore that error. The work may change only what is dropped with it or restored by a guard. Of nested calls, the outermost fails.
pub fn abortable<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    let is_nested = IS_ABORTABLE.replace(true);
    let outcome = catch_unwind(AssertUnwindSafe(work));
    IS_ABORTABLE.set(is_nested);
    outcome.unwrap_or_else(|payload| match payload.downcast::<Aborted>() {
        Ok(aborted) if is_nested => resume_unwind(aborted),
        Ok(aborted) => Err(aborted.0),
        Err(panic) => resume_unwind(panic),
    })
}

/// What unwinds from a `checkpoint` to `abortable`.
struct Aborted(SqlError);

/// Counts some steps of work. Inside `abortable`, it does not return if the statement must stop.
#[inline]
pub fn checkpoint(steps: usize) {
    match STEPS_TO_CHECKPOINT.get().checked_sub(steps) {
        Some(left) => STEPS_TO_CHECKPOINT.set(left),
        None => checkpoint_now(),
    }
}

#[cold]
fn checkpoint_now() {
    STEPS_TO_CHECKPOINT.set(STEPS_PER_CHECK);
    if IS_ABORTABLE.get()
        && !std::thread::panicking()
        && let Err(error) = supervise()
    {
        resume_unwind(Box::new(Aborted(error)));
    }
}

/// The error of a statement that has been cancelled or has timed out. Unlike a lack of memory, that lasts until the statement ends.
pub fn cancellation() -> Option<SqlError> {
    check_now().err().filter(|error| error.code() != SqlState::OUT_OF_MEMORY)
}

/// As `Iterator::any`, for a test that takes up to `steps`.
#[inline]
pub fn any<T>(
    items: impl IntoIterator<Item = T>,
    steps: usize,
    mut test: impl FnMut(T) -> bool,
) -> Result<bool> {
    for item in items {
        check(steps)?;
        if test(item) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// As `Iterator::all`, for a test that takes up to `steps`.
#[inline]
pub fn all<T>(
    items: impl IntoIterator<Item = T>,
    steps: usize,
    mut test: impl FnMut(T) -> bool,
) -> Result<bool> {
    any(items, steps, |item| !test(item)).map(|has_failed| !has_failed)
}
