//! Chooses the split key of a range that has grown too large: about in the middle of its bytes.
//!
//! The engine estimates the bytes of any span, so the middle is found by halving the key space between the
//! bounds, read as fractions, until the two sides weigh about the same; the first real key there is the cut.

use storage::engine::{AnyEngine, Span};
use storage::{Result, mvcc};

use crate::spill::Layer;

/// Bytes of a bound that are looked at behind what both have in common.
const DIGITS: usize = 8;
/// How often the search goes on behind its digits: the rows of one table may differ only there.
const ROUNDS: usize = 4;
/// Neither side may be lighter than this part of the whole: a quarter.
const LIGHTEST: u64 = 4;

/// The key to split a range's spans at, if they have one. It goes by the rows or by one spill area, whichever has the most bytes.
pub fn choose(engine: &AnyEngine, spans: &[Span]) -> Result<Option<Vec<u8>>> {
    let mut weighed = vec![];
    for layer in Layer::all(engine)? {
        weighed
            .push((spans.iter().map(|span| layer.approx_bytes(span)).collect::<Result<Vec<u64>>>()?, layer));
    }
    let Some((sizes, layer)) = weighed.into_iter().max_by_key(|(sizes, _)| sizes.iter().sum::<u64>()) else {
        return Ok(None);
    };
    let (whole, mut before) = (sizes.iter().sum::<u64>(), 0);
    let lightest = (whole / LIGHTEST).max(1);
    for (span, bytes) in spans.iter().zip(sizes) {
        if before >= lightest {
            return Ok(Some(span.lo.clone()));
        }
        before += bytes;
        // No bound between two spans is near enough to the middle.
        if before > whole.saturating_sub(lightest) {
            return middle(&layer, span, bytes);
        }
    }
    Ok(None)
}

/// The key that halves a span of `whole` bytes.
fn middle(layer: &Layer<'_>, span: &Span, whole: u64) -> Result<Option<Vec<u8>>> {
    let Some(span) = occupied(layer, span)? else { return Ok(None) };
    let (mut window, mut search) = (span.clone(), Search { layer, span, half: whole / 2, best: None });
    for _ in 0..ROUNDS {
        let rest = search.halve(&window)?;
        if let Some((_, key)) = search.best.take_if(|(off, _)| *off <= whole / 2 - whole / LIGHTEST) {
            return Ok(Some(key));
        }
        let Some(narrower) = occupied(layer, &rest)? else { break };
        window = narrower;
    }
    Ok(None)
}

/// Looks for the key of `span` that has `half` its bytes before it.
struct Search<'e> {
    layer: &'e Layer<'e>,
    span: Span,
    half: u64,
    /// The nearest so far, and by how many bytes it misses.
    best: Option<(u64, Vec<u8>)>,
}

impl Search<'_> {
    /// Halves a window around the middle as far as its digits tell keys apart; returns what is left of it.
    fn halve(&mut self, window: &Span) -> Result<Span> {
        let ((common, mut low, mut high), mut rest) = (digits(window), window.clone());
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            let from = [&window.lo[..common], &middle.to_be_bytes()].concat();
            let Some(key) = first_key(self.layer, &Span { lo: from.clone(), hi: self.span.hi.clone() })?
            else {
                (high, rest.hi) = (middle, from);
                continue;
            };
            let left = self.layer.approx_bytes(&Span { lo: self.span.lo.clone(), hi: key.clone() })?;
            let off = left.abs_diff(self.half);
            if key > self.span.lo && self.best.as_ref().is_none_or(|(min, _)| off < *min) {
                self.best = Some((off, key.clone()));
            }
            if left < self.half {
                (low, rest.lo) = (middle, key);
            } else {
                (high, rest.hi) = (middle, from);
            }
        }
        Ok(rest)
    }
}

/// The span from its first key to behind its last one.
fn occupied(layer: &Layer<'_>, span: &Span) -> Result<Option<Span>> {
    let Some(lo) = first_key(layer, span)? else { return Ok(None) };
    let end = if span.hi.is_empty() { vec![0xFF; DIGITS] } else { span.hi.clone() };
    let last = layer.last(&Span { lo: lo.clone(), hi: end.clone() })?;
    let hi = last.map_or(end, |last| [&last[..], &[0]].concat());
    Ok(Some(Span { lo, hi }))
}

/// The first key of a span, without its version.
fn first_key(layer: &Layer<'_>, span: &Span) -> Result<Option<Vec<u8>>> {
    layer.first(span)?.map(|key| Ok(mvcc::split(&key)?.0.to_vec())).transpose()
}

/// How many bytes both bounds begin with, and the digits behind them.
fn digits(span: &Span) -> (usize, u64, u64) {
    let common = span.lo.iter().zip(&span.hi).take_while(|(a, b)| a == b).count();
    let read = |bound: &[u8]| {
        let mut digits = [0; DIGITS];
        let rest = &bound[common..];
        let length = rest.len().min(DIGITS);
        digits[..length].copy_from_slice(&rest[..length]);
        u64::from_be_bytes(digits)
    };
    (common, read(&span.lo), read(&span.hi))
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::Ts;
    use storage::engine::mem::MemEngine;
    use storage::engine::{ApplyState, Engine as _, RangeId, Space, WriteBatch};

    fn engine(keys: impl Iterator<Item = (Vec<u8>, usize)>) -> AnyEngine {
        let engine = AnyEngine::from(MemEngine::new());
        let mut batch = WriteBatch::new();
        for (mut key, bytes) in keys {
            mvcc::push_suffix(&mut key, Ts(5));
            batch.put(Space::Data, &key, &vec![7; bytes]);
        }
        engine.apply(&[(RangeId(2), &batch, ApplyState { applied: 1, term: 1 })]).unwrap();
        engine
    }

    fn key(table: u64, row: u32) -> Vec<u8> {
        let mut key = storage::key::table_prefix(table, 0);
        key.extend_from_slice(&row.to_be_bytes());
        key
    }

    #[test]
    fn the_cut_leaves_about_as_much_on_both_sides() {
        let all = [Span { lo: vec![3], hi: vec![] }];
        let even = engine((0..1000).map(|row| (key(7, row), 100)));
        let cut = choose(&even, &all).unwrap().unwrap();
        assert!((key(7, 400)..key(7, 600)).contains(&cut), "{cut:?}");
        // The weight lies in the last rows of the second table.
        let uneven =
            engine((0..100).map(|row| (key(7, row), 10)).chain((0..50).map(|row| (key(9, row), 1000))));
        let cut = choose(&uneven, &all).unwrap().unwrap();
        assert!((key(9, 10)..key(9, 40)).contains(&cut), "{cut:?}");
        let far = storage::key::BTREE_SIDS + 7;
        let behind_digits =
            engine([(key(1, 0), 10)].into_iter().chain((0..1000).map(|row| (key(far, row), 100))));
        let cut = choose(&behind_digits, &all).unwrap().unwrap();
        assert!((key(far, 400)..key(far, 600)).contains(&cut), "{cut:?}");
        let one = engine([(key(7, 1), 100_000)].into_iter());
        assert_eq!(choose(&one, &all).unwrap(), None, "one key cannot be cut");
    }

    #[test]
    fn only_the_spans_of_the_range_weigh() {
        let rows = engine((0..1000).map(|row| (key(7, row), 100)));
        let span = |lo, hi| Span { lo: key(7, lo), hi: key(7, hi) };
        assert_eq!(choose(&rows, &[span(0, 100), span(800, 900)]).unwrap(), Some(key(7, 800)));
        let cut = choose(&rows, &[span(0, 10), span(500, 900), span(990, 1000)]).unwrap().unwrap();
        assert!((key(7, 600)..key(7, 800)).contains(&cut), "{cut:?}");
        assert_eq!(choose(&rows, &[span(2000, 3000)]).unwrap(), None);
    }
}
