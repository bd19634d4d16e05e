//! A scan of a path index, for a filter whose values are known.
//!
//! Its spans depend on which paths are multikey, which the executor looks up. For such a path:
//! - Only one predicate bounds it. `[1, 20]` matches `{"$gt": 5, "$lt": 10}` without a key between the two.
//! - It is not bounded behind another path through the same array, since each may be matched by another element.
//! - It is not bounded if it is sorted by. A row sorts by its first key, which need not be the one that matches.

use crate::table::{IndexCodec, PathIndex};
use sql_functions::document::bounds::{Bounds, Interval, Intervals, intersection};
use sql_functions::document::{Path, Sort};
use sql_types::Result;
use storage::engine::{Direction, Span};
use storage::key::{ColumnOrder, KeyWriter, SortOrder, prefix_end};

/// Combinations of the values of several paths that are looked up. Beyond, the later paths are left to the filter.
const MAX_COMBINATIONS: usize = 4096;

#[derive(Debug)]
pub struct PathScan {
    /// Position among the table's indexes.
    pub index: usize,
    paths: Vec<Path>,
    /// By path: what each predicate allows, the narrowest first.
    allowed: Vec<Vec<Intervals>>,
    order: Option<PathOrder>,
}

/// The rows come in the order of `doc_sort_key`.
#[derive(Debug)]
struct PathOrder {
    /// The first path that is sorted by. Each one before it has one value.
    from: usize,
    direction: Direction,
    /// The keys and the `_id` that the previous page has ended with.
    after: Option<(Vec<Vec<u8>>, String)>,
}

impl PathScan {
    pub(super) fn new(index: usize, of: &PathIndex, bounds: &Bounds) -> PathScan {
        let allowed = |path| {
            let mut all: Vec<Intervals> = bounds.of(path).cloned().collect();
            all.sort_by_key(|intervals| (!are_points(intervals), intervals.len()));
            all
        };
        PathScan {
            index,
            paths: of.paths.clone(),
            allowed: of.paths.iter().map(allowed).collect(),
            order: None,
        }
    }

    /// Makes it give a collection's rows in the order of a sort, if it can. `after`: the sort key that they follow.
    pub(super) fn sort_by(&mut self, index: &IndexCodec, sort: &Sort, after: Option<&[u8]>) {
        let Some(from) = self.paths.len().checked_sub(sort.paths.len()) else { return };
        let is_reverse = sort.descends.last() == Some(&true);
        let mut directions = index.parts[from..].iter().zip(&sort.descends);
        let fits = self.paths[from..] == sort.paths[..]
            && directions.all(|(part, descends)| (is_descending(part.order) != is_reverse) == *descends)
            && (0..from).all(|place| self.is_fixed(place));
        let direction = if is_reverse { Direction::Reverse } else { Direction::Forward };
        self.order =
            fits.then(|| PathOrder { from, direction, after: after.and_then(|key| sort.split(key)) });
    }

    /// `None`: its rows are not in the order of the sort.
    pub(super) fn direction(&self) -> Option<Direction> {
        self.order.as_ref().map(|order| order.direction)
    }

    /// Whether a path has one value at most in the scan, whatever is multikey.
    fn is_fixed(&self, place: usize) -> bool {
        let is_alone = self.paths.iter().filter(|other| other.shares_start(&self.paths[place])).count() == 1;
        is_alone && self.allowed[place].first().is_some_and(|first| first.len() <= 1 && are_points(first))
    }

    /// Whether it reads the entries of one key, whatever is multikey. Their rows are distinct, and in key order.
    pub fn is_of_one_key(&self) -> bool {
        let is_sorted = self.order.as_ref().is_some_and(|order| order.from < self.paths.len());
        !is_sorted
            && (0..self.paths.len()).all(|place| self.is_fixed(place) && self.allowed[place].len() == 1)
    }

    pub fn paths(&self) -> usize {
        self.paths.len()
    }

    /// The keys that are read of the leading paths. All but the last are points.
    pub(super) fn intervals(&self, is_multikey: &[bool]) -> Vec<Intervals> {
        let (mut all, mut combinations) = (Vec::<Intervals>::new(), 1);
        for (place, allowed) in self.allowed.iter().enumerate() {
            let Some((first, others)) = allowed.split_first() else { break };
            let is_sorted = self.order.as_ref().is_some_and(|order| order.from <= place);
            let is_linked =
                |other: usize| is_multikey[other] && self.paths[other].shares_start(&self.paths[place]);
            let own = match is_multikey[place] {
                true if is_sorted || (0..place).any(is_linked) => break,
                true => first.clone(),
                false => others.iter().fold(first.clone(), |all, other| intersection(&all, other)),
            };
            combinations *= own.len();
            if all
                .last()
                .is_some_and(|last| !are_points(last) || (own.len() > 1 && combinations > MAX_COMBINATIONS))
            {
                break;
            }
            all.push(own);
        }
        all
    }

    /// Ascending.
    pub fn spans(&self, index: &IndexCodec, is_multikey: &[bool]) -> Result<Vec<Span>> {
        let mut bounded = self.intervals(is_multikey);
        let start = self.start(index, &bounded)?;
        let last = bounded.pop().unwrap_or_else(|| vec![Interval::whole()]);
        let prefixes = bounded.iter().fold(vec![vec![]], |prefixes: Vec<Vec<&Vec<u8>>>, points| {
            prefixes
                .iter()
                .flat_map(|prefix| points.iter().map(move |it| [&prefix[..], &[&it.lo]].concat()))
                .collect()
        });
        let descends = is_descending(index.parts[bounded.len()].order);
        let span = |prefix: &[&Vec<u8>], interval: &Interval| {
            let [lo, hi] =
                [&interval.lo, &interval.hi].map(|end| index.path_key(prefix.iter().copied().chain([end])));
            match (interval.is_point(), descends) {
                (true, _) => Span { hi: prefix_end(&lo), lo },
                (false, false) => Span { lo, hi },
                (false, true) => Span { lo: prefix_end(&hi), hi: prefix_end(&lo) },
            }
        };
        let mut spans = vec![];
        for prefix in &prefixes {
            spans.extend(last.iter().map(|interval| span(prefix, interval)));
        }
        for (span, start) in spans.iter_mut().zip(start.iter().cycle()) {
            match self.direction() {
                Some(Direction::Reverse) => span.hi = prefix_end(start).min(std::mem::take(&mut span.hi)),
                _ => span.lo = start.clone().max(std::mem::take(&mut span.lo)),
            }
        }
        spans.retain(|span| span.lo < span.hi);
        spans.sort_unstable_by(|a, b| a.lo.cmp(&b.lo));
        Ok(spans)
    }

    /// The entry of the row that the previous page has ended with.
    fn start(&self, index: &IndexCodec, bounded: &[Intervals]) -> Result<Option<Vec<u8>>> {
        let Some(PathOrder { from, after: Some((keys, id)), .. }) = &self.order else { return Ok(None) };
        let fixed = bounded.iter().take(*from).flatten().map(|point| &point.lo);
        let mut key = KeyWriter::after(index.path_key(fixed.chain(keys)));
        if !index.unique {
            key.push_text(id, ColumnOrder::KEY)?;
        }
        Ok(Some(key.finish()))
    }
}

pub(super) fn are_points(intervals: &[Interval]) -> bool {
    intervals.iter().all(Interval::is_point)
}

fn is_descending(order: ColumnOrder) -> bool {
    order.sort == SortOrder::Descending
}
