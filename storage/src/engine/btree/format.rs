//! The file `pages`, byte by byte. Integers are little-endian; a checksum is XXH3 of 64 bits.
//!
//! | offset | bytes | meaning |
//! |---|---|---|
//! | 0 | 512 | superblock |
//! | 4096 | 512 | its twin: the same bytes, except while a checkpoint writes one after the other |
//! | 8192 + n · page size | page size | page n |
//!
//! A **superblock**:
//!
//! | offset | bytes | meaning |
//! |---|---|---|
//! | 0 | 8 | `PHBTREE\0` |
//! | 8 | 4 | version: 1 |
//! | 12 | 4 | page size |
//! | 16 | 28 | the extent of the manifest; of two sound superblocks the one with the later birth counts |
//! | 44 | 460 | zeros |
//! | 504 | 8 | checksum of all before |
//!
//! Everything else lies in an **extent**: pages in a row, filled up with zeros. Whoever refers to one holds its checksum, so a
//! write that was lost or went astray is noticed like a flipped bit.
//!
//! | part | fields |
//! |---|---|
//! | extent, 28 bytes | first page u64 · bytes u32 · birth u64, the number of the change that wrote it · checksum of the bytes u64 |
//! | child, 52 bytes | extent of a node · bytes of keys and values below u64 · overflows below u64 · least safe point that may find garbage below u64 |
//! | strings | count u32 · for each the offset of its end u32 · their bytes |
//! | manifest | child: root of `Data` · child: root of `Intent` · count u32 · for each range, ascending: id u64, applied index u64, term u64 · pages of the file u64 · count u32 · for each run of free pages, ascending: first u64, pages u64 |
//! | leaf | level u8: 0 · strings: keys · strings: values · count u32 · for each overflow, ascending: position of its entry u32, extent |
//! | inner node | level u8: 1 above leaves · strings: separators · one child more than separators |
//! | overflow | the bytes of a value of more than half a page; in its leaf the value is empty |
//!
//! A manifest is made before it has a place: its own pages count as free in it, or lie behind the pages of the file.

use std::ops::Range;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::leaf::{Leaf, Overflow};
use super::node::{Child, Inner, Link, Node, Summary};
use super::strings::Strings;
use crate::Ts;
use crate::engine::{ApplyState, RangeId};

const MAGIC: &[u8; 8] = b"PHBTREE\0";
pub(super) const VERSION: u32 = 1;
/// In blocks of their own, so that no write can tear both.
pub(super) const SUPERBLOCKS: [u64; 2] = [0, 4096];
pub(super) const SUPERBLOCK_BYTES: usize = 512;
pub(super) const FIRST_PAGE: u64 = 8192;
pub(super) const EXTENT_BYTES: usize = 28;
pub(super) const CHILD_BYTES: usize = EXTENT_BYTES + 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) page: u64,
    pub(super) bytes: u32,
    pub(super) birth: u64,
    pub(super) checksum: u64,
}

impl Extent {
    pub(super) fn of(page: u64, birth: u64, bytes: &[u8]) -> Extent {
        let len = u32::try_from(bytes.len()).expect("keys and values are limited");
        Extent { page, bytes: len, birth, checksum: xxh3_64(bytes) }
    }

    pub(super) fn pages(&self, page_bytes: usize) -> Range<u64> {
        self.page..self.page + u64::from(self.bytes).div_ceil(page_bytes as u64)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Superblock {
    pub(super) version: u32,
    pub(super) page_bytes: u32,
    pub(super) manifest: Extent,
}

/// All that a checkpoint holds.
pub(super) struct Manifest {
    pub(super) roots: [Child; 2],
    pub(super) states: Vec<(RangeId, ApplyState)>,
    pub(super) pages: u64,
    pub(super) free: Vec<Range<u64>>,
}

impl Superblock {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.extend(self.version.to_le_bytes());
        out.extend(self.page_bytes.to_le_bytes());
        push_extent(&mut out, &self.manifest);
        out.resize(SUPERBLOCK_BYTES - 8, 0);
        out.extend(xxh3_64(&out).to_le_bytes());
        out
    }

    pub(super) fn decode(bytes: &[u8; SUPERBLOCK_BYTES]) -> Option<Superblock> {
        let (body, checksum) = bytes.split_last_chunk::<8>()?;
        let mut input = Input(body.strip_prefix(MAGIC).filter(|_| xxh3_64(body).to_le_bytes() == *checksum)?);
        Some(Superblock { version: input.u32()?, page_bytes: input.u32()?, manifest: input.extent()? })
    }
}

impl Manifest {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = vec![];
        self.roots.iter().for_each(|root| push_child(&mut out, root));
        push_count(&mut out, self.states.len());
        self.states
            .iter()
            .for_each(|(range, state)| push_longs(&mut out, [range.0, state.applied, state.term]));
        push_longs(&mut out, [self.pages]);
        push_count(&mut out, self.free.len());
        self.free.iter().for_each(|run| push_longs(&mut out, [run.start, run.end - run.start]));
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Manifest> {
        let mut input = Input(bytes);
        let roots = [input.child()?, input.child()?];
        let states = input.list(|input| {
            Some((RangeId(input.u64()?), ApplyState { applied: input.u64()?, term: input.u64()? }))
        })?;
        let pages = input.u64()?;
        let free = input.list(|input| {
            let first = input.u64()?;
            Some(first..first.checked_add(input.u64()?)?)
        })?;
        input.0.is_empty().then_some(Manifest { roots, states, pages, free })
    }
}

/// All that the node refers to is stored.
pub(super) fn encode_node(node: &Node) -> Vec<u8> {
    let mut out = Vec::with_capacity(node.stored_bytes());
    out.push(node.level());
    match node {
        Node::Leaf(leaf) => {
            push_strings(&mut out, &leaf.keys);
            push_strings(&mut out, &leaf.values);
            push_count(&mut out, leaf.overflows.len());
            for (at, value) in &leaf.overflows {
                let Overflow::Stored(extent) = value else {
                    unreachable!("values are written before their leaf")
                };
                push_count(&mut out, *at);
                push_extent(&mut out, extent);
            }
        }
        Node::Inner(inner) => {
            push_strings(&mut out, &inner.separators);
            inner.children.iter().for_each(|child| push_child(&mut out, child));
        }
    }
    out
}

pub(super) fn decode_node(bytes: &[u8]) -> Option<Node> {
    let (&level, rest) = bytes.split_first()?;
    let mut input = Input(rest);
    let keys = input.strings()?;
    let node = if level == 0 {
        let values = input.strings().filter(|values| values.len() == keys.len())?;
        let overflows =
            input.list(|input| Some((input.u32()? as usize, Overflow::Stored(input.extent()?))))?;
        Node::Leaf(Leaf::new(keys, values, overflows))
    } else {
        let mut children = Vec::with_capacity(keys.len() + 1);
        for _ in 0..=keys.len() {
            children.push(input.child()?);
        }
        Node::Inner(Inner { level, separators: Arc::new(keys), children })
    };
    input.0.is_empty().then_some(node)
}

fn push_count(out: &mut Vec<u8>, count: usize) {
    out.extend((count as u32).to_le_bytes());
}

fn push_longs<const N: usize>(out: &mut Vec<u8>, longs: [u64; N]) {
    longs.iter().for_each(|long| out.extend(long.to_le_bytes()));
}

fn push_extent(out: &mut Vec<u8>, extent: &Extent) {
    push_longs(out, [extent.page]);
    out.extend(extent.bytes.to_le_bytes());
    push_longs(out, [extent.birth, extent.checksum]);
}

fn push_child(out: &mut Vec<u8>, Child { link, summary }: &Child) {
    let Link::Stored(extent) = link else { unreachable!("children are written before their parent") };
    push_extent(out, extent);
    push_longs(out, [summary.bytes, summary.overflows, summary.ripe.0]);
}

fn push_strings(out: &mut Vec<u8>, strings: &Strings) {
    let (ends, bytes) = strings.parts();
    push_count(out, ends.len());
    ends.iter().for_each(|end| out.extend(end.to_le_bytes()));
    out.extend_from_slice(bytes);
}

/// Bytes that are not read yet.
struct Input<'b>(&'b [u8]);

impl<'b> Input<'b> {
    fn take(&mut self, len: usize) -> Option<&'b [u8]> {
        self.0.split_off(..len)
    }

    fn u32(&mut self) -> Option<u32> {
        Some(u32::from_le_bytes(self.take(4)?.try_into().ok()?))
    }

    fn u64(&mut self) -> Option<u64> {
        Some(u64::from_le_bytes(self.take(8)?.try_into().ok()?))
    }

    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.u32()?).map(|_| item(self)).collect()
    }

    fn extent(&mut self) -> Option<Extent> {
        Some(Extent { page: self.u64()?, bytes: self.u32()?, birth: self.u64()?, checksum: self.u64()? })
    }

    fn child(&mut self) -> Option<Child> {
        let link = Link::Stored(self.extent()?);
        let summary = Summary { bytes: self.u64()?, overflows: self.u64()?, ripe: Ts(self.u64()?), dirty: 0 };
        Some(Child { link, summary })
    }

    fn strings(&mut self) -> Option<Strings> {
        let count = self.u32()? as usize;
        let ends: Vec<u32> =
            self.take(4 * count)?.as_chunks::<4>().0.iter().map(|end| u32::from_le_bytes(*end)).collect();
        let bytes = self.take(ends.last().map_or(0, |end| *end as usize))?;
        Strings::from_parts(ends, bytes.to_vec())
    }
}
