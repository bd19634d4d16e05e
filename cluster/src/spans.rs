//! A set of keys as spans: what a range holds.

use std::ops::Deref;

use storage::engine::Span;

/// Spans in ascending order. None is empty, and no two overlap or touch, so equal sets have equal spans.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpanSet(Vec<Span>);

impl SpanSet {
    pub fn contains(&self, key: &[u8]) -> bool {
        self.span_of(key).is_some()
    }

    /// Whether it has a key of the span.
    pub fn meets(&self, span: &Span) -> bool {
        let next = self.0.partition_point(|own| !own.hi.is_empty() && own.hi <= span.lo);
        self.0.get(next).is_some_and(|own| own.meets(span))
    }

    /// The span that holds a key.
    pub fn span_of(&self, key: &[u8]) -> Option<&Span> {
        let behind = self.0.partition_point(|span| &span.lo[..] <= key);
        self.0.get(behind.checked_sub(1)?).filter(|span| span.contains(key))
    }

    /// The keys that are in both sets.
    pub fn intersection(&self, other: &SpanSet) -> SpanSet {
        let (mut both, mut ours, mut theirs) = (vec![], &self.0[..], &other.0[..]);
        while let (Some(a), Some(b)) = (ours.first(), theirs.first()) {
            let a_ends_first = ends_before(a, b);
            if a.meets(b) {
                let hi = if a_ends_first { &a.hi } else { &b.hi };
                both.push(Span { lo: (&a.lo).max(&b.lo).clone(), hi: hi.clone() });
            }
            match a_ends_first {
                true => ours = &ours[1..],
                false => theirs = &theirs[1..],
            }
        }
        SpanSet(both)
    }

    /// The keys that are not in `other`.
    pub fn difference(&self, other: &SpanSet) -> SpanSet {
        self.intersection(&other.complement())
    }

    pub(crate) fn complement(&self) -> SpanSet {
        let (mut gaps, mut lo) = (vec![], vec![]);
        for span in &self.0 {
            if lo < span.lo {
                gaps.push(Span { lo, hi: span.lo.clone() });
            }
            if span.hi.is_empty() {
                return SpanSet(gaps);
            }
            lo = span.hi.clone();
        }
        gaps.push(Span { lo, hi: vec![] });
        SpanSet(gaps)
    }
}

/// Whether `a` ends before `b` does.
pub(crate) fn ends_before(a: &Span, b: &Span) -> bool {
    !a.hi.is_empty() && (b.hi.is_empty() || a.hi < b.hi)
}

/// The union of spans in any order.
impl FromIterator<Span> for SpanSet {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> SpanSet {
        let mut spans: Vec<Span> = spans.into_iter().filter(|s| s.hi.is_empty() || s.lo < s.hi).collect();
        spans.sort_by(|a, b| a.lo.cmp(&b.lo));
        spans.dedup_by(|next, kept| {
            let touches = kept.hi.is_empty() || next.lo <= kept.hi;
            if touches && ends_before(kept, next) {
                kept.hi = std::mem::take(&mut next.hi);
            }
            touches
        });
        SpanSet(spans)
    }
}

impl From<Span> for SpanSet {
    fn from(span: Span) -> SpanSet {
        [span].into_iter().collect()
    }
}

impl Deref for SpanSet {
    type Target = [Span];

    fn deref(&self) -> &[Span] {
        &self.0
    }
}

/// `"a-c m-"`: the keys from a to c, and from m on.
#[cfg(test)]
pub(crate) fn parse(text: &str) -> SpanSet {
    let bounds = text.split_whitespace().filter_map(|span| span.split_once('-'));
    bounds.map(|(lo, hi)| Span { lo: lo.into(), hi: hi.into() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_that_overlap_or_touch_become_one() {
        assert_eq!(parse("m-p a-c c-e b-d x-x z-y").0, [parse("a-e").0, parse("m-p").0].concat());
        assert_eq!(parse("m- a-n p-q").0, parse("a-").0);
    }

    #[test]
    fn every_pair_of_small_sets_agrees_with_its_bits() {
        const KEYS: u8 = 6;
        // The first span has no lower bound, the last no upper one.
        let bound = |at: u8| if at.is_multiple_of(KEYS) { vec![] } else { vec![at] };
        let set = |bits: u8| -> SpanSet {
            let held = (0..KEYS).filter(|at| bits >> at & 1 == 1);
            held.map(|at| Span { lo: bound(at), hi: bound(at + 1) }).collect()
        };
        for a in 0..1 << KEYS {
            assert!((0..KEYS).all(|at| set(a).contains(&[at]) == (a >> at & 1 == 1)));
            for b in 0..1 << KEYS {
                assert_eq!(set(a).intersection(&set(b)), set(a & b));
                assert_eq!(set(a).difference(&set(b)), set(a & !b));
            }
        }
    }
}
