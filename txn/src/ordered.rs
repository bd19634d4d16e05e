//! Newest versions of keys that are requested in ascending order: one walk beside them, instead of a search for each.

use std::cmp::Ordering;

use storage::engine::{AnyIter, AnySnapshot, Iter, ReadMode, Snapshot, Space, Span, Value};
use storage::{Ts, mvcc};
use txn_keys::cursor::engine_span;

use crate::Result;
use crate::participant::cache::Newest;
use crate::participant::decode;

/// Entries that are stepped over before searching: a search costs as much as these.
const STEPS: usize = 16;

pub(crate) struct OrderedReads {
    iter: AnyIter,
    valid: bool,
    ts: Ts,
    seek: Vec<u8>,
}

impl OrderedReads {
    /// Reads keys of `span` as of `ts`. Large transactions that are not resolved are not looked at.
    pub(crate) fn open(snapshot: &AnySnapshot, span: &Span, ts: Ts) -> Result<OrderedReads> {
        let mut iter = snapshot.iter(Space::Data, &engine_span(span), ReadMode::Block)?;
        let valid = iter.seek_ge(&span.lo)?;
        Ok(OrderedReads { iter, valid, ts, seek: vec![] })
    }

    /// Whether the span has no version at all. Must be called first.
    pub(crate) fn is_empty(&self) -> bool {
        !self.valid
    }

    /// The version that counts for `key`, which must not lie below the one requested before.
    pub(crate) fn newest(&mut self, key: &[u8]) -> Result<Newest> {
        for _ in 0..STEPS {
            match self.compare(key)? {
                Ordering::Less => self.valid = self.iter.next()?,
                Ordering::Equal => return self.here(),
                Ordering::Greater => return Ok(Newest::NEVER),
            }
        }
        self.seek.clear();
        self.seek.extend_from_slice(key);
        mvcc::push_suffix(&mut self.seek, self.ts);
        self.valid = self.iter.seek_ge(&self.seek)?;
        if self.compare(key)?.is_eq() { self.here() } else { Ok(Newest::NEVER) }
    }

    /// The position of the iterator: before the version that is wanted, on it, or behind where it would be.
    fn compare(&self, key: &[u8]) -> Result<Ordering> {
        if !self.valid {
            return Ok(Ordering::Greater);
        }
        let (user, ts) = mvcc::split(self.iter.key())?;
        Ok(match user.cmp(key) {
            Ordering::Equal if ts > self.ts => Ordering::Less,
            order => order,
        })
    }

    fn here(&self) -> Result<Newest> {
        let (_, ts) = mvcc::split(self.iter.key())?;
        decode(ts, Value::copy_from_slice(self.iter.value()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::engine::mem::MemEngine;
    use storage::engine::{AnyEngine, ApplyState, Engine, RangeId, WriteBatch};
    use storage::mvcc::{TxnTag, Version};

    #[test]
    fn it_returns_what_point_lookups_return() {
        let engine = AnyEngine::from(MemEngine::new());
        let key = |n: u32| [&[3, 1, 0][..], &n.to_be_bytes()].concat();
        let mut batch = WriteBatch::new();
        for n in (0..2000).filter(|n| n % 3 > 0 && n % 400 > 40) {
            for ts in 1..=u64::from(n % 30) {
                let (mut engine_key, mut value) = (key(n), vec![]);
                mvcc::push_suffix(&mut engine_key, Ts(ts));
                mvcc::push_version(&mut value, Version { tag: TxnTag(ts), row: Some(&key(n)) });
                batch.put(Space::Data, &engine_key, &value);
            }
        }
        engine.apply(&[(RangeId(2), &batch, ApplyState { applied: 1, term: 1 })]).unwrap();
        let snapshot = engine.snapshot();
        let span = storage::key::prefix_span(&[3, 1, 0]);
        for (step, ts) in [(1, 20), (2, 3), (7, 29), (90, 10), (1, 0)] {
            let mut reads = OrderedReads::open(&snapshot, &span, Ts(ts)).unwrap();
            for n in (0..2100).step_by(step) {
                let single = snapshot.get_le_ts(&key(n), Ts(ts), storage::engine::ReadMode::Block).unwrap();
                let expected = single.map_or(Newest::NEVER, |(ts, value)| decode(ts, value).unwrap());
                assert_eq!(reads.newest(&key(n)).unwrap(), expected, "key {n} at {ts}");
            }
        }
    }
}
