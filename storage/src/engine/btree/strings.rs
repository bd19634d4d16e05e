//! A list of byte strings in one buffer: the keys of a node, or the values of a leaf. Copying a node is a few `memcpy`.

use std::ops::Range;

/// Bytes by which a buffer grows beyond its need. Doubling would double the memory of every node that was ever changed.
const SLACK: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Strings {
    bytes: Vec<u8>,
    /// Where each string ends in `bytes`; it begins where the one before ends.
    ends: Vec<u32>,
}

impl Strings {
    /// `None` unless `ends` ascend to the end of `bytes`.
    pub(super) fn from_parts(ends: Vec<u32>, bytes: Vec<u8>) -> Option<Strings> {
        let fits = ends.is_sorted() && ends.last().map_or(0, |end| *end as usize) == bytes.len();
        fits.then_some(Strings { bytes, ends })
    }

    pub(super) fn parts(&self) -> (&[u32], &[u8]) {
        (&self.ends, &self.bytes)
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        &self.bytes[self.bytes_before(at)..self.ends[at] as usize]
    }

    /// Bytes of the first `count` strings.
    pub(super) fn bytes_before(&self, count: usize) -> usize {
        count.checked_sub(1).map_or(0, |last| self.ends[last] as usize)
    }

    /// Bytes in a page: count, ends and strings.
    pub(super) fn stored_bytes(&self) -> usize {
        4 + 4 * self.ends.len() + self.bytes.len()
    }

    pub(super) fn memory(&self) -> usize {
        4 * self.ends.capacity() + self.bytes.capacity()
    }

    /// How many strings `is_before` holds for; those have to come first.
    pub(super) fn count_while(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let (mut lo, mut hi) = (0, self.len());
        while lo < hi {
            let middle = lo.midpoint(hi);
            if is_before(self.get(middle)) {
                lo = middle + 1;
            } else {
                hi = middle;
            }
        }
        lo
    }

    pub(super) fn insert(&mut self, at: usize, string: &[u8]) {
        let (from, end) = (self.bytes_before(at), self.bytes.len());
        if self.bytes.capacity() - end < string.len() {
            self.bytes.reserve_exact(string.len() + SLACK);
        }
        self.bytes.resize(end + string.len(), 0);
        self.bytes.copy_within(from..end, from + string.len());
        self.bytes[from..from + string.len()].copy_from_slice(string);
        self.ends.insert(at, from as u32);
        self.ends[at..].iter_mut().for_each(|end| *end += string.len() as u32);
    }

    pub(super) fn push(&mut self, string: &[u8]) {
        self.insert(self.len(), string);
    }

    pub(super) fn remove(&mut self, range: Range<usize>) {
        let (from, to) = (self.bytes_before(range.start), self.bytes_before(range.end));
        self.bytes.drain(from..to);
        self.ends[range.end..].iter_mut().for_each(|end| *end -= (to - from) as u32);
        self.ends.drain(range);
    }

    pub(super) fn split_off(&mut self, at: usize) -> Strings {
        let from = self.bytes_before(at);
        let mut right = Strings { bytes: self.bytes.split_off(from), ends: self.ends.split_off(at) };
        right.ends.iter_mut().for_each(|end| *end -= from as u32);
        self.bytes.shrink_to(from + SLACK);
        right
    }

    pub(super) fn append(&mut self, right: &Strings) {
        let shift = self.bytes.len() as u32;
        self.bytes.reserve_exact(right.bytes.len());
        self.bytes.extend_from_slice(&right.bytes);
        self.ends.extend(right.ends.iter().map(|end| end + shift));
    }
}
