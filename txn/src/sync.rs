//! The synchronization primitives of readers and commits (`participant::highwater`, `participant::inflight`). `txn/schedules`
//! compiles those files over a scheduler that tries their interleavings, and has its own of everything here.

pub(crate) use parking_lot::Mutex;
pub(crate) use std::hint::spin_loop;
pub(crate) use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst};
pub(crate) use std::thread::yield_now;
