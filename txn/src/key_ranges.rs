//! Cuts a span into key ranges that several threads can scan.

use storage::engine::{AnyIter, Engine as _, Iter, ReadMode, Snapshot, Space, Span};
use storage::mvcc;

use crate::{ReadView, Result};

impl ReadView {
    /// Half-open key ranges that together are `span`, at most `max` of them. Their bounds are keys that exist, spread over the
    /// distance between the first and the last one: key ranges of evenly spread keys are alike, others need not be. Costs a
    /// seek per key range, and may wait for the disk.
    pub fn split_span(&self, span: &Span, max: usize) -> Result<Vec<Span>> {
        let snapshot = self.db().backend.snapshot();
        let mut iter = snapshot.iter(Space::Data, span, ReadMode::Block)?;
        let (Some(first), Some(last)) = (key_from(&mut iter, &span.lo)?, last_key(&mut iter, span)?) else {
            return Ok(vec![span.clone()]);
        };
        let mut key_ranges = vec![];
        let mut lo = span.lo.clone();
        for at in between(&first, &last, max) {
            if let Some(key) = key_from(&mut iter, &at)?
                && key > lo
            {
                key_ranges.push(Span { lo, hi: key.clone() });
                lo = key;
            }
        }
        key_ranges.push(Span { lo, hi: span.hi.clone() });
        Ok(key_ranges)
    }

    /// Estimated bytes that a span takes in the engine, old versions included.
    pub fn approx_bytes(&self, span: &Span) -> Result<u64> {
        self.db().approx_bytes(span)
    }

    /// The same with the rows that it sees in this node's spill areas: its transaction's, and those of unresolved commits.
    pub fn approx_bytes_with_spills(&self, span: &Span) -> Result<u64> {
        let (db, own) = (self.db(), self.overlay().and_then(|overlay| overlay.large.get()));
        let committed = db.participant.large.unresolved(self.ts());
        let areas = committed.iter().map(|large| &**large).chain(own).filter(|large| large.touches(span));
        let spilled =
            areas.map(|large| db.backend.engine().approx_intent_bytes(&large.writes().entries_of(span)));
        Ok(self.approx_bytes(span)? + spilled.sum::<storage::Result<u64>>()?)
    }
}

/// The key of the first version at or after `at`.
fn key_from(iter: &mut AnyIter, at: &[u8]) -> Result<Option<Vec<u8>>> {
    Ok(match iter.seek_ge(at)? {
        true => Some(mvcc::split(iter.key())?.0.to_vec()),
        false => None,
    })
}

fn last_key(iter: &mut AnyIter, span: &Span) -> Result<Option<Vec<u8>>> {
    // No key begins with this many 0xFF.
    let end = if span.hi.is_empty() { vec![0xFF; 64] } else { span.hi.clone() };
    Ok(match iter.seek_lt(&end)? {
        true => Some(mvcc::split(iter.key())?.0.to_vec()),
        false => None,
    })
}

/// `key_ranges - 1` byte strings at equal distances between two keys.
fn between(first: &[u8], last: &[u8], key_ranges: usize) -> Vec<Vec<u8>> {
    let same = first.iter().zip(last).take_while(|(a, b)| a == b).count();
    let number = |key: &[u8]| {
        let mut bytes = [0; 8];
        let tail = &key[same..key.len().min(same + 8)];
        bytes[..tail.len()].copy_from_slice(tail);
        u64::from_be_bytes(bytes)
    };
    let (lo, hi) = (number(first), number(last));
    let at = |key_range: usize| {
        lo + (u128::from(hi.saturating_sub(lo)) * key_range as u128 / key_ranges as u128) as u64
    };
    (1..key_ranges).map(|key_range| [&first[..same], &at(key_range).to_be_bytes()].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_spread_between_the_ends() {
        let bounds = between(b"k\x00", b"k\x80", 4);
        assert_eq!(bounds.len(), 3);
        assert!(bounds.is_sorted() && bounds.iter().all(|b| b[..] > b"k\x00"[..] && b[..] < b"k\x80"[..]));
        assert_eq!(between(b"same", b"same", 3), vec![b"same\0\0\0\0\0\0\0\0".to_vec(); 2]);
    }
}
