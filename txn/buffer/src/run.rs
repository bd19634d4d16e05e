//! Writes in bulk, which bypass the write buffer. A `Run` is an arena of keys and rows with an entry each, by index. It is
//! gathered without order, and then sorted (`sort`).

mod sort;

use std::ops::Range;

use storage::cpu;
use storage::engine::Span;

/// Indexes of a run that is taken for one table's.
const FEW_INDEXES: usize = 32;

/// Writes that are worth a file. Indexes with fewer share one: a run may be of a thousand partitions.
const FILE_WRITES: usize = 16_384;

/// In writes. Those of a sorted run lie all over its arena.
const PREFETCH_DISTANCE: usize = 12;
/// Represents "any key may be written".
const NOT_UNIQUE: u32 = u32::MAX;

/// Keys to be written, with their rows.
#[derive(Default)]
pub struct Run {
    arena: Vec<u8>,
    /// By index, in the caller's numbering.
    entries: Vec<Vec<Entry>>,
    /// Of all indexes.
    writes: usize,
    /// The indexes whose order `sort` has had to change.
    reordered: Vec<usize>,
}

#[derive(Clone, Copy)]
struct Entry {
    at: u32,
    key: u32,
    row: u32,
    constraint: u32,
    mark: u64,
}

/// One write of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunWrite<'r> {
    pub key: &'r [u8],
    pub row: &'r [u8],
    /// The constraint that fails if the key exists; `None`: it may.
    pub unique: Option<u32>,
    /// What the caller gave: a line number.
    pub mark: u64,
}

impl Run {
    pub fn new(indexes: usize) -> Run {
        Run { arena: vec![], entries: vec![vec![]; indexes], ..Run::default() }
    }

    /// Adds a write to an index, which may be a new one. The run must stay below 4 GiB.
    #[inline]
    pub fn push(&mut self, index: usize, write: RunWrite<'_>) {
        if index >= self.entries.len() {
            self.entries.resize_with(index + 1, Vec::new);
        }
        self.writes += 1;
        let at = u32::try_from(self.arena.len()).expect("a run is far smaller than 4 GiB");
        self.arena.extend_from_slice(write.key);
        self.arena.extend_from_slice(write.row);
        self.entries[index].push(Entry {
            at,
            key: write.key.len() as u32,
            row: write.row.len() as u32,
            constraint: write.unique.unwrap_or(NOT_UNIQUE),
            mark: write.mark,
        });
    }

    pub fn is_empty(&self) -> bool {
        self.writes == 0
    }

    /// Memory that the run takes.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.arena.len() + self.writes * size_of::<Entry>()
    }

    /// Empties the run and keeps its memory.
    pub fn clear(&mut self) {
        self.arena.clear();
        // Of many tables the next run may fill others: each would keep the room of its fullest.
        match self.entries.len() > FEW_INDEXES {
            true => self.entries.fill_with(Vec::new),
            false => self.entries.iter_mut().for_each(Vec::clear),
        }
        self.writes = 0;
        self.reordered.clear();
    }

    /// Brings every index into key order; writes of one key stay in the order of their adding.
    pub fn sort(&mut self) {
        let arena = &self.arena;
        let key = |entry: &Entry| &arena[entry.at as usize..][..entry.key as usize];
        for (index, entries) in self.entries.iter_mut().enumerate() {
            if !entries.is_sorted_by_key(key) {
                sort::by_bytes(entries, &key);
                self.reordered.push(index);
            }
        }
    }

    /// Whether the writes of an index of a sorted run were added in key order.
    pub fn came_in_order(&self, index: usize) -> bool {
        !self.reordered.contains(&index)
    }

    /// The share of one index in `bytes`.
    pub fn bytes_of(&self, index: usize) -> usize {
        self.entries[index].iter().map(|entry| (entry.key + entry.row) as usize + size_of::<Entry>()).sum()
    }

    /// From the first key of an index of a sorted run to just behind its last. `None`: it has no write.
    pub fn span_of(&self, index: usize) -> Option<Span> {
        let (first, last) = (self.index(index).next()?, self.index(index).next_back()?);
        Some(Span { lo: first.key.to_vec(), hi: [last.key, &[0]].concat() })
    }

    /// The writes of one index.
    #[inline]
    pub fn index(&self, index: usize) -> impl DoubleEndedIterator<Item = RunWrite<'_>> + Clone {
        let entries = &self.entries[index];
        entries.iter().enumerate().map(move |(at, entry)| {
            if let Some(soon) = entries.get(at + PREFETCH_DISTANCE) {
                cpu::prefetch(&self.arena[soon.at as usize..]);
                cpu::prefetch(&self.arena[soon.at as usize + soon.key as usize..]);
            }
            let (key, rest) = self.arena[entry.at as usize..].split_at(entry.key as usize);
            RunWrite {
                key,
                row: &rest[..entry.row as usize],
                unique: (entry.constraint != NOT_UNIQUE).then_some(entry.constraint),
                mark: entry.mark,
            }
        })
    }

    pub fn indexes(&self) -> Range<usize> {
        0..self.entries.len()
    }

    /// The indexes of a sorted run that have writes, in key order, by the file that they go to.
    pub fn files(&self) -> Vec<Vec<usize>> {
        let first = |index| Some((self.index(index).next()?.key, index));
        let mut all: Vec<(&[u8], usize)> = self.indexes().filter_map(first).collect();
        all.sort_unstable();
        let (mut files, mut writes) = (Vec::<Vec<usize>>::new(), 0);
        for (_, index) in all {
            let own = self.entries[index].len();
            writes += own;
            match files.last_mut().filter(|_| writes <= FILE_WRITES) {
                Some(file) => file.push(index),
                None => {
                    files.push(vec![index]);
                    writes = own;
                }
            }
        }
        files
    }

    /// The keys of one index that have to be new.
    pub fn new_keys(&self, index: usize) -> impl Iterator<Item = &[u8]> {
        self.index(index).filter(|write| write.unique.is_some()).map(|write| write.key)
    }

    /// Whether a sorted run writes the key, as a new one.
    pub fn makes(&self, key: &[u8]) -> bool {
        let of = |entry: &Entry| &self.arena[entry.at as usize..][..entry.key as usize];
        self.entries.iter().any(|entries| {
            let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return false };
            key >= of(first)
                && key <= of(last)
                && entries
                    .binary_search_by(|entry| of(entry).cmp(key))
                    .is_ok_and(|at| entries[at].constraint != NOT_UNIQUE)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_gives_its_writes_back_in_key_order() {
        let mut run = Run::new(2);
        for (index, key, mark) in [(0, "b", 1), (1, "y", 1), (0, "a", 2), (1, "x", 2), (0, "b", 3)] {
            let unique = (index == 0).then_some(7);
            run.push(index, RunWrite { key: key.as_bytes(), row: b"row", unique, mark });
        }
        run.sort();
        let marks = |index| run.index(index).map(|write| (write.key[0], write.mark)).collect::<Vec<_>>();
        assert_eq!(marks(0), [(b'a', 2), (b'b', 1), (b'b', 3)]);
        assert_eq!(marks(1), [(b'x', 2), (b'y', 1)]);
        let last = run.index(0).next_back().unwrap();
        assert_eq!(last, RunWrite { key: b"b", row: b"row", unique: Some(7), mark: 3 });
        run.clear();
        assert!(run.is_empty() && run.bytes() == 0);
    }

    #[test]
    fn small_indexes_share_a_file_in_key_order() {
        let mut run = Run::new(0);
        for (index, key, writes) in
            [(0, "c", 1), (1, "b", FILE_WRITES), (3, "e", 2), (4, "a", 1), (5, "d", 1)]
        {
            let write = RunWrite { key: key.as_bytes(), row: b"", unique: None, mark: 0 };
            (0..writes).for_each(|_| run.push(index, write));
        }
        assert_eq!(run.files(), [vec![4], vec![1], vec![0, 5, 3]]);
    }
}
