//! Which store holds a key. The B+tree has one key range of the data space, the keys of the storage ids from `BTREE_SIDS` up to
//! `UNLOGGED_SIDS`. The LSM has all before and behind it, and the whole intent space.

use super::super::{Op, Space, Span, WriteBatch};
use crate::key::TABLE_BYTE;

/// The first key of the key range: an id of four bytes, whose highest bit is set.
const LO: &[u8] = &[TABLE_BYTE, 0xF3, 0x80];
/// The first key behind it: an id of five bytes.
const HI: &[u8] = &[TABLE_BYTE, 0xF4];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Store {
    Lsm,
    Btree,
}

/// Whether a key of the data space, with or without its version, belongs to a table in the B+tree.
pub fn is_in_btree(key: &[u8]) -> bool {
    matches!(key, [TABLE_BYTE, 0xF3, 0x80..=0xFF, ..])
}

/// The keys of all tables in the B+tree.
pub fn btree_span() -> Span {
    Span { lo: LO.to_vec(), hi: HI.to_vec() }
}

/// Whether `[lo, hi)` neither ends before the keys of the B+tree nor begins behind them.
pub fn reaches_btree(lo: &[u8], hi: &[u8]) -> bool {
    (hi.is_empty() || hi > LO) && lo < HI
}

/// The parts of `[lo, hi)` in the data space, ascending; none is empty.
pub(super) fn parts(lo: &[u8], hi: &[u8]) -> impl Iterator<Item = (Store, Span)> {
    let key_ranges: [(Store, &[u8], &[u8]); 3] =
        [(Store::Lsm, &[], LO), (Store::Btree, LO, HI), (Store::Lsm, HI, &[])];
    key_ranges.into_iter().filter_map(move |(store, from, to)| {
        let lo = lo.max(from);
        let hi = if hi.is_empty() || !to.is_empty() && to < hi { to } else { hi };
        (hi.is_empty() || lo < hi).then(|| (store, Span { lo: lo.to_vec(), hi: hi.to_vec() }))
    })
}

fn is_for_btree(op: Op<'_>) -> bool {
    match op {
        Op::Put { space: Space::Data, key, .. }
        | Op::Delete { space: Space::Data, key }
        | Op::Purge { key } => is_in_btree(key),
        Op::DeleteRange { space: Space::Data, lo, hi } => {
            parts(lo, hi).any(|(store, _)| store == Store::Btree)
        }
        _ => false,
    }
}

pub(super) fn touches_btree(batch: &WriteBatch) -> bool {
    batch.iter().any(is_for_btree)
}

/// Adds the tree's effects to `for_btree`, and returns the others.
pub(super) fn split(batch: &WriteBatch, for_btree: &mut WriteBatch) -> WriteBatch {
    let mut for_lsm = WriteBatch::new();
    for op in batch.iter() {
        match op {
            Op::DeleteRange { space: Space::Data, lo, hi } => {
                for (store, part) in parts(lo, hi) {
                    let to = if store == Store::Btree { &mut *for_btree } else { &mut for_lsm };
                    to.delete_range(Space::Data, &part.lo, &part.hi);
                }
            }
            op if is_for_btree(op) => push(for_btree, op),
            op => push(&mut for_lsm, op),
        }
    }
    for_lsm
}

fn push(batch: &mut WriteBatch, op: Op<'_>) {
    match op {
        Op::Put { space, key, value } => batch.put(space, key, value),
        Op::Delete { space, key } => batch.delete(space, key),
        Op::DeleteRange { space, lo, hi } => batch.delete_range(space, lo, hi),
        Op::Load { space, file } => batch.load(space, file),
        Op::Purge { key } => batch.purge(key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BTREE_SIDS, UNLOGGED_SIDS, table_prefix};

    #[test]
    fn the_key_range_is_that_of_the_storage_ids() {
        for sid in
            [0, 0xFFFF, 0x80_0000, BTREE_SIDS - 1, BTREE_SIDS, UNLOGGED_SIDS - 1, UNLOGGED_SIDS, u64::MAX]
        {
            let (key, inside) = (table_prefix(sid, 0), (BTREE_SIDS..UNLOGGED_SIDS).contains(&sid));
            assert_eq!((is_in_btree(&key), LO <= &key[..] && &key[..] < HI), (inside, inside), "{sid}");
        }
    }
}
