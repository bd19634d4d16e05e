//! How far a point is from lines and from what is made of segments.
//!
//! The nearest point is where a perpendicular through the point crosses the line. The steps, and the tolerance at each
//! of them, are PostgreSQL's: so the last digits are the same.

use super::{distance, same};
use sql_types::types::geometric::Point;

/// `a·x + b·y + c = 0`.
#[derive(Clone, Copy)]
struct Line {
    a: f64,
    b: f64,
    c: f64,
}

impl Line {
    /// Through a point, with a slope that may be infinite.
    fn through(point: Point, slope: f64) -> Line {
        if slope.is_infinite() {
            return Line { a: -1.0, b: 0.0, c: point.x };
        }
        if slope == 0.0 {
            return Line { a: 0.0, b: -1.0, c: point.y };
        }
        Line { a: slope, b: -1.0, c: point.y - slope * point.x }
    }

    /// The slope of its perpendiculars.
    fn across(self) -> f64 {
        match (same(self.a, 0.0), same(self.b, 0.0)) {
            (true, _) => f64::INFINITY,
            (_, true) => 0.0,
            _ => self.b / self.a,
        }
    }

    /// Where two lines meet; `None`: they are parallel.
    fn crossing(self, other: Line) -> Option<Point> {
        let (first, second) = if same(self.b, 0.0) { (other, self) } else { (self, other) };
        if same(first.b, 0.0) || same(second.a, first.a * (second.b / first.b)) {
            return None;
        }
        let x = (first.b * second.c - second.b * first.c) / (first.a * second.b - second.a * first.b);
        Some(Point { x, y: -(first.a * x + first.c) / first.b })
    }
}

/// From a point to `a·x + b·y + c = 0`.
pub(super) fn to_line(p: Point, [a, b, c]: [f64; 3]) -> f64 {
    let line = Line { a, b, c };
    Line::through(p, line.across()).crossing(line).map_or(f64::NAN, |nearest| distance(nearest, p))
}

/// From a point to the segment between two others.
pub(super) fn to_segment(p: Point, (a, b): (Point, Point)) -> f64 {
    let (along, across) = match (same(a.x, b.x), same(a.y, b.y)) {
        (true, _) => (f64::INFINITY, 0.0),
        (_, true) => (0.0, f64::INFINITY),
        _ => ((a.y - b.y) / (a.x - b.x), (a.x - b.x) / (b.y - a.y)),
    };
    let perpendicular = Line::through(p, across);
    let foot = Line::through(a, along).crossing(perpendicular);
    let nearest = match foot.filter(|foot| super::on_segment(*foot, a, b)) {
        Some(foot) if equal(foot, a) => a,
        Some(foot) if equal(foot, b) => b,
        Some(foot) => foot,
        None => {
            let off = |end: Point| to_line(end, [perpendicular.a, perpendicular.b, perpendicular.c]);
            if off(a) < off(b) { a } else { b }
        }
    };
    distance(nearest, p)
}

fn equal(a: Point, b: Point) -> bool {
    same(a.x, b.x) && same(a.y, b.y)
}

/// From a point to the nearest side of a path; 0 where there is none.
pub(super) fn to_path(p: Point, points: &[Point], closed: bool) -> f64 {
    let closing = points.last().zip(points.first()).filter(|_| closed).map(|(last, first)| (*last, *first));
    nearest(p, closing.into_iter().chain(points.windows(2).map(|side| (side[0], side[1]))))
}

/// From a point to the nearest side of a polygon.
pub(super) fn to_polygon(p: Point, points: &[Point]) -> f64 {
    let closing = points.first().zip(points.last()).map(|(first, last)| (*first, *last));
    nearest(p, closing.into_iter().chain(points.windows(2).map(|side| (side[0], side[1]))))
}

fn nearest(p: Point, sides: impl Iterator<Item = (Point, Point)>) -> f64 {
    sides.map(|side| to_segment(p, side)).reduce(f64::min).unwrap_or(0.0)
}
