//! Geometric types: the common operations on points, boxes, circles, segments and polygons.
//!
//! Comparisons of coordinates allow PostgreSQL's tolerance of 1e-6. `perpendicular`: from a point to lines and segments.
//! `relations`: of circles, and of polygons.

mod perpendicular;
pub(crate) mod relations;

use super::args::{division_by_zero, float8, integer_range};
use super::{KernelContext, Table};
use sql_types::types::Datum;
use sql_types::types::geometric::{Point, Shape, line_through};
use sql_types::{Oid, Result, SqlError};

const TOLERANCE: f64 = 1e-6;

fn same(a: f64, b: f64) -> bool {
    a == b || (a - b).abs() <= TOLERANCE
}

fn less(a: f64, b: f64) -> bool {
    b - a > TOLERANCE
}

fn shape(cx: &KernelContext<'_>, args: &[Datum], at: usize) -> Result<Shape> {
    let wrong = || SqlError::internal("an argument is no geometric value");
    Shape::of(cx.arg_type(at), &args[at]).ok_or_else(wrong)
}

fn point(value: &Datum) -> Result<Point> {
    match Shape::of(Oid::POINT, value) {
        Some(Shape::Point(point)) => Ok(point),
        _ => Err(SqlError::internal("an argument is no point")),
    }
}

fn corners(value: &Datum) -> Result<(Point, Point)> {
    match Shape::of(Oid::BOX, value) {
        Some(Shape::Box(high, low)) => Ok((high, low)),
        _ => Err(SqlError::internal("an argument is no box")),
    }
}

fn circle(value: &Datum) -> Result<(Point, f64)> {
    match Shape::of(Oid::CIRCLE, value) {
        Some(Shape::Circle(centre, radius)) => Ok((centre, radius)),
        _ => Err(SqlError::internal("an argument is no circle")),
    }
}

/// The length of (x, y), rounded as PostgreSQL's formula rounds it.
fn hypot(x: f64, y: f64) -> f64 {
    let (x, y) = (x.abs(), y.abs());
    if x.is_infinite() || y.is_infinite() {
        return f64::INFINITY;
    }
    let (long, short) = if x < y { (y, x) } else { (x, y) };
    if short == 0.0 { long } else { long * (1.0 + (short / long) * (short / long)).sqrt() }
}

fn distance(a: Point, b: Point) -> f64 {
    hypot(a.x - b.x, a.y - b.y)
}

fn centre(high: Point, low: Point) -> Point {
    Point { x: (high.x + low.x) / 2.0, y: (high.y + low.y) / 2.0 }
}

/// Points as complex numbers: their product rotates and scales.
fn times(a: Point, b: Point) -> Point {
    Point { x: a.x * b.x - a.y * b.y, y: a.x * b.y + a.y * b.x }
}

fn over(a: Point, b: Point) -> Result<Point> {
    let by = b.x * b.x + b.y * b.y;
    if by == 0.0 {
        return Err(division_by_zero());
    }
    Ok(Point { x: (a.x * b.x + a.y * b.y) / by, y: (a.y * b.x - a.x * b.y) / by })
}

fn plus(a: Point, b: Point) -> Point {
    Point { x: a.x + b.x, y: a.y + b.y }
}

fn minus(a: Point, b: Point) -> Point {
    Point { x: a.x - b.x, y: a.y - b.y }
}

/// A shape translated, rotated or scaled by a point.
fn moved(
    cx: &KernelContext<'_>,
    args: &[Datum],
    by: impl Fn(Point, Point) -> Result<Point>,
) -> Result<Datum> {
    let other = point(&args[1])?;
    let each = |points: Vec<Point>| points.into_iter().map(|p| by(p, other)).collect::<Result<Vec<_>>>();
    Ok(match shape(cx, args, 0)? {
        Shape::Point(p) => Shape::Point(by(p, other)?),
        Shape::Box(high, low) => Shape::box_of(by(high, other)?, by(low, other)?),
        Shape::Path { closed, points } => Shape::Path { closed, points: each(points)? },
        Shape::Circle(c, radius) => Shape::Circle(by(c, other)?, radius),
        _ => return Err(SqlError::internal("a shape that does not move")),
    }
    .datum())
}

/// As `moved`, where a circle's radius grows with the point's distance from zero.
fn scaled(cx: &KernelContext<'_>, args: &[Datum], divide: bool) -> Result<Datum> {
    if cx.arg_type(0) == Oid::CIRCLE {
        let ((c, radius), by) = (circle(&args[0])?, point(&args[1])?);
        let length = hypot(by.x, by.y);
        let (c, radius) =
            if divide { (over(c, by)?, radius / length) } else { (times(c, by), radius * length) };
        return Ok(Shape::Circle(c, radius).datum());
    }
    moved(cx, args, |a, b| if divide { over(a, b) } else { Ok(times(a, b)) })
}

/// Whether a point lies inside a polygon or on its border.
fn inside(p: Point, points: &[Point]) -> bool {
    let mut within = false;
    for (at, a) in points.iter().enumerate() {
        let b = &points[(at + 1) % points.len()];
        if on_side(p, *a, *b) {
            return true;
        }
        if (a.y > p.y) != (b.y > p.y) && p.x < (b.x - a.x) * (p.y - a.y) / (b.y - a.y) + a.x {
            within = !within;
        }
    }
    within
}

/// Much stricter than `on_segment`, which accepts a point at a distance of about the root of the tolerance.
fn on_side(p: Point, a: Point, b: Point) -> bool {
    let between = |own: f64, a: f64, b: f64| (a.min(b) - TOLERANCE..=a.max(b) + TOLERANCE).contains(&own);
    between(p.x, a.x, b.x) && between(p.y, a.y, b.y) && (same(a.y, b.y) || same(orientation(p, a, b), 0.0))
}

/// Positive if the way from `a` through `b` to `c` turns left.
fn orientation(a: Point, b: Point, c: Point) -> f64 {
    (b.x - a.x) * (c.y - a.y) - (b.y - a.y) * (c.x - a.x)
}

fn on_segment(p: Point, a: Point, b: Point) -> bool {
    same(distance(a, p) + distance(p, b), distance(a, b))
}

fn path_length(points: &[Point], closed: bool) -> f64 {
    let sides = points.windows(2).map(|pair| distance(pair[0], pair[1])).sum::<f64>();
    match (points.first(), points.last()) {
        (Some(first), Some(last)) if closed => sides + distance(*last, *first),
        _ => sides,
    }
}

fn polygon_area(points: &[Point]) -> f64 {
    let cross = |(at, a): (usize, &Point)| {
        let b = &points[(at + 1) % points.len()];
        a.x * b.y - a.y * b.x
    };
    (points.iter().enumerate().map(cross).sum::<f64>() / 2.0).abs()
}

fn bounds(points: &[Point]) -> Shape {
    let (high, low) = bounding_corners(points);
    Shape::Box(high, low)
}

fn bounding_corners(points: &[Point]) -> (Point, Point) {
    let fold =
        |pick: fn(f64, f64) -> f64, of: fn(&Point) -> f64| points.iter().map(of).reduce(pick).unwrap_or(0.0);
    (
        Point { x: fold(f64::max, |p| p.x), y: fold(f64::max, |p| p.y) },
        Point { x: fold(f64::min, |p| p.x), y: fold(f64::min, |p| p.y) },
    )
}

fn area(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(match shape(cx, args, 0)? {
        Shape::Box(high, low) => Datum::Float8((high.x - low.x) * (high.y - low.y)),
        Shape::Circle(_, radius) => Datum::Float8(radius * radius * std::f64::consts::PI),
        Shape::Path { closed: true, points } => Datum::Float8(polygon_area(&points)),
        _ => Datum::Null,
    })
}

/// The distance of two shapes where one is a point, or both are of a kind with a centre.
fn apart(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = (shape(cx, args, 0)?, shape(cx, args, 1)?);
    let (p, other) = match (a, b) {
        (Shape::Circle(a, r), Shape::Circle(b, s)) => {
            return Ok(Datum::Float8((distance(a, b) - r - s).clamp(0.0, f64::INFINITY)));
        }
        (Shape::Box(a, b), Shape::Box(c, d)) => {
            return Ok(Datum::Float8(distance(centre(a, b), centre(c, d))));
        }
        (Shape::Point(p), other) | (other, Shape::Point(p)) => (p, other),
        _ => return Err(SqlError::not_built("the distance of these geometric types")),
    };
    Ok(Datum::Float8(match other {
        Shape::Point(q) => distance(p, q),
        Shape::Segment(a, b) => perpendicular::to_segment(p, (a, b)),
        Shape::Line(line) => perpendicular::to_line(p, line),
        Shape::Box(high, low) => {
            // `clamp` panics if a bound is NaN.
            let nearest = |own: f64, low: f64, high: f64| {
                if low <= high { own.clamp(low, high) } else { low.midpoint(high) }
            };
            distance(p, Point { x: nearest(p.x, low.x, high.x), y: nearest(p.y, low.y, high.y) })
        }
        Shape::Circle(c, radius) => (distance(p, c) - radius).clamp(0.0, f64::INFINITY),
        Shape::Polygon(points) if inside(p, &points) => 0.0,
        Shape::Polygon(points) => perpendicular::to_polygon(p, &points),
        Shape::Path { points, closed } => perpendicular::to_path(p, &points, closed),
    }))
}

/// Relations of two boxes, from their corners.
type BoxTest = fn((Point, Point), (Point, Point)) -> bool;

macro_rules! boxes {
    ($name:literal, $test:expr) => {
        ($name, |_, args| {
            let test: BoxTest = $test;
            Ok(Datum::Bool(test(corners(&args[0])?, corners(&args[1])?)))
        })
    };
}

fn box_contains((high, low): (Point, Point), (inner_high, inner_low): (Point, Point)) -> bool {
    !less(high.x, inner_high.x)
        && !less(high.y, inner_high.y)
        && !less(inner_low.x, low.x)
        && !less(inner_low.y, low.y)
}

fn boxes_overlap((a, b): (Point, Point), (c, d): (Point, Point)) -> bool {
    !less(a.x, d.x) && !less(c.x, b.x) && !less(a.y, d.y) && !less(c.y, b.y)
}

fn box_area((high, low): (Point, Point)) -> f64 {
    (high.x - low.x) * (high.y - low.y)
}

macro_rules! points {
    ($name:literal, $test:expr) => {
        ($name, |_, args| {
            let test: fn(Point, Point) -> bool = $test;
            Ok(Datum::Bool(test(point(&args[0])?, point(&args[1])?)))
        })
    };
}

fn polygon_of(cx: &KernelContext<'_>, args: &[Datum], at: usize) -> Result<Vec<Point>> {
    match shape(cx, args, at)? {
        Shape::Polygon(points) | Shape::Path { points, .. } => Ok(points),
        _ => Err(SqlError::internal("an argument is no polygon")),
    }
}

fn count(points: usize) -> Result<Datum> {
    i32::try_from(points).map(Datum::Int4).map_err(|_| integer_range("integer"))
}

pub(crate) const TABLE: Table = &[
    ("construct_point", |_, args| {
        Ok(Shape::Point(Point { x: float8(&args[0])?, y: float8(&args[1])? }).datum())
    }),
    ("point_distance", apart),
    ("dist_ps", apart),
    ("dist_sp", apart),
    ("dist_pl", apart),
    ("dist_lp", apart),
    ("dist_pb", apart),
    ("dist_bp", apart),
    ("dist_pc", apart),
    ("dist_cpoint", apart),
    ("dist_ppoly", apart),
    ("dist_polyp", apart),
    ("dist_ppath", apart),
    ("dist_pathp", apart),
    ("circle_distance", apart),
    ("box_distance", apart),
    points!("point_eq", |a, b| same(a.x, b.x) && same(a.y, b.y)),
    points!("point_ne", |a, b| !(same(a.x, b.x) && same(a.y, b.y))),
    points!("point_left", |a, b| less(a.x, b.x)),
    points!("point_right", |a, b| less(b.x, a.x)),
    points!("point_above", |a, b| less(b.y, a.y)),
    points!("point_below", |a, b| less(a.y, b.y)),
    points!("point_vert", |a, b| same(a.x, b.x)),
    points!("point_horiz", |a, b| same(a.y, b.y)),
    ("point_slope", |_, args| {
        let (a, b) = (point(&args[0])?, point(&args[1])?);
        Ok(Datum::Float8(match (same(a.x, b.x), same(a.y, b.y)) {
            (true, _) => f64::INFINITY,
            (_, true) => 0.0,
            _ => (a.y - b.y) / (a.x - b.x),
        }))
    }),
    ("point_add", |cx, args| moved(cx, args, |a, b| Ok(plus(a, b)))),
    ("point_sub", |cx, args| moved(cx, args, |a, b| Ok(minus(a, b)))),
    ("point_mul", |cx, args| scaled(cx, args, false)),
    ("point_div", |cx, args| scaled(cx, args, true)),
    ("box_add", |cx, args| moved(cx, args, |a, b| Ok(plus(a, b)))),
    ("box_sub", |cx, args| moved(cx, args, |a, b| Ok(minus(a, b)))),
    ("box_mul", |cx, args| scaled(cx, args, false)),
    ("box_div", |cx, args| scaled(cx, args, true)),
    ("path_add_pt", |cx, args| moved(cx, args, |a, b| Ok(plus(a, b)))),
    ("path_sub_pt", |cx, args| moved(cx, args, |a, b| Ok(minus(a, b)))),
    ("path_mul_pt", |cx, args| scaled(cx, args, false)),
    ("path_div_pt", |cx, args| scaled(cx, args, true)),
    ("circle_add_pt", |cx, args| moved(cx, args, |a, b| Ok(plus(a, b)))),
    ("circle_sub_pt", |cx, args| moved(cx, args, |a, b| Ok(minus(a, b)))),
    ("circle_mul_pt", |cx, args| scaled(cx, args, false)),
    ("circle_div_pt", |cx, args| scaled(cx, args, true)),
    ("points_box", |_, args| Ok(Shape::box_of(point(&args[0])?, point(&args[1])?).datum())),
    ("point_box", |_, args| Ok(Shape::box_of(point(&args[0])?, point(&args[0])?).datum())),
    ("lseg_construct", |_, args| Ok(Shape::Segment(point(&args[0])?, point(&args[1])?).datum())),
    ("line_construct_pp", |_, args| {
        let (a, b) = (point(&args[0])?, point(&args[1])?);
        if same(a.x, b.x) && same(a.y, b.y) {
            return Err(super::args::invalid("invalid line specification: must be two distinct points"));
        }
        Ok(line_through(a, b).datum())
    }),
    ("cr_circle", |_, args| Ok(Shape::Circle(point(&args[0])?, float8(&args[1])?).datum())),
    ("box_area", area),
    ("circle_area", area),
    ("path_area", area),
    ("box_width", |_, args| corners(&args[0]).map(|(high, low)| Datum::Float8(high.x - low.x))),
    ("box_height", |_, args| corners(&args[0]).map(|(high, low)| Datum::Float8(high.y - low.y))),
    ("box_center", |_, args| corners(&args[0]).map(|(high, low)| Shape::Point(centre(high, low)).datum())),
    ("box_diagonal", |_, args| corners(&args[0]).map(|(high, low)| Shape::Segment(high, low).datum())),
    ("circle_center", |_, args| circle(&args[0]).map(|(c, _)| Shape::Point(c).datum())),
    ("circle_radius", |_, args| circle(&args[0]).map(|(_, radius)| Datum::Float8(radius))),
    ("circle_diameter", |_, args| circle(&args[0]).map(|(_, radius)| Datum::Float8(radius * 2.0))),
    ("lseg_length", |cx, args| match shape(cx, args, 0)? {
        Shape::Segment(a, b) => Ok(Datum::Float8(distance(a, b))),
        _ => Ok(Datum::Null),
    }),
    ("lseg_center", |cx, args| match shape(cx, args, 0)? {
        Shape::Segment(a, b) => Ok(Shape::Point(centre(a, b)).datum()),
        _ => Ok(Datum::Null),
    }),
    ("path_length", |cx, args| match shape(cx, args, 0)? {
        Shape::Path { closed, points } => Ok(Datum::Float8(path_length(&points, closed))),
        _ => Ok(Datum::Null),
    }),
    ("path_npoints", |cx, args| count(polygon_of(cx, args, 0)?.len())),
    ("poly_npoints", |cx, args| count(polygon_of(cx, args, 0)?.len())),
    ("path_isclosed", |cx, args| {
        Ok(Datum::Bool(matches!(shape(cx, args, 0)?, Shape::Path { closed: true, .. })))
    }),
    ("path_isopen", |cx, args| {
        Ok(Datum::Bool(matches!(shape(cx, args, 0)?, Shape::Path { closed: false, .. })))
    }),
    ("path_close", |cx, args| Ok(Shape::Path { closed: true, points: polygon_of(cx, args, 0)? }.datum())),
    ("path_open", |cx, args| Ok(Shape::Path { closed: false, points: polygon_of(cx, args, 0)? }.datum())),
    ("poly_path", |cx, args| Ok(Shape::Path { closed: true, points: polygon_of(cx, args, 0)? }.datum())),
    ("path_poly", |cx, args| match shape(cx, args, 0)? {
        Shape::Path { closed: true, points } => Ok(Shape::Polygon(points).datum()),
        _ => Err(super::args::invalid("open path cannot be converted to polygon")),
    }),
    ("poly_box", |cx, args| Ok(bounds(&polygon_of(cx, args, 0)?).datum())),
    ("box_poly", |_, args| {
        let (high, low) = corners(&args[0])?;
        let points = vec![low, Point { x: low.x, y: high.y }, high, Point { x: high.x, y: low.y }];
        Ok(Shape::Polygon(points).datum())
    }),
    ("box_contain_pt", |_, args| {
        let p = point(&args[1])?;
        corners(&args[0])
            .map(|(high, low)| Datum::Bool(p.x <= high.x && p.x >= low.x && p.y <= high.y && p.y >= low.y))
    }),
    ("on_pb", |_, args| {
        let p = point(&args[0])?;
        corners(&args[1])
            .map(|(high, low)| Datum::Bool(p.x <= high.x && p.x >= low.x && p.y <= high.y && p.y >= low.y))
    }),
    ("circle_contain_pt", |_, args| {
        circle(&args[0]).and_then(|(c, radius)| Ok(Datum::Bool(distance(c, point(&args[1])?) <= radius)))
    }),
    ("pt_contained_circle", |_, args| {
        circle(&args[1]).and_then(|(c, radius)| Ok(Datum::Bool(distance(c, point(&args[0])?) <= radius)))
    }),
    ("poly_contain_pt", |cx, args| Ok(Datum::Bool(inside(point(&args[1])?, &polygon_of(cx, args, 0)?)))),
    ("pt_contained_poly", |cx, args| Ok(Datum::Bool(inside(point(&args[0])?, &polygon_of(cx, args, 1)?)))),
    boxes!("box_same", |a, b| {
        same(a.0.x, b.0.x) && same(a.0.y, b.0.y) && same(a.1.x, b.1.x) && same(a.1.y, b.1.y)
    }),
    boxes!("box_overlap", boxes_overlap),
    boxes!("box_contain", box_contains),
    boxes!("box_contained", |a, b| box_contains(b, a)),
    boxes!("box_left", |a, b| less(a.0.x, b.1.x)),
    boxes!("box_right", |a, b| less(b.0.x, a.1.x)),
    boxes!("box_overleft", |a, b| !less(b.0.x, a.0.x)),
    boxes!("box_overright", |a, b| !less(a.1.x, b.1.x)),
    boxes!("box_below", |a, b| less(a.0.y, b.1.y)),
    boxes!("box_above", |a, b| less(b.0.y, a.1.y)),
    boxes!("box_overbelow", |a, b| !less(b.0.y, a.0.y)),
    boxes!("box_overabove", |a, b| !less(a.1.y, b.1.y)),
    boxes!("box_eq", |a, b| same(box_area(a), box_area(b))),
    boxes!("box_lt", |a, b| less(box_area(a), box_area(b))),
    boxes!("box_gt", |a, b| less(box_area(b), box_area(a))),
    boxes!("box_le", |a, b| !less(box_area(b), box_area(a))),
    boxes!("box_ge", |a, b| !less(box_area(a), box_area(b))),
    ("box_intersect", |_, args| {
        let (a, b) = (corners(&args[0])?, corners(&args[1])?);
        if !boxes_overlap(a, b) {
            return Ok(Datum::Null);
        }
        let high = Point { x: a.0.x.min(b.0.x), y: a.0.y.min(b.0.y) };
        let low = Point { x: a.1.x.max(b.1.x), y: a.1.y.max(b.1.y) };
        Ok(Shape::Box(high, low).datum())
    }),
    ("boxes_bound_box", |_, args| {
        let (a, b) = (corners(&args[0])?, corners(&args[1])?);
        Ok(bounds(&[a.0, a.1, b.0, b.1]).datum())
    }),
];
