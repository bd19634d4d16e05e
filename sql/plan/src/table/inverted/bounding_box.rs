//! The term of a point, box, circle, polygon or cube: its bounding box, as a point on a Z-order curve.
//!
//! The curve has two axes for each dimension, the lower and then the upper bound. A shape has two dimensions, and a cube its first
//! three. Each bound is rounded to a 32-bit float and encoded to sort as an unsigned number. The term interleaves their bits, the
//! highest first, in 16 or 24 bytes. A dimension that a cube lacks has infinite bounds, and so have all if a bound is not finite.
//!
//! Every operator implies that the bounding boxes overlap. The boxes that do form a rectangle on the curve's axes, and a search skips
//! the parts of the curve outside it (BIGMIN: Tropf and Herzog, "Multidimensional Range Search in Dynamically Balanced Trees", 1981).

use sql_types::types::Datum;
use sql_types::types::cube::Cube;
use sql_types::types::geometric::{Point, Shape};
use sql_types::{Oid, Result, SqlError};

use super::term::Term;
use super::{Operator, Search, Side};

const CUBE_DIMENSIONS: usize = 3;
const MAX_AXES: usize = 2 * CUBE_DIMENSIONS;
const SIGN: u32 = 1 << 31;
/// Twice the tolerance of geometric comparisons.
pub(super) const TOLERANCE: f64 = 2e-6;
/// Far above the relative rounding error of a distance.
pub(super) const ROUNDING: f64 = 1e-12;
const UNBOUNDED: Bounds = [f64::NEG_INFINITY, f64::INFINITY];

pub(super) type Bounds = [f64; 2];

/// A rectangle on the curve's axes, with both corners included.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cell {
    pub(super) low: [u32; MAX_AXES],
    pub(super) high: [u32; MAX_AXES],
    axes: usize,
}

impl Cell {
    pub(super) fn all(axes: usize) -> Cell {
        Cell { low: [0; MAX_AXES], high: [u32::MAX; MAX_AXES], axes }
    }

    /// That of one term.
    pub(super) fn of(term: &[u8]) -> Cell {
        let (mut low, axes) = ([0_u32; MAX_AXES], (term.len() / 4).clamp(1, MAX_AXES));
        // Each chunk has eight bits of every axis.
        for chunk in term.chunks_exact(axes) {
            let bits = chunk.iter().fold(0_u64, |bits, byte| (bits << 8) | u64::from(*byte));
            for (shift, own) in low[..axes].iter_mut().rev().enumerate() {
                *own = (*own << 8) | u32::from(gather(bits >> shift, axes));
            }
        }
        Cell { low, high: low, axes }
    }

    pub(super) fn unbounded(dimensions: usize) -> Cell {
        let low = std::array::from_fn(|axis| coordinate(UNBOUNDED[axis % 2]));
        Cell { low, high: low, axes: 2 * dimensions }
    }

    pub(super) fn overlaps(&self, other: &Cell) -> bool {
        (0..self.axes).all(|axis| self.low[axis] <= other.high[axis] && other.low[axis] <= self.high[axis])
    }

    /// Splits the terms that share `depth` bits by the next one.
    pub(super) fn halves(self, depth: usize) -> [Cell; 2] {
        let (axis, mask) = (depth % self.axes, SIGN >> (depth / self.axes));
        let (mut lower, mut upper) = (self, self);
        lower.high[axis] &= !mask;
        upper.low[axis] |= mask;
        [lower, upper]
    }

    pub(super) fn first(&self) -> Term {
        interleaved(&self.low[..self.axes])
    }
}

/// The terms whose coordinate on each axis lies between those of two corners.
#[derive(Debug)]
pub struct BoxSearch {
    pub first: Term,
    pub last: Term,
    pub(super) cell: Cell,
}

impl BoxSearch {
    pub fn accepts(&self, term: &[u8]) -> bool {
        (&self.first[..]..=&self.last[..]).contains(&term) && self.cell.overlaps(&Cell::of(term))
    }

    /// The first term from this one on that it accepts.
    pub fn next_from(&self, term: &[u8]) -> Option<Term> {
        let (from, mut rest, mut next) = (Cell::of(term).low, self.cell, None);
        for mask in (0..u32::BITS).map(|place| SIGN >> place) {
            for (axis, from) in from[..self.cell.axes].iter().enumerate() {
                // Where the upper half of the axis begins.
                let middle = (from | mask) & !(mask - 1);
                match [*from, rest.low[axis], rest.high[axis]].map(|bits| bits & mask != 0) {
                    [false, false, true] => {
                        next.insert(rest).low[axis] = middle;
                        rest.high[axis] = middle - 1;
                    }
                    [true, false, true] => rest.low[axis] = middle,
                    [false, true, _] => return Some(rest.first()),
                    [true, _, false] => return next.as_ref().map(Cell::first),
                    [false, false, false] | [true, true, true] => {}
                }
            }
        }
        Some(Term::from(term))
    }
}

/// Packs the eight bits that lie `stride` apart, from the lowest on: first into pairs, and then into fours.
fn gather(bits: u64, stride: usize) -> u8 {
    let fours = 1 | (1_u64 << (4 * stride));
    let pairs = fours | (fours << (2 * stride));
    let bits = bits & (pairs | (pairs << stride));
    let bits = (bits | (bits >> (stride - 1))) & (0b11 * pairs);
    let bits = (bits | (bits >> (2 * (stride - 1)))) & (0b1111 * fours);
    (bits | (bits >> (4 * (stride - 1)))) as u8
}

pub(super) fn bit(at: usize) -> u8 {
    0x80 >> (at % 8)
}

fn interleaved(coordinates: &[u32]) -> Term {
    let mut term = Term::from_iter(std::iter::repeat_n(0, 4 * coordinates.len()));
    for (axis, coordinate) in coordinates.iter().enumerate() {
        for place in (0..32).filter(|place: &usize| (*coordinate >> (31 - place)) & 1 == 1) {
            let at = place * coordinates.len() + axis;
            term[at / 8] |= bit(at);
        }
    }
    term
}

fn coordinate(bound: f64) -> u32 {
    let bound = bound as f32;
    if bound < 0.0 { !bound.to_bits() } else { bound.to_bits() | SIGN }
}

/// The inverse of `coordinate`. Those beyond the infinities count as infinite.
pub(super) fn bound(position: u32) -> f64 {
    let position = position.clamp(coordinate(f64::NEG_INFINITY), coordinate(f64::INFINITY));
    f32::from_bits(if position < SIGN { !position } else { position ^ SIGN }).into()
}

/// What a function checks, by its internal name.
pub(super) fn operator(function: &str, side: Side) -> Option<Operator> {
    let [left, right] = match function {
        "point_eq" => [Oid::POINT; 2],
        "box_overlap" | "box_contain" | "box_contained" | "box_same" => [Oid::BOX; 2],
        "circle_overlap" | "circle_contain" | "circle_contained" | "circle_same" => [Oid::CIRCLE; 2],
        "poly_overlap" | "poly_contain" | "poly_contained" | "poly_same" => [Oid::POLYGON; 2],
        "cube_overlap" | "cube_contains" | "cube_contained" | "cube_eq" => [Oid::CUBE; 2],
        "box_contain_pt" => [Oid::BOX, Oid::POINT],
        "circle_contain_pt" => [Oid::CIRCLE, Oid::POINT],
        "poly_contain_pt" => [Oid::POLYGON, Oid::POINT],
        "on_pb" => [Oid::POINT, Oid::BOX],
        "pt_contained_circle" => [Oid::POINT, Oid::CIRCLE],
        "pt_contained_poly" => [Oid::POINT, Oid::POLYGON],
        _ => return None,
    };
    Some(Operator::Intersects(if side == Side::Left { right } else { left }))
}

pub(super) fn term_of(ty: Oid, value: &Datum) -> Result<Term> {
    Ok(interleaved(&bounds(ty, value)?.into_iter().flatten().map(coordinate).collect::<Vec<_>>()))
}

/// The terms of the values of type `indexed` whose bounding boxes overlap that of an operand of type `ty`.
pub(super) fn search(column: u8, indexed: Oid, ty: Oid, operand: &Datum) -> Result<Search> {
    let bounds = bounds(ty, operand)?;
    let mut cell = Cell::all(2 * bounds.len());
    for (dimension, [from, to]) in bounds.into_iter().enumerate() {
        let (lower, upper) = (2 * dimension, 2 * dimension + 1);
        (cell.low[upper], cell.high[lower]) = (coordinate(from - TOLERANCE), coordinate(to + TOLERANCE));
        // Both bounds of a finite point are equal, and no other point matches a finite operand.
        if indexed == Oid::POINT {
            (cell.low[lower], cell.high[upper]) = (cell.low[upper], cell.high[lower]);
        }
    }
    let (first, last) = (cell.first(), interleaved(&cell.high[..cell.axes]));
    Ok(Search::Boxes(column, Box::new(BoxSearch { first, last, cell })))
}

pub(super) fn bounds(ty: Oid, value: &Datum) -> Result<Vec<Bounds>> {
    let (mut bounds, dimensions): (Vec<Bounds>, _) = if ty == Oid::CUBE {
        (Cube::of(value)?.0.iter().map(|(a, b)| hull([*a, *b].into_iter())).collect(), CUBE_DIMENSIONS)
    } else {
        let points = corners(ty, value)?;
        (vec![hull(points.iter().map(|it| it.x)), hull(points.iter().map(|it| it.y))], 2)
    };
    if bounds.contains(&UNBOUNDED) {
        bounds.clear();
    }
    bounds.resize(dimensions, UNBOUNDED);
    Ok(bounds)
}

fn hull(numbers: impl Iterator<Item = f64>) -> Bounds {
    numbers.fold([f64::INFINITY, f64::NEG_INFINITY], |[lower, upper], number| {
        if number.is_finite() { [lower.min(number), upper.max(number)] } else { UNBOUNDED }
    })
}

fn corners(ty: Oid, value: &Datum) -> Result<Vec<Point>> {
    Ok(match Shape::of(ty, value) {
        Some(Shape::Point(point)) => vec![point],
        Some(Shape::Box(upper, lower)) => vec![upper, lower],
        Some(Shape::Polygon(points)) => points,
        Some(Shape::Circle(Point { x, y }, radius)) => {
            let reach = radius.abs() + ROUNDING * (x.abs() + y.abs() + radius.abs());
            vec![Point { x: x - reach, y: y - reach }, Point { x: x + reach, y: y + reach }]
        }
        _ => return Err(SqlError::internal("a value without a bounding box")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_gives_its_coordinates_back() {
        let coordinates = [0x8000_0001, 0x1234_5678, u32::MAX, 0, 0xdead_beef, 0x5555_aaaa];
        for axes in [4, MAX_AXES] {
            assert_eq!(Cell::of(&interleaved(&coordinates[..axes])).low[..axes], coordinates[..axes]);
        }
    }

    #[test]
    fn a_search_skips_to_the_next_term_in_its_rectangle() {
        let cell = Cell { low: [1, 3, 0, 2, 0, 0], high: [6, 4, 2, 5, 0, 0], axes: 4 };
        let search = BoxSearch { first: cell.first(), last: interleaved(&cell.high[..4]), cell };
        let mut next = None;
        for term in (0..4096_u128).rev().map(u128::to_be_bytes) {
            if search.accepts(&term) {
                next = Some(Term::from(&term));
            }
            assert_eq!(search.next_from(&term), next);
        }
        assert_eq!(next, Some(search.first));
    }
}
