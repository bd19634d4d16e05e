//! The handles under which clients see the tids of rows.
//!
//! A handle is a hash of the value under a secret of the process, so it reveals no key and stays the same for a version. The process
//! remembers the values that it has shown most recently, in two generations. Among these, a collision takes the next free handle.

use super::{HANDLE_BLOCKS, capacity};
use bytes::Bytes;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::LazyLock;

/// A generation ends at this many values, whose hash table takes 17 MiB, or at this many bytes of them.
const GENERATION_VALUES: usize = 900_000;
const GENERATION_BYTES: usize = 32 << 20;

static HANDLES: LazyLock<Mutex<Handles>> =
    LazyLock::new(|| Mutex::new(Handles::new(capacity(&HANDLE_BLOCKS), GENERATION_VALUES)));

/// Returns the handle of a value, which then stays known for at least one generation.
pub(super) fn issue(value: &[u8]) -> u64 {
    HANDLES.lock().issue(value)
}

pub(super) fn resolve(handle: u64) -> Option<Bytes> {
    HANDLES.lock().get(handle).map(Bytes::copy_from_slice)
}

#[derive(Default)]
struct Handles {
    secret: RandomState,
    /// All handles are below this number, which exceeds the size of two generations.
    end: u64,
    generation_values: usize,
    current: Generation,
    previous: Generation,
}

#[derive(Default)]
struct Generation {
    positions: FxHashMap<u64, Range<u32>>,
    bytes: Vec<u8>,
}

impl Handles {
    fn new(end: u64, generation_values: usize) -> Handles {
        Handles { end, generation_values, ..Handles::default() }
    }

    fn get(&self, handle: u64) -> Option<&[u8]> {
        self.current.get(handle).or_else(|| self.previous.get(handle))
    }

    fn issue(&mut self, value: &[u8]) -> u64 {
        let mut handle = self.secret.hash_one(value) % self.end;
        while self.get(handle).is_some_and(|other| other != value) {
            handle = (handle + 1) % self.end;
        }
        if self.current.get(handle).is_none() {
            if self.current.positions.len() == self.generation_values
                || self.current.bytes.len() + value.len() > GENERATION_BYTES
            {
                self.previous = std::mem::take(&mut self.current);
            }
            self.current.insert(handle, value);
        }
        handle
    }
}

impl Generation {
    fn get(&self, handle: u64) -> Option<&[u8]> {
        self.positions.get(&handle).map(|at| &self.bytes[at.start as usize..at.end as usize])
    }

    fn insert(&mut self, handle: u64, value: &[u8]) {
        let (start, end) = (self.bytes.len(), self.bytes.len() + value.len());
        // A capacity that is no power of two could double beyond the limit.
        self.bytes.reserve_exact(end.next_power_of_two() - start);
        self.bytes.extend_from_slice(value);
        self.positions.insert(handle, start as u32..end as u32);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colliding_values_keep_their_own_handles() {
        let mut handles = Handles::new(201, 100);
        let issued: Vec<u64> = (0..200).map(|value| handles.issue(&[value])).collect();
        for (value, handle) in (0..200_u8).zip(issued) {
            assert_eq!(handles.get(handle), Some(&[value][..]));
        }
    }

    #[test]
    fn a_handle_expires_unless_it_is_shown_again() {
        let mut handles = Handles::new(u64::MAX, 2);
        let issued = [b"a", b"b", b"c", b"a", b"d"].map(|value| handles.issue(value));
        assert_eq!(handles.get(issued[0]), Some(&b"a"[..]));
        assert_eq!(handles.get(issued[1]), None);
        assert_eq!(handles.issue(b"b"), issued[1]);
    }
}
