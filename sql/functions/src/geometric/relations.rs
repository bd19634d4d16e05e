//! Spatial relations of circles, boxes and polygons.

use super::{Point, Shape, centre, circle, corners, distance, inside, less, on_segment, polygon_of, same};
use crate::Table;
use sql_types::types::Datum;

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
    let orientation = |p: Point, q: Point, r: Point| (q.x - p.x) * (r.y - p.y) - (q.y - p.y) * (r.x - p.x);
    (orientation(a, b, c) * orientation(a, b, d) < 0.0 && orientation(c, d, a) * orientation(c, d, b) < 0.0)
        || on_segment(a, c, d)
        || on_segment(c, a, b)
}

fn polygons_overlap(a: &[Point], b: &[Point]) -> bool {
    let begins_in =
        |inner: &[Point], outer: &[Point]| inner.first().is_some_and(|first| inside(*first, outer));
    begins_in(a, b) || begins_in(b, a) || sides(a).any(|one| sides(b).any(|other| segments_meet(one, other)))
}

pub(crate) const TABLE: Table = &[
    circles!("circle_overlap", |(a, r), (b, s)| at_most(distance(a, b), r + s)),
    circles!("circle_contain", contains),
    circles!("circle_contained", |a, b| contains(b, a)),
    circles!("circle_left", |(a, r), (b, s)| less(a.x + r, b.x - s)),
    circles!("circle_right", |(a, r), (b, s)| less(b.x + s, a.x - r)),
    circles!("circle_below", |(a, r), (b, s)| less(a.y + r, b.y - s)),
    circles!("circle_above", |(a, r), (b, s)| less(b.y + s, a.y - r)),
    ("box_circle", |_, args| {
        let (high, low) = corners(&args[0])?;
        Ok(Shape::Circle(centre(high, low), distance(centre(high, low), high)).datum())
    }),
    ("poly_overlap", |cx, args| {
        Ok(Datum::Bool(polygons_overlap(&polygon_of(cx, args, 0)?, &polygon_of(cx, args, 1)?)))
    }),
];
