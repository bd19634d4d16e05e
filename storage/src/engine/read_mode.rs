//! Whether a read may wait for the disk, and whether the calling thread may.

use std::cell::Cell;
use std::time::{Duration, Instant};

thread_local! {
    static MAY_BLOCK_UNTIL: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Whether a call may wait for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// Wait for the disk.
    Block,
    /// Return `Error::WouldBlock` instead of waiting. A point read of the LSM predicts this, and rarely does wait.
    CacheOnly,
}

impl ReadMode {
    /// What the calling thread may do now. Outside `allow_blocking` it has other tasks, which must not wait.
    pub fn of_thread() -> ReadMode {
        match MAY_BLOCK_UNTIL.get() {
            Some(until) if Instant::now() < until => ReadMode::Block,
            _ => ReadMode::CacheOnly,
        }
    }

    /// Runs `work`, which may begin blocking reads on this thread for so long.
    pub fn allow_blocking<T>(time: Duration, work: impl FnOnce() -> T) -> T {
        let _outer = Restore(MAY_BLOCK_UNTIL.replace(Some(Instant::now() + time)));
        work()
    }
}

/// Also after a panic, which the thread survives.
struct Restore(Option<Instant>);

impl Drop for Restore {
    fn drop(&mut self) {
        MAY_BLOCK_UNTIL.set(self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(3600);

    #[test]
    fn the_innermost_scope_decides() {
        let modes = ReadMode::allow_blocking(LONG, || {
            [ReadMode::allow_blocking(Duration::ZERO, ReadMode::of_thread), ReadMode::of_thread()]
        });
        assert_eq!(modes, [ReadMode::CacheOnly, ReadMode::Block]);
        assert_eq!(ReadMode::of_thread(), ReadMode::CacheOnly);
    }

    #[test]
    fn a_panic_ends_the_scope() {
        assert!(std::panic::catch_unwind(|| ReadMode::allow_blocking(LONG, || panic!("in a poll"))).is_err());
        assert_eq!(ReadMode::of_thread(), ReadMode::CacheOnly);
    }
}
