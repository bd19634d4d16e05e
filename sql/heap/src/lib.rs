//! The heap memory of each statement, and the last resort that keeps the process within its limit.
//!
//! 1. While a thread works for a statement, it names the statement's `account`, and the supervisor that long work asks
//!    whether to stop.
//! 2. The `allocator` samples what that thread allocates, as a heap profiler does. A sample counts until its block is freed, by
//!    whichever thread.
//! 3. When the process exceeds its `limit`, the largest statements are cancelled. No allocation ever fails or waits.
//!
//! This crate is the global allocator of every program that links it, so all builds optimize it.

mod account;
mod allocator;
mod limit;
mod thread_cache;

pub use account::{Account, Charged, Statement, Supervisor, current, is_cancelled, supervise};
pub use allocator::count_allocated;
pub use limit::{LARGE, Limit, Reservation, enforce, reserve, trim_thread};
