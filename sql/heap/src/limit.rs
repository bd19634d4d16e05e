//! Cancels the largest statements when the process exceeds its limit. Growing statements check that, and so does a watchdog thread.
//! Work that cannot be cancelled halfway reserves its memory first.

use crate::allocator::census;
use std::cmp::Reverse;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

/// A statement or a reservation of fewer bytes is never refused.
pub const LARGE: usize = 16 << 20;
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(100);
/// A cancelled statement may be slow to end, so only one in this many of its bytes counts as freed.
const FREED_PART: usize = 4;
/// Threads give up their free pages while the process is this close to its limit. Each keeps some megabytes otherwise.
const TRIM_DISTANCE: usize = 192 << 20;
/// A shortage must outlast this pause, since other threads may be returning memory at that moment.
const GRACE: Duration = Duration::from_millis(5);

static LIMIT: OnceLock<Limit> = OnceLock::new();
/// Growing statements wait for this while another thread reclaims memory.
static RECLAIMING: Mutex<()> = Mutex::new(());
static RESERVED: AtomicUsize = AtomicUsize::new(0);
static IS_NEAR: AtomicBool = AtomicBool::new(false);

/// The memory limit of the process. All sizes are bytes.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    pub max_resident: usize,
    /// While statements together hold less, they are not the cause of an excess.
    pub guaranteed: usize,
    /// Returns the resident memory, or 0 where the system does not report it.
    pub resident: fn() -> usize,
    /// Tries to return that much cached and free memory to the system.
    pub reclaim: fn(usize),
    /// Hands over the free pages of the calling thread, which `reclaim` cannot take from it.
    pub trim_thread: fn(),
}

impl Limit {
    fn excess(&self, more: usize) -> usize {
        let resident = match (self.resident)() {
            0 => census(usize::MAX).0,
            resident => resident,
        };
        IS_NEAR.store(resident + TRIM_DISTANCE > self.max_resident, Relaxed);
        resident.saturating_add(more).saturating_sub(self.max_resident)
    }

    /// Returns how much statements have to give up before they can take `more`.
    fn shortage(&self, more: usize) -> usize {
        if self.excess(more) == 0 {
            return 0;
        }
        let _alone = RECLAIMING.lock().unwrap_or_else(PoisonError::into_inner);
        if self.shortage_after_reclaim(more) == 0 {
            return 0;
        }
        thread::sleep(GRACE);
        self.shortage_after_reclaim(more)
    }

    fn shortage_after_reclaim(&self, more: usize) -> usize {
        let excess = self.excess(more);
        if excess == 0 {
            return 0;
        }
        (self.reclaim)(excess.saturating_add(LARGE));
        self.excess(more).min(census(usize::MAX).0.saturating_add(more).saturating_sub(self.guaranteed))
    }
}

pub(crate) fn check() {
    let shortage = LIMIT.get().map_or(0, |limit| limit.shortage(0));
    if shortage > 0 {
        let statements = census(LARGE).1.into_iter().map(|it| ((it.epoch(), it.clone()), it.bytes()));
        victims(statements.collect(), shortage).for_each(|(epoch, account)| account.cancel(epoch));
    }
}

/// A thread that has worked for a large statement calls this before it may become idle.
pub fn trim_thread() {
    if IS_NEAR.load(Relaxed)
        && let Some(limit) = LIMIT.get()
    {
        crate::thread_cache::flush();
        (limit.trim_thread)();
    }
}

/// Chooses among statements with their sizes.
fn victims<T>(mut statements: Vec<(T, usize)>, mut shortage: usize) -> impl Iterator<Item = T> {
    statements.sort_by_key(|(_, bytes)| Reverse(*bytes));
    statements.into_iter().map_while(move |(statement, bytes)| {
        let is_chosen = shortage > 0 && bytes >= LARGE;
        shortage = shortage.saturating_sub(bytes / FREED_PART);
        is_chosen.then_some(statement)
    })
}

/// Starts the watchdog. A process calls this once; until then it has no limit.
pub fn enforce(limit: Limit) -> io::Result<()> {
    LIMIT.get_or_init(|| limit);
    let watch = || loop {
        thread::sleep(WATCHDOG_INTERVAL);
        check();
    };
    thread::Builder::new().name("memory-limit".to_owned()).spawn::<_, ()>(watch).map(drop)
}

/// Memory that is about to be filled, and that no other reservation gets meanwhile.
#[must_use]
pub struct Reservation(usize);

impl Drop for Reservation {
    #[inline]
    fn drop(&mut self) {
        if self.0 > 0 {
            RESERVED.fetch_sub(self.0, Relaxed);
        }
    }
}

/// Returns `None` if that many more bytes would take the process beyond its limit, or if they are many and the statement is cancelled.
#[inline]
pub fn reserve(bytes: usize) -> Option<Reservation> {
    if bytes < LARGE { Some(Reservation(0)) } else { reserve_large(bytes) }
}

#[cold]
fn reserve_large(bytes: usize) -> Option<Reservation> {
    let Some(limit) = LIMIT.get() else { return Some(Reservation(0)) };
    if bytes > limit.max_resident || crate::is_cancelled() {
        return None;
    }
    let (others, reservation) = (RESERVED.fetch_add(bytes, Relaxed), Reservation(bytes));
    (limit.shortage(others + bytes) == 0).then_some(reservation)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_statements_go_first_and_small_ones_never() {
        let statements = vec![('s', 15 << 20), ('m', 40 << 20), ('l', 400 << 20)];
        let chosen = |mib: usize| String::from_iter(victims(statements.clone(), mib << 20));
        assert_eq!([0, 100, 101, 9000].map(chosen), ["", "l", "lm", "lm"]);
    }

    #[test]
    fn statements_keep_their_guaranteed_memory() {
        let limit = Limit {
            max_resident: 4 << 30,
            guaranteed: 1 << 30,
            resident: || 5 << 30,
            reclaim: |_| (),
            trim_thread: || (),
        };
        assert_eq!(limit.shortage(LARGE), 0);
        assert!(limit.shortage(2 << 30) >= 1 << 30);
        assert_eq!(Limit { resident: || 1 << 30, ..limit }.shortage(2 << 30), 0);
    }
}
