//! Spatial relations of circles, boxes, polygons and paths.

use super::{
    Point, Shape, bounding_corners, box_contains, boxes_overlap, centre, circle, corners, distance, inside,
    less, on_segment, on_side, orientation, polygon_of, same, shape,
};
use crate::{KernelContext, Table};
use sql_types::types::Datum;
use sql_types::{Result, interrupt};
use std::cmp::Ordering;

/// Its centre and its radius.
type Circle = (Point, f64);

macro_rules! circles {
    ($name:literal, $test:expr) => {
        ($name, |_, args| {
            let test: fn(Circle, Circle) -> bool = $test;
            Ok(Datum::Bool(test(circle(&args[0])?, circle(&args[1])?)))
        })
    };
}

fn at_most(a: f64, b: f64) -> bool {
    a <= b || same(a, b)
}

fn contains((a, outer): Circle, (b, inner): Circle) -> bool {
    at_most(distance(a, b), outer - inner)
}

fn sides(points: &[Point]) -> impl Iterator<Item = (Point, Point)> {
    points.iter().copied().zip(points.iter().copied().cycle().skip(1))
}

fn segments_meet((a, b): (Point, Point), (c, d): (Point, Point)) -> bool {
    (orientation(a, b, c) * orientation(a, b, d) < 0.0 && orientation(c, d, a) * orientation(c, d, b) < 0.0)
        || on_segment(a, c, d)
        || on_segment(c, a, b)
}

fn polygons_overlap(a: &[Point], b: &[Point]) -> Result<bool> {
    let begins_in =
        |inner: &[Point], outer: &[Point]| inner.first().is_some_and(|first| inside(*first, outer));
    Ok(boxes_overlap(bounding_corners(a), bounding_corners(b))
        && (begins_in(a, b)
            || begins_in(b, a)
            || interrupt::any(sides(a), b.len(), |one| sides(b).any(|other| segments_meet(one, other)))?))
}

fn polygon_contains(outer: &[Point], inner: &[Point]) -> Result<bool> {
    let mut is_inside = box_contains(bounding_corners(outer), bounding_corners(inner));
    for side in sides(inner) {
        is_inside = is_inside && contains_segment(outer, side)?;
    }
    Ok(is_inside)
}

/// The border cuts a segment into pieces, each of which lies inside or outside as a whole.
fn contains_segment(polygon: &[Point], (a, b): (Point, Point)) -> Result<bool> {
    let cut = |(c, d): (Point, Point)| match on_side(c, a, b) {
        true => distance(a, c) / distance(a, b),
        false if orientation(a, b, c) * orientation(a, b, d) > 0.0 => 0.0,
        false => orientation(c, d, a) / (orientation(c, d, a) - orientation(c, d, b)),
    };
    let mut cuts: Vec<f64> =
        sides(polygon).map(cut).filter(|at| 0.0 < *at && *at < 1.0).chain([0.0, 1.0]).collect();
    cuts.sort_unstable_by(f64::total_cmp);
    let middles = cuts.windows(2).map(|piece| (piece[0] + piece[1]) / 2.0);
    let is_inside = |at: f64| inside(Point { x: a.x + at * (b.x - a.x), y: a.y + at * (b.y - a.y) }, polygon);
    Ok(inside(a, polygon) && interrupt::all(middles, polygon.len(), is_inside)?)
}

fn is_same_circle((a, r): Circle, (b, s): Circle) -> bool {
    [(a.x, b.x), (a.y, b.y), (r, s)].into_iter().all(|(a, b)| same(a, b) || (a.is_nan() && b.is_nan()))
}

/// Whether two polygons have the same corners, from any start and in either direction.
fn is_same_polygon(a: &[Point], b: &[Point]) -> Result<bool> {
    let is_same = |(p, q): (&Point, &Point)| same(p.x, q.x) && same(p.y, q.y);
    let rotations = (0..b.len()).map(|start| b[start..].iter().chain(&b[..start]));
    Ok(a.len() == b.len()
        && interrupt::any(rotations, a.len(), |b| {
            a.iter().zip(b.clone()).all(is_same) || a.iter().zip(b.rev()).all(is_same)
        })?)
}

/// Paths are ordered by their number of points.
fn compare_paths(cx: &KernelContext<'_>, args: &[Datum], test: fn(Ordering) -> bool) -> Result<Datum> {
    Ok(Datum::Bool(test(polygon_of(cx, args, 0)?.len().cmp(&polygon_of(cx, args, 1)?.len()))))
}

fn segments(cx: &KernelContext<'_>, args: &[Datum], at: usize) -> Result<Vec<(Point, Point)>> {
    Ok(match shape(cx, args, at)? {
        Shape::Segment(a, b) => vec![(a, b)],
        Shape::Path { closed, points } => {
            sides(&points).take(points.len().saturating_sub(usize::from(!closed))).collect()
        }
        _ => vec![],
    })
}

/// Whether the lines of two segments cross in a point of both. Parallel segments do not, even where they overlap.
fn segments_cross(one: (Point, Point), other: (Point, Point)) -> bool {
    // Slope and intercept; a vertical line has none.
    let line = |(a, b): (Point, Point)| {
        let slope = if same(a.y, b.y) { 0.0 } else { (a.y - b.y) / (a.x - b.x) };
        (!same(a.x, b.x)).then_some((slope, a.y - slope * a.x))
    };
    let (x, (slope, intercept)) = match (line(one), line(other)) {
        (Some(a), Some(b)) if !same(a.0, b.0) => ((b.1 - a.1) / (a.0 - b.0), a),
        (Some(a), None) => (other.0.x, a),
        (None, Some(b)) => (one.0.x, b),
        _ => return false,
    };
    let crossing = Point { x, y: slope * x + intercept };
    on_segment(crossing, one.0, one.1) && on_segment(crossing, other.0, other.1)
}

fn intersect(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let others = segments(cx, args, 1)?;
    let crosses = |one| others.iter().any(|other| segments_cross(one, *other));
    interrupt::any(segments(cx, args, 0)?, others.len(), crosses).map(Datum::Bool)
}

pub(crate) const TABLE: Table = &[
    ("path_n_eq", |cx, args| compare_paths(cx, args, Ordering::is_eq)),
    ("path_n_lt", |cx, args| compare_paths(cx, args, Ordering::is_lt)),
    ("path_n_le", |cx, args| compare_paths(cx, args, Ordering::is_le)),
    ("path_n_gt", |cx, args| compare_paths(cx, args, Ordering::is_gt)),
    ("path_n_ge", |cx, args| compare_paths(cx, args, Ordering::is_ge)),
    ("path_inter", intersect),
    ("lseg_intersect", intersect),
    circles!("circle_overlap", |(a, r), (b, s)| at_most(distance(a, b), r + s)),
    circles!("circle_contain", contains),
    circles!("circle_contained", |a, b| contains(b, a)),
    circles!("circle_same", is_same_circle),
    circles!("circle_left", |(a, r), (b, s)| less(a.x + r, b.x - s)),
    circles!("circle_right", |(a, r), (b, s)| less(b.x + s, a.x - r)),
    circles!("circle_below", |(a, r), (b, s)| less(a.y + r, b.y - s)),
    circles!("circle_above", |(a, r), (b, s)| less(b.y + s, a.y - r)),
    ("box_circle", |_, args| {
        let (high, low) = corners(&args[0])?;
        Ok(Shape::Circle(centre(high, low), distance(centre(high, low), high)).datum())
    }),
    ("poly_same", |cx, args| {
        Ok(Datum::Bool(is_same_polygon(&polygon_of(cx, args, 0)?, &polygon_of(cx, args, 1)?)?))
    }),
    ("poly_contain", |cx, args| {
        Ok(Datum::Bool(polygon_contains(&polygon_of(cx, args, 0)?, &polygon_of(cx, args, 1)?)?))
    }),
    ("poly_contained", |cx, args| {
        Ok(Datum::Bool(polygon_contains(&polygon_of(cx, args, 1)?, &polygon_of(cx, args, 0)?)?))
    }),
    ("poly_overlap", |cx, args| {
        Ok(Datum::Bool(polygons_overlap(&polygon_of(cx, args, 0)?, &polygon_of(cx, args, 1)?)?))
    }),
];
