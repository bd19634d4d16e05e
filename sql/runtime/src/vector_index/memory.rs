//! The shares of `--memory` that vector indexes may take, and what they hold of each.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Cached lists and codebooks together take at most one in so many bytes.
const CACHE_SHARE: usize = 5;
/// Cached lists get this share however large the codebooks are.
const MIN_CACHE_SHARE: usize = 40;
const DELTA_SHARE: usize = 20;
/// A segment is built in memory.
const SEGMENT_SHARE: usize = 10;
/// A larger segment would take too long to rebuild.
const MAX_SEGMENT_BYTES: usize = 512 << 20;

pub(super) struct Memory {
    limit: usize,
    pub(super) lists: Usage,
    pub(super) codebooks: Usage,
    pub(super) deltas: Usage,
    pub(super) builds: Usage,
}

/// The sum of some charges, in bytes.
#[derive(Default)]
pub(super) struct Usage(Arc<AtomicUsize>);

/// Bytes that count until it is dropped.
pub(super) struct Charge {
    usage: Arc<AtomicUsize>,
    bytes: usize,
}

impl Memory {
    pub(super) fn new(limit: usize) -> Memory {
        let (lists, codebooks, deltas, builds) = Default::default();
        Memory { limit, lists, codebooks, deltas, builds }
    }

    pub(super) fn total(&self) -> usize {
        self.lists.bytes() + self.codebooks.bytes() + self.deltas.bytes() + self.builds.bytes()
    }

    pub(super) fn max_list_bytes(&self) -> usize {
        (self.limit / CACHE_SHARE).saturating_sub(self.codebooks.bytes()).max(self.limit / MIN_CACHE_SHARE)
    }

    pub(super) fn max_delta_bytes(&self) -> usize {
        self.limit / DELTA_SHARE
    }

    pub(super) fn max_segment_bytes(&self) -> usize {
        (self.limit / SEGMENT_SHARE).min(MAX_SEGMENT_BYTES)
    }
}

impl Usage {
    pub(super) fn bytes(&self) -> usize {
        self.0.load(Relaxed)
    }

    pub(super) fn charge(&self, bytes: usize) -> Charge {
        self.0.fetch_add(bytes, Relaxed);
        Charge { usage: self.0.clone(), bytes }
    }
}

impl Charge {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn resize(&mut self, bytes: usize) {
        self.usage.fetch_add(bytes, Relaxed);
        self.usage.fetch_sub(std::mem::replace(&mut self.bytes, bytes), Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.usage.fetch_sub(self.bytes, Relaxed);
    }
}
