//! The C library's allocator, with one sample for each `INTERVAL` bytes that a statement allocates.
//!
//! An allocation costs a subtraction from a thread-local counter. A sampled block is aligned to `ALIGN`, so a deallocation costs a
//! test of its address. Other small blocks pass through the `thread_cache`. On Unix, `System` calls `free` and `realloc`, which
//! accept a block of any alignment.

use crate::account::{Account, current};
use crate::thread_cache::Class;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

/// It is prime, so a loop does not have the same one of its allocations sampled every time.
pub(crate) const INTERVAL: usize = (512 << 10) - 1;
const ALIGN: usize = 4096;
const SHARD_COUNT: usize = 4093;

#[global_allocator]
static ALLOCATOR: Sampling = Sampling;

static SHARDS: [Shard; SHARD_COUNT] =
    [const { Shard { has_samples: AtomicBool::new(false), samples: Mutex::new(Vec::new()) } }; SHARD_COUNT];

thread_local! {
    /// The thread allocates this many bytes before its next sample.
    static COUNTDOWN: Cell<usize> = const { Cell::new(0) };
    /// The intervals that the thread has begun.
    static INTERVALS: Cell<usize> = const { Cell::new(0) };
    /// While a thread has locked a shard, it takes no sample and frees no sampled block.
    static HOLDS_SHARD: Cell<bool> = const { Cell::new(false) };
}

struct Shard {
    has_samples: AtomicBool,
    samples: Mutex<Vec<Sample>>,
}

struct Sample {
    address: usize,
    account: Arc<Account>,
    epoch: u32,
    /// The block stands for this many intervals.
    weight: u32,
}

impl Shard {
    fn of(block: *mut u8) -> &'static Shard {
        &SHARDS[block.addr() / ALIGN % SHARD_COUNT]
    }

    fn with<T>(&self, work: impl FnOnce(&mut Vec<Sample>) -> T) -> T {
        HOLDS_SHARD.set(true);
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let result = work(&mut samples);
        self.has_samples.store(!samples.is_empty(), Relaxed);
        drop(samples);
        HOLDS_SHARD.set(false);
        result
    }
}

/// Returns the live bytes that statements have allocated, ended ones included, and the accounts with at least `min` bytes.
pub(crate) fn census(min: usize) -> (usize, Vec<Arc<Account>>) {
    let (mut bytes, mut accounts) = (0, Vec::new());
    for shard in SHARDS.iter().filter(|shard| shard.has_samples.load(Relaxed)) {
        shard.with(|samples| {
            for Sample { account, weight, .. } in samples.iter() {
                bytes += *weight as usize * INTERVAL;
                if account.bytes() >= min && !accounts.iter().any(|known| Arc::ptr_eq(known, account)) {
                    accounts.push(account.clone());
                }
            }
        });
    }
    (bytes, accounts)
}

/// Returns the result of some work, and the bytes that it has allocated on this thread, freed ones included.
pub fn count_allocated<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let total = || INTERVALS.get().wrapping_mul(INTERVAL).wrapping_sub(COUNTDOWN.get());
    let before = total();
    let result = work();
    (result, total().wrapping_sub(before))
}

/// Counts an allocation, unless a sample is due.
#[inline]
fn count_down(size: usize) -> bool {
    COUNTDOWN.get().checked_sub(size).map(|left| COUNTDOWN.set(left)).is_some()
}

/// Counts an allocation that `count_down` has refused. Returns whom to charge, and the weight.
fn due_sample(size: usize) -> Option<(Arc<Account>, u32)> {
    let beyond = size - COUNTDOWN.get();
    let weight = beyond.div_ceil(INTERVAL);
    COUNTDOWN.set(weight * INTERVAL - beyond);
    INTERVALS.set(INTERVALS.get().wrapping_add(weight));
    if HOLDS_SHARD.get() { None } else { current().zip(u32::try_from(weight).ok()) }
}

fn record(block: *mut u8, (account, weight): (Arc<Account>, u32)) -> *mut u8 {
    if !block.is_null() {
        let sample = Sample { address: block.addr(), epoch: account.add(weight), account, weight };
        Shard::of(block).with(|samples| samples.push(sample));
    }
    block
}

#[inline]
fn may_be_sampled(block: *mut u8) -> bool {
    block.addr().is_multiple_of(ALIGN)
}

fn forget(block: *mut u8) {
    let shard = Shard::of(block);
    if !shard.has_samples.load(Relaxed) || HOLDS_SHARD.get() {
        return;
    }
    let sample = shard.with(|samples| {
        let at = samples.iter().position(|sample| sample.address == block.addr())?;
        Some(samples.swap_remove(at))
    });
    if let Some(Sample { account, epoch, weight, .. }) = sample {
        account.remove(weight, epoch);
    }
}

#[cold]
#[inline(never)]
fn allocate_sampled(layout: Layout, allocate: impl FnOnce(Layout) -> *mut u8) -> *mut u8 {
    match due_sample(layout.size()).zip(layout.align_to(ALIGN).ok()) {
        Some((sample, aligned)) => record(allocate(aligned), sample),
        None => allocate(layout),
    }
}

/// # Safety
/// The contract is that of `GlobalAlloc::dealloc`.
#[cold]
#[inline(never)]
unsafe fn free_sampled(block: *mut u8, layout: Layout) {
    forget(block);
    // SAFETY: the block has come from `System`.
    unsafe { System.dealloc(block, layout) }
}

/// # Safety
/// The contract is that of `GlobalAlloc::realloc`.
#[cold]
#[inline(never)]
unsafe fn reallocate_sampled(block: *mut u8, old: Layout, size: usize) -> *mut u8 {
    forget(block);
    let sample = if count_down(size) { None } else { due_sample(size) };
    let aligned = Layout::from_size_align(size, old.align().max(ALIGN)).ok();
    // SAFETY: the block has come from `System`, and both blocks have room for the bytes that are copied.
    unsafe {
        let Some((sample, aligned)) = sample.zip(aligned) else { return System.realloc(block, old, size) };
        if may_be_sampled(block) && (old.size() / 2..=old.size()).contains(&size) {
            return record(block, sample);
        }
        let moved = System.alloc(aligned);
        if !moved.is_null() {
            moved.copy_from_nonoverlapping(block, size.min(old.size()));
            System.dealloc(block, old);
        }
        record(moved, sample)
    }
}

struct Sampling;

// SAFETY: every block comes from `System`, with at least the requested size and alignment, and goes back to it. A block with a small
// layout has the whole size of its class, unless it `may_be_sampled`.
unsafe impl GlobalAlloc for Sampling {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let allocate =
            |layout| Class::of(layout).map_or_else(|| unsafe { System.alloc(layout) }, Class::allocate);
        if count_down(layout.size()) { allocate(layout) } else { allocate_sampled(layout, allocate) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if Class::of(layout).is_some() {
            let block = unsafe { self.alloc(layout) };
            if !block.is_null() {
                unsafe { block.write_bytes(0, layout.size()) };
            }
            return block;
        }
        let allocate = |layout| unsafe { System.alloc_zeroed(layout) };
        if count_down(layout.size()) { allocate(layout) } else { allocate_sampled(layout, allocate) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match Class::of(layout) {
            _ if may_be_sampled(block) => unsafe { free_sampled(block, layout) },
            Some(class) => unsafe { class.free(block) },
            None => unsafe { System.dealloc(block, layout) },
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        let new = unsafe { Layout::from_size_align_unchecked(size, old.align()) };
        match (Class::of(old), Class::of(new)) {
            (None, None) if !may_be_sampled(block) && count_down(size) => unsafe {
                System.realloc(block, old, size)
            },
            (None, None) => unsafe { reallocate_sampled(block, old, size) },
            (from, to) if from == to && !may_be_sampled(block) => block,
            _ => unsafe {
                let moved = self.alloc(new);
                if !moved.is_null() {
                    moved.copy_from_nonoverlapping(block, size.min(old.size()));
                    self.dealloc(block, old);
                }
                moved
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Charged, Statement};
    use std::hint::black_box;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    fn charged<T>(account: &Arc<Account>, work: impl FnOnce() -> T) -> T {
        let statement = Statement { account: account.clone(), supervisor: None };
        let work = pin!(Charged::new(statement, async { black_box(work()) }));
        let Poll::Ready(result) = work.poll(&mut Context::from_waker(Waker::noop())) else { unreachable!() };
        result
    }

    #[test]
    fn allocated_bytes_are_counted_across_samples() {
        let sizes = [100, 3 * INTERVAL, 5000, INTERVAL];
        let allocate = || sizes.into_iter().for_each(|size| drop(black_box(Vec::<u8>::with_capacity(size))));
        assert_eq!(count_allocated(allocate).1, sizes.into_iter().sum::<usize>());
    }

    fn assert_holds(account: &Account, bytes: usize) {
        assert!(account.bytes().abs_diff(bytes) <= 2 * INTERVAL, "{} bytes, not {bytes}", account.bytes());
    }

    #[test]
    fn a_block_counts_until_any_thread_frees_it() {
        let (account, foreign) = (Arc::default(), black_box(vec![1_u8; 9 << 20]));
        let blocks = charged(&account, || vec![vec![1_u8; 76]; 100_000]);
        charged(&account, || drop(foreign));
        assert_holds(&account, 10_000_000);
        assert!(census(1).1.iter().any(|found| Arc::ptr_eq(found, &account)));
        std::thread::spawn(|| drop(blocks)).join().unwrap();
        assert_eq!(account.bytes(), 0);
    }

    #[test]
    fn a_resized_block_keeps_its_contents_and_counts_once() {
        let (account, mut numbers) = (Arc::default(), vec![]);
        charged(&account, || (0..1_u64 << 20).for_each(|n| numbers.push(n)));
        for length in [1 << 20, 3 << 18, 1 << 18] {
            numbers.truncate(length);
            charged(&account, || numbers.shrink_to_fit());
            assert_holds(&account, 8 * length);
            assert!(numbers.iter().copied().eq(0..length as u64));
        }
    }

    #[test]
    fn a_statement_inherits_neither_memory_nor_a_cancel() {
        let account = Arc::<Account>::default();
        let (cached, epoch) = (charged(&account, || vec![0_u8; 8 << 20]), account.epoch());
        account.cancel(epoch);
        assert!(charged(&account, crate::is_cancelled) && !crate::is_cancelled());
        account.reset();
        account.cancel(epoch);
        let _own = charged(&account, || vec![0_u8; 4 << 20]);
        drop(cached);
        assert_holds(&account, 4 << 20);
        assert!(!account.is_cancelled());
    }
}
