//! Lower bounds of the distance from an operand to the values that have some terms of `bounding_box`.
//!
//! The terms with a common prefix of bits form a cell. A span of terms consists of at most two cells for each bit.

use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::bounding_box::{Bounds, Cell, ROUNDING, TOLERANCE, bit, bound, bounds};
use super::term::Term;
use super::{Search, Side};

/// The square of a gap up to this size is finite.
const MAX_GAP: f64 = 1e150;

/// How the gaps in each dimension combine into a distance.
#[derive(Clone, Copy, Debug)]
enum Metric {
    Euclidean,
    Taxicab,
    Chebyshev,
}

/// A function whose result is at least the distance between the bounding boxes of its arguments.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DistanceFunction {
    metric: Metric,
    indexed: Oid,
    operand: Oid,
}

impl DistanceFunction {
    /// By its internal name.
    pub(crate) fn of(function: &str, side: Side) -> Option<DistanceFunction> {
        let (metric, [left, right]) = match function {
            "point_distance" => (Metric::Euclidean, [Oid::POINT; 2]),
            "box_distance" => (Metric::Euclidean, [Oid::BOX; 2]),
            "circle_distance" => (Metric::Euclidean, [Oid::CIRCLE; 2]),
            "dist_pb" => (Metric::Euclidean, [Oid::POINT, Oid::BOX]),
            "dist_bp" => (Metric::Euclidean, [Oid::BOX, Oid::POINT]),
            "dist_pc" => (Metric::Euclidean, [Oid::POINT, Oid::CIRCLE]),
            "dist_cpoint" => (Metric::Euclidean, [Oid::CIRCLE, Oid::POINT]),
            "dist_ppoly" => (Metric::Euclidean, [Oid::POINT, Oid::POLYGON]),
            "dist_polyp" => (Metric::Euclidean, [Oid::POLYGON, Oid::POINT]),
            "cube_distance" => (Metric::Euclidean, [Oid::CUBE; 2]),
            "distance_taxicab" => (Metric::Taxicab, [Oid::CUBE; 2]),
            "distance_chebyshev" => (Metric::Chebyshev, [Oid::CUBE; 2]),
            _ => return None,
        };
        let (indexed, operand) = if side == Side::Left { (left, right) } else { (right, left) };
        Some(DistanceFunction { metric, indexed, operand })
    }

    /// `filter` has predicates on the same column only.
    pub(crate) fn search(self, operand: &Datum, filter: Search) -> Result<DistanceSearch> {
        let operand = bounds(self.operand, operand)?;
        Ok(DistanceSearch { function: self, unbounded: Cell::unbounded(operand.len()), operand, filter })
    }
}

pub struct DistanceSearch {
    function: DistanceFunction,
    operand: Vec<Bounds>,
    /// The term of the values that are not finite.
    unbounded: Cell,
    filter: Search,
}

/// The nearest cell of a span of terms.
pub struct NearestCell {
    pub distance: f64,
    pub first: Term,
    /// The number of leading bits that its terms share.
    pub depth: usize,
}

/// An end of a span that lies within a cell, with its number of bits up to the last one that is set.
type End<'t> = Option<(&'t [u8], usize)>;

impl DistanceSearch {
    pub fn axes(&self) -> usize {
        2 * self.operand.len()
    }

    /// `None`: the filter rejects the term.
    pub fn distance_to(&self, term: &[u8]) -> Option<f64> {
        self.distance_to_cell(&Cell::of(term))
    }

    /// Among the terms from `first` up to `end`, which is excluded. Of equally near cells it is the first. `None`: no wanted value
    /// has such a term.
    pub fn nearest(&self, first: &[u8], end: Option<&[u8]>) -> Option<NearestCell> {
        let (all, mut best) = (Cell::all(self.axes()), None);
        self.descend(
            all,
            0,
            [Some(first), end].map(|end| end.map(|it| (it, significant_bits(it)))),
            &mut best,
        );
        best.map(|(distance, cell, depth)| NearestCell { distance, first: cell.first(), depth })
    }

    fn descend(
        &self,
        cell: Cell,
        depth: usize,
        [first, end]: [End<'_>; 2],
        best: &mut Option<(f64, Cell, usize)>,
    ) {
        if end.is_some_and(|(_, bits)| bits <= depth) {
            return;
        }
        let ends = [first.filter(|(_, bits)| depth < *bits), end];
        let is_whole = ends == [None, None];
        if is_whole || best.is_some() {
            let is_near = |distance: &f64| best.is_none_or(|(known, ..)| *distance <= known);
            let Some(distance) = self.distance_to_cell(&cell).filter(is_near) else { return };
            if is_whole {
                *best = Some((distance, cell, depth));
                return;
            }
        }
        let is_upper = |(term, _): &(&[u8], usize)| term[depth / 8] & bit(depth) != 0;
        let [lower, upper] = cell.halves(depth);
        if ends[1].as_ref().is_none_or(is_upper) {
            self.descend(upper, depth + 1, ends.map(|end| end.filter(is_upper)), best);
        }
        if !ends[0].as_ref().is_some_and(is_upper) {
            self.descend(lower, depth + 1, ends.map(|end| end.filter(|it| !is_upper(it))), best);
        }
    }

    fn distance_to_cell(&self, cell: &Cell) -> Option<f64> {
        if !may_pass(&self.filter, cell) {
            return None;
        }
        let has_only_points = self.function.indexed == Oid::POINT && !cell.overlaps(&self.unbounded);
        let mut total = 0.0_f64;
        for (dimension, [from, to]) in self.operand.iter().enumerate() {
            let (lower, upper) = (2 * dimension, 2 * dimension + 1);
            let (low, high) = match has_only_points {
                true => (cell.low[lower].max(cell.low[upper]), cell.high[lower].min(cell.high[upper])),
                false => (cell.low[lower], cell.high[upper]),
            };
            if low > high {
                return None;
            }
            // A bound was rounded to its coordinate, so it lies between the neighboring ones.
            let (low, high) = (bound(low.saturating_sub(1)), bound(high.saturating_add(1)));
            let gap = (low - to).max(from - high) - TOLERANCE;
            let gap = if gap > 0.0 { gap.min(MAX_GAP) } else { 0.0 };
            total = match self.function.metric {
                Metric::Euclidean => total + gap * gap,
                Metric::Taxicab => total + gap,
                Metric::Chebyshev => total.max(gap),
            };
        }
        let total = if matches!(self.function.metric, Metric::Euclidean) { total.sqrt() } else { total };
        Some(total * (1.0 - ROUNDING))
    }
}

fn may_pass(filter: &Search, cell: &Cell) -> bool {
    match filter {
        Search::Boxes(_, boxes) => boxes.cell.overlaps(cell),
        Search::AtMin(count, parts) => parts.iter().filter(|part| may_pass(part, cell)).count() >= *count,
        _ => true,
    }
}

fn significant_bits(term: &[u8]) -> usize {
    term.iter().rposition(|byte| *byte != 0).map_or(0, |at| 8 * (at + 1) - term[at].trailing_zeros() as usize)
}
