//! The check that stops a recursion before the thread's stack ends, as PostgreSQL's `check_stack_depth` does.
//!
//! | Part of the stack | What may use it |
//! |---|---|
//! | the first eighth | Functions that call each other (`check_call`). So the innermost one still has room for any statement. |
//! | the first five eighths | Recursions over a statement, a plan or a value (`check`). |
//! | all of it | Recursions that cannot fail: they drop, copy, compare or print a tree, or belong to another crate. |
//!
//! A tree that a checked recursion has built fits the whole stack, because building takes larger frames than reading. Code that
//! builds a tree in a loop calls `check_room` before it lets anyone walk it.

use crate::{Result, SqlError, SqlState};
use std::cell::Cell;

/// Bytes of stack that the checks divide as above.
const CHECKED_STACK: usize = 128 << 20;
/// Bytes of stack for a thread that runs statements. A page takes memory only between its use and the next `trim`.
/// The sizes that `check_room` gets are those of optimized code. Unoptimized frames are several times as large, and get the rest.
pub const THREAD_STACK: usize = if cfg!(debug_assertions) { 8 * CHECKED_STACK } else { CHECKED_STACK };

/// A check does more than compare an address only when the stack has grown by this many bytes.
const STEP: usize = 1 << 20;
/// Even the 2 MiB of a thread with the default stack have this many bytes left after a check.
const MIN_ROOM: usize = 512 << 10;
/// `trim` leaves a stack alone that has stayed below this many bytes.
const KEPT: usize = 4 << 20;

thread_local! {
    static HAS_GROWN: Cell<bool> = const { Cell::new(false) };
    /// Above this address every `check` passes. Stacks grow downward.
    static WATERMARK: Cell<usize> = const { Cell::new(usize::MAX) };
    static BOUNDS: Bounds = Bounds::of_this_thread();
}

#[derive(Clone, Copy)]
struct Bounds {
    /// The address at the thread's first check.
    top: usize,
    /// Bytes from there to the end of the stack.
    size: usize,
}

impl Bounds {
    fn of_this_thread() -> Bounds {
        let size = stacker::remaining_stack().expect("every supported system reports a thread's stack");
        Bounds { top: address(), size: size.min(CHECKED_STACK) }
    }

    fn call_limit(self) -> usize {
        self.top - self.size / 8
    }

    fn limit(self) -> usize {
        self.top - self.size / 8 * 5
    }

    fn end(self) -> usize {
        self.top - self.size
    }
}

fn bounds() -> Bounds {
    BOUNDS.with(|bounds| *bounds)
}

#[inline(always)]
fn address() -> usize {
    let here = std::mem::MaybeUninit::<u8>::uninit();
    (&raw const here).addr()
}

/// Returns 54001, as PostgreSQL words it.
#[cold]
pub fn too_deep() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .with_hint("Split the statement, or nest it less deeply.")
}

/// Fails with 54001 if a recursion may not go deeper.
#[inline]
pub fn check() -> Result<()> {
    if address() > WATERMARK.get() { Ok(()) } else { check_below_watermark() }
}

#[cold]
fn check_below_watermark() -> Result<()> {
    let (here, bounds) = (address(), bounds());
    if here <= bounds.limit() {
        return Err(too_deep());
    }
    // The allocator does not see stacks, and many sessions may be deep at once.
    let used = bounds.top.saturating_sub(here);
    drop(crate::memory::reserve(used)?);
    HAS_GROWN.set(HAS_GROWN.get() || used > KEPT);
    WATERMARK.set((here - STEP).max(bounds.limit()));
    Ok(())
}

/// Fails with 54001 if no further user-defined function, trigger or nested statement may start.
#[inline]
pub fn check_call() -> Result<()> {
    if address() > bounds().call_limit() { check() } else { Err(too_deep()) }
}

/// Fails with 54001 if a recursion without checks, which takes this many bytes, might not fit. It may begin later, inside a call.
#[inline]
pub fn check_room(bytes: usize) -> Result<()> {
    if bytes <= MIN_ROOM { Ok(()) } else { check_large_room(bytes) }
}

#[cold]
fn check_large_room(bytes: usize) -> Result<()> {
    let bounds = bounds();
    // An eighth is left for what the deepest level calls.
    if bytes > address().min(bounds.call_limit()).saturating_sub(bounds.end() + bounds.size / 8) {
        return Err(too_deep());
    }
    HAS_GROWN.set(HAS_GROWN.get() || bytes > KEPT);
    crate::memory::reserve(bytes).map(drop)
}

/// Returns the pages that a deep recursion has used to the system. A thread calls this before it may become idle.
#[inline]
pub fn trim() {
    if HAS_GROWN.take() {
        WATERMARK.set(usize::MAX);
        release(bounds().end());
    }
}

/// Discards the stack from `end` up to near the caller.
#[cold]
fn release(end: usize) {
    /// It is a multiple of every page size, and leaves room for the frames of this call.
    const ALIGNMENT: usize = 64 << 10;
    let start = end.next_multiple_of(ALIGNMENT) + ALIGNMENT;
    let length = (address() / ALIGNMENT * ALIGNMENT - ALIGNMENT).saturating_sub(start);
    // SAFETY: the range is a part of this thread's stack that no frame uses. A failure leaves the pages as they are.
    unsafe { libc::madvise(std::ptr::with_exposed_provenance_mut(start), length, libc::MADV_DONTNEED) };
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the depth at which `check` fails.
    fn descend(check: fn() -> Result<()>) -> usize {
        let frame = std::hint::black_box([0_u8; 1000]);
        if check().is_err() { 0 } else { descend(check) + 1 + usize::from(std::hint::black_box(frame)[0]) }
    }

    #[test]
    fn a_recursion_stops_in_proportion_to_the_stack_of_its_thread() {
        let depths = |size: usize| {
            let measure = || {
                let first = descend(check);
                trim();
                assert_eq!(descend(check), first);
                (descend(check_call), first)
            };
            std::thread::Builder::new().stack_size(size).spawn(measure).unwrap().join().unwrap()
        };
        let ((calls, small), (_, large)) = (depths(1 << 20), depths(THREAD_STACK));
        assert!(calls > 10 && small > 4 * calls && large > 100 * small, "{calls} {small} {large}");
    }
}
