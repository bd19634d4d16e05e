//! Each thread keeps a few freed blocks of each small size, and hands out the most recent one first.
//!
//! mimalloc reuses a freed block only after the rest of its page. Short-lived values would cycle through megabytes, and most
//! allocations would miss the processor's cache.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr::null_mut;

const MAX_SIZE: usize = 4096;
/// The alignment of every cached block, and the distance between the smallest size classes.
const STEP: usize = 16;
const CLASSES: usize = 28;
/// A thread keeps at most this many bytes and blocks of one class.
const BIN_BYTES: usize = 8192;
const BIN_BLOCKS: usize = 64;

/// mimalloc's own size classes, so that rounding wastes nothing: four for each doubling above 128 bytes.
const SIZES: [usize; CLASSES] = {
    let (mut sizes, mut class) = ([STEP; CLASSES], 1);
    while class < CLASSES {
        let below = sizes[class - 1];
        sizes[class] = below + if below < 128 { STEP } else { (1 << below.ilog2()) / 4 };
        class += 1;
    }
    sizes
};

/// By the size in steps.
const CLASS_OF: [u8; MAX_SIZE / STEP + 1] = {
    let (mut classes, mut steps, mut class) = ([0; MAX_SIZE / STEP + 1], 0, 0);
    while steps < classes.len() {
        class += (steps * STEP > SIZES[class]) as usize;
        classes[steps] = class as u8;
        steps += 1;
    }
    classes
};

/// A stack of free blocks. Each begins with the address of the next.
struct Bin {
    top: Cell<*mut u8>,
    /// How many more it takes: none before the thread's first allocation, and none after its end.
    room: Cell<usize>,
}

struct AtThreadExit;

thread_local! {
    static BINS: [Bin; CLASSES] = const { [const { Bin { top: Cell::new(null_mut()), room: Cell::new(0) } }; CLASSES] };
    static HAS_STARTED: Cell<bool> = const { Cell::new(false) };
    static AT_EXIT: AtThreadExit = const { AtThreadExit };
}

impl Drop for AtThreadExit {
    fn drop(&mut self) {
        flush();
        BINS.with(|bins| bins.iter().for_each(|bin| bin.room.set(0)));
    }
}

/// The size class of a small block.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Class(usize);

impl Class {
    #[inline]
    pub(crate) fn of(layout: Layout) -> Option<Class> {
        let is_small = layout.size() <= MAX_SIZE && layout.align() <= STEP;
        is_small.then(|| Class(CLASS_OF[layout.size().div_ceil(STEP)].into()))
    }

    fn layout(self) -> Layout {
        // SAFETY: the alignment is a power of two, and the size is small.
        unsafe { Layout::from_size_align_unchecked(SIZES[self.0], STEP) }
    }

    /// Returns a block with room for any size of the class, or null.
    #[inline]
    pub(crate) fn allocate(self) -> *mut u8 {
        self.pop().unwrap_or_else(|| self.allocate_new())
    }

    #[inline]
    fn pop(self) -> Option<*mut u8> {
        BINS.with(|bins| {
            let Bin { top, room } = &bins[self.0];
            let block = Some(top.get()).filter(|block| !block.is_null())?;
            // SAFETY: `free` has written the link.
            top.set(unsafe { block.cast::<*mut u8>().read() });
            room.set(room.get().wrapping_add(1));
            Some(block)
        })
    }

    #[inline(never)]
    fn allocate_new(self) -> *mut u8 {
        if !HAS_STARTED.get() {
            start();
        }
        // SAFETY: no class is empty.
        unsafe { System.alloc(self.layout()) }
    }

    /// # Safety
    /// The block has come from `allocate` of this class, on any thread, and is no longer used.
    #[inline]
    pub(crate) unsafe fn free(self, block: *mut u8) {
        BINS.with(|bins| {
            let Bin { top, room } = &bins[self.0];
            // SAFETY: the block has the layout of its class, which has room for a pointer.
            unsafe {
                let Some(left) = room.get().checked_sub(1) else {
                    return System.dealloc(block, self.layout());
                };
                block.cast::<*mut u8>().write(top.replace(block));
                room.set(left);
            }
        })
    }
}

#[cold]
fn start() {
    HAS_STARTED.set(true);
    if AT_EXIT.try_with(|_| ()).is_ok() {
        BINS.with(|bins| {
            bins.iter().zip(SIZES).for_each(|(bin, size)| bin.room.set(BIN_BLOCKS.min(BIN_BYTES / size)))
        });
    }
}

/// Frees the blocks of the calling thread, each of which may keep a whole page resident.
pub(crate) fn flush() {
    for class in (0..CLASSES).map(Class) {
        while let Some(block) = class.pop() {
            // SAFETY: the block has come from `System`, with this layout.
            unsafe { System.dealloc(block, class.layout()) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hint::black_box;

    fn cached(class: Class) -> usize {
        BINS.with(|bins| BIN_BLOCKS.min(BIN_BYTES / SIZES[class.0]) - bins[class.0].room.get())
    }

    #[test]
    fn every_small_size_has_the_smallest_class_that_holds_it() {
        for size in 1..=MAX_SIZE {
            let Class(class) = Class::of(Layout::array::<u8>(size).unwrap()).unwrap();
            assert!(size <= SIZES[class] && (class == 0 || size > SIZES[class - 1]), "{size}");
        }
        assert!(Class::of(Layout::new::<[u8; MAX_SIZE + 1]>()).is_none());
        assert!(Class::of(Layout::from_size_align(32, 32).unwrap()).is_none());
    }

    #[test]
    fn a_thread_keeps_a_bounded_number_of_blocks_until_it_flushes() {
        let class = Class::of(Layout::new::<[u8; 1000]>()).unwrap();
        drop(black_box(vec![vec![1_u8; 1000]; 500]));
        assert_eq!(cached(class), BIN_BYTES / 1024);
        flush();
        assert_eq!(cached(class), 0);
    }

    #[test]
    fn a_reused_block_is_zeroed_on_request_and_keeps_its_contents_when_it_grows() {
        for size in (1..2 * MAX_SIZE).step_by(37) {
            drop(black_box(vec![0xFF_u8; size]));
            assert!(black_box(vec![0_u8; size]).iter().all(|byte| *byte == 0));
        }
        let mut bytes = vec![];
        for byte in (0..2 * MAX_SIZE).map(|n| n as u8) {
            bytes.reserve_exact(1);
            bytes.push(byte);
        }
        while bytes.pop().is_some() {
            bytes.shrink_to_fit();
            assert!(bytes.last().is_none_or(|last| *last == (bytes.len() - 1) as u8));
        }
    }
}
