//! How a long call notices a cancel request, a timeout or the memory limit.
//!
//! A loop whose work can grow faster than its input reports its steps to `check`. A step is the comparison of two values, or
//! something of that cost. The thread counts them, and now and then asks the supervisor of its statement (`sql_heap`).
//!
//! The error must reach the client. Code that turns errors into results, such as the check of a literal, uses `memory::check`.

use crate::{Result, SqlError, SqlState};
use std::cell::Cell;

/// This many steps take some microseconds, against which the cost of asking is small.
const STEPS_PER_CHECK: usize = 4096;

thread_local! {
    static STEPS_LEFT: Cell<usize> = const { Cell::new(STEPS_PER_CHECK) };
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
    sql_heap::supervise().map_err(|error| match error.downcast::<SqlError>() {
        Ok(error) => *error,
        Err(other) => SqlError::internal(other.to_string()),
    })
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
