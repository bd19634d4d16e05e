//! The spill areas that belong to the ranges of their rows, in the intent space.
//!
//! | key | holds |
//! |---|---|
//! | `0x02 · 0 u64 BE · 0x81 · id u64 BE · kind u8 · user key · 8 bytes` | what the layer above has spilled of that key |
//!
//! No range has the id 0. An entry is written through the log of its user key's range, and each replica of that range has it. So
//! splits and merges need no care, while snapshots, removals, sizes and remote reads add the *image* of a span in each area.

use storage::Result;
use storage::engine::{
    AnyEngine, AnySnapshot, Engine as _, Iter as _, RangeId, ReadMode, Snapshot as _, Space, Span,
};
use storage::key::{prefix_end, prefix_span};

use crate::{SpanSet, keys};

const OWNER: RangeId = RangeId(0);
const TAG: u8 = keys::UPPER_TAGS + 1;
/// The lengths of a key up to its id, and up to its user key.
const COMMON_BYTES: usize = 10;
const PREFIX_BYTES: usize = COMMON_BYTES + 9;

/// What the keys of one area begin with.
pub fn prefix(id: u64, kind: u8) -> Vec<u8> {
    [&keys::range_local(OWNER, TAG)[..], &id.to_be_bytes(), &[kind]].concat()
}

/// The keys of all areas.
pub fn all() -> Span {
    prefix_span(&keys::range_local(OWNER, TAG))
}

/// The prefix of a key of some area, and the rest.
pub fn split(key: &[u8]) -> Option<(&[u8], &[u8])> {
    key.split_at_checked(PREFIX_BYTES).filter(|_| keys::owner(key) == Some(OWNER))
}

/// The id in a key of some area.
pub fn id_of(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*split(key)?.0[COMMON_BYTES..].first_chunk()?))
}

/// A span of user keys under a prefix, which may be empty.
pub(crate) fn image(prefix: &[u8], span: &Span) -> Span {
    let hi = if span.hi.is_empty() { prefix_end(prefix) } else { [prefix, &span.hi].concat() };
    Span { lo: [prefix, &span.lo].concat(), hi }
}

/// The reverse of `image`, for a span within one area. Any other span has an empty prefix.
pub(crate) fn original(span: &Span) -> (&[u8], Span) {
    let Some((prefix, lo)) = split(&span.lo) else { return (&[], span.clone()) };
    (prefix, Span { lo: lo.to_vec(), hi: span.hi.strip_prefix(prefix).unwrap_or_default().to_vec() })
}

/// The prefixes of the areas that an engine has entries of.
pub(crate) fn prefixes(engine: &AnySnapshot) -> Result<Vec<Vec<u8>>> {
    let (all, mut prefixes) = (all(), vec![]);
    let (mut iter, mut next) = (engine.iter(Space::Intent, &all, ReadMode::Block)?, all.lo.clone());
    while iter.seek_ge(&next)? {
        let (prefix, _) =
            split(iter.key()).ok_or(storage::Error::Malformed { what: "key of a spill area" })?;
        next = prefix_end(prefix);
        prefixes.push(prefix.to_vec());
    }
    Ok(prefixes)
}

/// Some spans, and their images in all areas of an engine.
pub(crate) fn with_images(engine: &AnySnapshot, spans: &SpanSet) -> Result<SpanSet> {
    let (prefixes, rows) = (prefixes(engine)?, spans.intersection(&keys::tables().into()));
    let images = prefixes.iter().flat_map(|prefix| rows.iter().map(|span| image(prefix, span)));
    Ok(spans.iter().cloned().chain(images).collect())
}

/// The keys of tables in one place: in the data space, or in one area.
pub(crate) struct Layer<'e> {
    engine: &'e AnyEngine,
    prefix: Vec<u8>,
}

impl<'e> Layer<'e> {
    /// The data space comes first.
    pub(crate) fn all(engine: &'e AnyEngine) -> Result<Vec<Layer<'e>>> {
        let prefixes = [vec![]].into_iter().chain(prefixes(&engine.snapshot())?);
        Ok(prefixes.map(|prefix| Layer { engine, prefix }).collect())
    }

    fn space(&self) -> Space {
        if self.prefix.is_empty() { Space::Data } else { Space::Intent }
    }

    pub(crate) fn approx_bytes(&self, span: &Span) -> Result<u64> {
        match self.space() {
            Space::Data => self.engine.approx_bytes(span),
            Space::Intent => self.engine.approx_intent_bytes(&image(&self.prefix, span)),
        }
    }

    /// The first entry of a span from a key on, with its suffix.
    pub(crate) fn first(&self, span: &Span) -> Result<Option<Vec<u8>>> {
        let span = image(&self.prefix, span);
        let mut iter = self.engine.snapshot().iter(self.space(), &span, ReadMode::Block)?;
        Ok(iter.seek_ge(&span.lo)?.then(|| iter.key()[self.prefix.len()..].to_vec()))
    }

    /// The last entry of a span with an upper bound, with its suffix.
    pub(crate) fn last(&self, span: &Span) -> Result<Option<Vec<u8>>> {
        let span = image(&self.prefix, span);
        let mut iter = self.engine.snapshot().iter(self.space(), &span, ReadMode::Block)?;
        Ok(iter.seek_lt(&span.hi)?.then(|| iter.key()[self.prefix.len()..].to_vec()))
    }
}

/// What a size counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    Rows,
    /// All that takes room in a range.
    RowsAndSpills,
}

/// Estimated bytes of some spans.
pub(crate) fn approx_bytes(engine: &AnyEngine, spans: &[Span], count: Count) -> Result<u64> {
    let layers = match count {
        Count::Rows => vec![Layer { engine, prefix: vec![] }],
        Count::RowsAndSpills => Layer::all(engine)?,
    };
    layers.iter().flat_map(|layer| spans.iter().map(|span| layer.approx_bytes(span))).sum()
}

#[cfg(test)]
mod tests {
    use storage::engine::mem::MemEngine;
    use storage::engine::{ApplyState, WriteBatch};

    use super::*;

    fn row(n: u8) -> Vec<u8> {
        vec![3, 100, 0, n]
    }

    fn rows(from: u8, to: u8) -> Span {
        Span { lo: row(from), hi: row(to) }
    }

    /// Two transactions have spilled the rows 0 to 99.
    fn engine() -> AnyEngine {
        let (engine, mut batch) = (AnyEngine::from(MemEngine::new()), WriteBatch::new());
        for (id, n) in [7, 8].into_iter().flat_map(|id| (0..100).map(move |n| (id, n))) {
            batch.put(Space::Intent, &[prefix(id, 0), row(n), vec![0xFF; 8]].concat(), b"row");
        }
        engine.apply(&[(RangeId(2), &batch, ApplyState { applied: 1, term: 1 })]).unwrap();
        engine
    }

    #[test]
    fn a_key_has_the_documented_bytes() {
        let key = [&[2, 0, 0, 0, 0, 0, 0, 0, 0, 0x81, 0, 0, 0, 0, 0, 0, 0, 7, 1][..], &row(5)].concat();
        assert_eq!(split(&key), Some((&prefix(7, 1)[..], &row(5)[..])));
        assert_eq!((id_of(&key), id_of(&keys::directory_entry(RangeId(7)))), (Some(7), None));
        for span in [rows(1, 9), keys::tables()] {
            assert_eq!(original(&image(&prefix(7, 1), &span)), (&prefix(7, 1)[..], span));
        }
    }

    #[test]
    fn a_span_has_an_image_in_each_area() {
        let spans = with_images(&engine().snapshot(), &rows(10, 20).into()).unwrap();
        let images = [7, 8].map(|id| image(&prefix(id, 0), &rows(10, 20)));
        assert_eq!(spans.to_vec(), [&images[..], &[rows(10, 20)]].concat());
    }

    #[test]
    fn spilled_rows_count_for_the_size_and_the_middle_of_a_range() {
        let (engine, entry_bytes) = (engine(), PREFIX_BYTES as u64 + 4 + 8 + 3);
        let sizes = [Count::Rows, Count::RowsAndSpills]
            .map(|count| approx_bytes(&engine, &[rows(10, 20)], count).unwrap());
        assert_eq!(sizes, [0, 2 * 10 * entry_bytes]);
        assert_eq!(crate::split::choose(&engine, &[rows(20, 60)]).unwrap(), Some(row(40)));
    }
}
