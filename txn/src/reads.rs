//! The read set of a SERIALIZABLE transaction: at commit none of it may have changed.
//!
//! Views record here by themselves, so that every way to read is covered: points, spans, index entries,
//! what was not found. A span counts as far as its scan went. Reads survive a rollback to a savepoint:
//! the client has seen the rows.

use parking_lot::Mutex;
use rustc_hash::FxHashSet;
use storage::engine::{Direction, Span};
use txn_keys::{index_prefix, prefix_end};

use crate::Key;

/// Single keys that are remembered one by one. More of them become spans of whole indexes: memory stays
/// bounded, and the transaction fails more often than it had to.
const MAX_KEYS: usize = 50_000;

#[derive(Debug, Default)]
pub(crate) struct ReadSet(Mutex<Reads>);

#[derive(Debug, Default)]
struct Reads {
    keys: FxHashSet<Key>,
    spans: Vec<Span>,
}

/// The place of one scan in the set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpanRead(usize);

impl ReadSet {
    pub(crate) fn add_key(&self, key: &[u8]) {
        let mut reads = self.0.lock();
        if reads.keys.contains(key) {
            return;
        }
        reads.keys.insert(Key::copy_from_slice(key));
        if reads.keys.len() > MAX_KEYS {
            reads.widen();
        }
    }

    /// A scan begins; `reach` says how far it came.
    pub(crate) fn begin_span(&self) -> SpanRead {
        let mut reads = self.0.lock();
        reads.spans.push(Span { lo: vec![0], hi: vec![0] });
        SpanRead(reads.spans.len() - 1)
    }

    /// The scan of `span` has seen everything up to `last`; `None`: all of it.
    pub(crate) fn reach(&self, at: SpanRead, span: &Span, direction: Direction, last: Option<&[u8]>) {
        let mut seen = span.clone();
        match (last, direction) {
            (None, _) => {}
            (Some(last), Direction::Forward) => {
                seen.hi = last.to_vec();
                seen.hi.push(0);
            }
            (Some(last), Direction::Reverse) => seen.lo = last.to_vec(),
        }
        if let Some(entry) = self.0.lock().spans.get_mut(at.0) {
            *entry = seen;
        }
    }

    /// Everything that was read, each key and span once.
    pub(crate) fn all(&self) -> (Vec<Key>, Vec<Span>) {
        let reads = self.0.lock();
        let mut spans: Vec<Span> =
            reads.spans.iter().filter(|span| span.hi.is_empty() || span.lo < span.hi).cloned().collect();
        spans.sort_by(|a, b| (&a.lo, &a.hi).cmp(&(&b.lo, &b.hi)));
        spans.dedup();
        (reads.keys.iter().cloned().collect(), spans)
    }
}

impl Reads {
    fn widen(&mut self) {
        let mut prefixes: Vec<Vec<u8>> = self.keys.iter().map(|key| index_prefix(key).to_vec()).collect();
        prefixes.sort_unstable();
        prefixes.dedup();
        self.spans.extend(prefixes.into_iter().map(|lo| Span { hi: prefix_end(&lo), lo }));
        self.keys.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(lo: &[u8], hi: &[u8]) -> Span {
        Span { lo: lo.to_vec(), hi: hi.to_vec() }
    }

    #[test]
    fn a_scan_counts_as_far_as_it_went() {
        let reads = ReadSet::default();
        let whole = span(b"a", b"z");
        let (up, down, idle) = (reads.begin_span(), reads.begin_span(), reads.begin_span());
        assert_eq!(reads.all(), (vec![], vec![]), "nothing is read yet");
        reads.reach(up, &whole, Direction::Forward, Some(b"f"));
        reads.reach(down, &whole, Direction::Reverse, Some(b"t"));
        assert_eq!(reads.all().1, [span(b"a", b"f\0"), span(b"t", b"z")]);
        reads.reach(idle, &whole, Direction::Forward, None);
        assert_eq!(reads.all().1, [span(b"a", b"f\0"), whole, span(b"t", b"z")]);
    }

    #[test]
    fn many_keys_become_the_spans_of_their_indexes() {
        let reads = ReadSet::default();
        for n in 0..=MAX_KEYS as u32 {
            let mut key = vec![3, 1, 1];
            key.extend(n.to_be_bytes());
            reads.add_key(&key);
        }
        assert_eq!(reads.all(), (vec![], vec![span(&[3, 1, 1], &[3, 1, 2])]));
    }
}
