//! point, lseg, line, box, path, polygon, circle. A value is its binary format: big-endian doubles.
//!
//! | type | bytes |
//! |---|---|
//! | point | x, y |
//! | lseg | both ends |
//! | line | A, B, C of Ax + By + C = 0 |
//! | box | upper right corner, lower left corner |
//! | path | 1 when closed (u8), number of points (i32), points |
//! | polygon | number of points (i32), points |
//! | circle | centre, radius |

use super::family::TypeFamily;
use super::io::{Io, invalid_syntax, is_space};
use super::{Datum, float};
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::POINT, Oid::LSEG, Oid::PATH, Oid::BOX, Oid::POLYGON, Oid::LINE, Oid::CIRCLE],
    input: |_, ty, text| Shape::parse(ty, text).map(|shape| shape.datum()),
    output: |io, ty, value, out| {
        if let Some(shape) = Shape::of(ty, value) {
            shape.write(io, out);
        }
    },
    recv: |_, ty, bytes| {
        let value = Datum::Bytes(Bytes::copy_from_slice(bytes));
        let short = || SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message");
        Ok(Shape::of(ty, &value).ok_or_else(short)?.datum())
    },
    send: |_, _, value, out| {
        if let Datum::Bytes(bytes) = value {
            out.extend_from_slice(bytes);
        }
    },
};

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    pub x: f64,
    pub y: f64,
}

/// A value taken apart.
#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    Point(Point),
    Segment(Point, Point),
    Line([f64; 3]),
    /// Upper right, lower left.
    Box(Point, Point),
    Path {
        closed: bool,
        points: Vec<Point>,
    },
    Polygon(Vec<Point>),
    Circle(Point, f64),
}

/// The type's name in messages.
fn name(ty: Oid) -> &'static str {
    match ty {
        Oid::POINT => "point",
        Oid::LSEG => "lseg",
        Oid::PATH => "path",
        Oid::BOX => "box",
        Oid::POLYGON => "polygon",
        Oid::LINE => "line",
        _ => "circle",
    }
}

impl Shape {
    /// A box from any two opposite corners. Of equal places the second corner's is the upper one: 0 and -0 differ.
    pub fn box_of(a: Point, b: Point) -> Shape {
        let (right, left) = if greater(a.x, b.x) { (a.x, b.x) } else { (b.x, a.x) };
        let (upper, lower) = if greater(a.y, b.y) { (a.y, b.y) } else { (b.y, a.y) };
        Shape::Box(Point { x: right, y: upper }, Point { x: left, y: lower })
    }

    /// As `box_of` for corners as they are written, the upper right one first.
    fn box_read(a: Point, b: Point) -> Shape {
        let (right, left) = if greater(b.x, a.x) { (b.x, a.x) } else { (a.x, b.x) };
        let (upper, lower) = if greater(b.y, a.y) { (b.y, a.y) } else { (a.y, b.y) };
        Shape::Box(Point { x: right, y: upper }, Point { x: left, y: lower })
    }

    /// Takes a datum apart; `None` when its bytes are not of the type.
    pub fn of(ty: Oid, value: &Datum) -> Option<Shape> {
        let Datum::Bytes(bytes) = value else { return None };
        let doubles = |bytes: &[u8]| -> Vec<f64> {
            bytes.as_chunks::<8>().0.iter().copied().map(f64::from_be_bytes).collect()
        };
        let points = |bytes: &[u8]| -> Option<Vec<Point>> {
            let (count, rest) = bytes.split_first_chunk::<4>()?;
            let count = usize::try_from(i32::from_be_bytes(*count)).ok()?;
            (count > 0 && rest.len() == count * 16).then(|| pairs(&doubles(rest)))
        };
        let fixed = |count: usize| (bytes.len() == count * 8).then(|| doubles(bytes));
        Some(match ty {
            Oid::POINT => Shape::Point(pairs(&fixed(2)?)[0]),
            Oid::LSEG => {
                let ends = pairs(&fixed(4)?);
                Shape::Segment(ends[0], ends[1])
            }
            Oid::BOX => {
                let corners = pairs(&fixed(4)?);
                Shape::box_read(corners[0], corners[1])
            }
            Oid::LINE => Shape::Line(fixed(3)?.try_into().ok()?),
            Oid::CIRCLE => {
                let numbers = fixed(3)?;
                Shape::Circle(Point { x: numbers[0], y: numbers[1] }, numbers[2])
            }
            Oid::PATH => Shape::Path { closed: *bytes.first()? != 0, points: points(&bytes[1..])? },
            _ => Shape::Polygon(points(bytes)?),
        })
    }

    pub fn datum(&self) -> Datum {
        let mut out = Vec::new();
        let numbers = |out: &mut Vec<u8>, numbers: &[f64]| {
            numbers.iter().for_each(|number| out.extend_from_slice(&number.to_be_bytes()));
        };
        match self {
            Shape::Point(p) => numbers(&mut out, &[p.x, p.y]),
            Shape::Segment(a, b) | Shape::Box(a, b) => numbers(&mut out, &[a.x, a.y, b.x, b.y]),
            Shape::Line(line) => numbers(&mut out, line),
            Shape::Circle(centre, radius) => numbers(&mut out, &[centre.x, centre.y, *radius]),
            Shape::Path { points, .. } | Shape::Polygon(points) => {
                if let Shape::Path { closed, .. } = self {
                    out.push(u8::from(*closed));
                }
                out.extend_from_slice(&(points.len() as i32).to_be_bytes());
                points.iter().for_each(|p| numbers(&mut out, &[p.x, p.y]));
            }
        }
        Datum::Bytes(out.into())
    }

    fn write(&self, io: &Io<'_>, out: &mut Vec<u8>) {
        let number = |value: f64, out: &mut Vec<u8>| float::float8_out(value, io.fmt.extra_float_digits, out);
        let point = |p: &Point, out: &mut Vec<u8>| {
            out.push(b'(');
            number(p.x, out);
            out.push(b',');
            number(p.y, out);
            out.push(b')');
        };
        let list = |points: &[Point], out: &mut Vec<u8>| {
            for (at, p) in points.iter().enumerate() {
                if at > 0 {
                    out.push(b',');
                }
                point(p, out);
            }
        };
        let around = |open: u8, points: &[Point], close: u8, out: &mut Vec<u8>| {
            out.push(open);
            list(points, out);
            out.push(close);
        };
        match self {
            Shape::Point(p) => point(p, out),
            Shape::Segment(a, b) => around(b'[', &[*a, *b], b']', out),
            Shape::Box(a, b) => list(&[*a, *b], out),
            Shape::Path { closed: false, points } => around(b'[', points, b']', out),
            Shape::Path { points, .. } | Shape::Polygon(points) => around(b'(', points, b')', out),
            Shape::Line(line) => {
                out.push(b'{');
                for (at, value) in line.iter().enumerate() {
                    if at > 0 {
                        out.push(b',');
                    }
                    number(*value, out);
                }
                out.push(b'}');
            }
            Shape::Circle(centre, radius) => {
                out.push(b'<');
                point(centre, out);
                out.push(b',');
                number(*radius, out);
                out.push(b'>');
            }
        }
    }

    /// Reads a type's text format, in any of its notations.
    fn parse(ty: Oid, text: &str) -> Result<Shape> {
        let invalid = || invalid_syntax(name(ty), text);
        let reader = ShapeParser { rest: text.trim_matches(is_space) };
        let found = match ty {
            Oid::LINE => reader.line(),
            Oid::CIRCLE => reader.circle(),
            Oid::POINT => reader.point(),
            _ => reader.points().and_then(|(points, open)| match (ty, &points[..]) {
                (Oid::LSEG, [a, b]) => Some(Shape::Segment(*a, *b)),
                (Oid::BOX, [a, b]) if !open => Some(Shape::box_read(*a, *b)),
                (Oid::PATH, [_, ..]) => Some(Shape::Path { closed: !open, points }),
                (Oid::POLYGON, [_, ..]) if !open => Some(Shape::Polygon(points)),
                _ => None,
            }),
        };
        let wrong = |message: &str| Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message));
        let shape = match found {
            Some(shape) => shape,
            None if ty == Oid::LINE && reader.points().is_some_and(|(points, _)| points.len() == 2) => {
                return wrong("invalid line specification: must be two distinct points");
            }
            None => return Err(beyond_range(text).unwrap_or_else(invalid)),
        };
        match shape {
            Shape::Line([a, b, _]) if a == 0.0 && b == 0.0 => {
                wrong("invalid line specification: A and B cannot both be zero")
            }
            Shape::Circle(_, radius) if radius < 0.0 => Err(invalid()),
            shape => Ok(shape),
        }
    }
}

/// NaN is greater than any number.
fn greater(a: f64, b: f64) -> bool {
    a > b || a.is_nan() && !b.is_nan()
}

/// The error of a number that no double holds, in a text that could not be read.
fn beyond_range(text: &str) -> Option<SqlError> {
    let numbers = text.split(|c: char| is_space(c) || ",()[]{}<>".contains(c));
    let errors = numbers.filter_map(|number| float::float8_in(number).err());
    errors.into_iter().find(|error| error.code() == SqlState::NUMERIC_VALUE_OUT_OF_RANGE)
}

fn pairs(numbers: &[f64]) -> Vec<Point> {
    numbers.as_chunks::<2>().0.iter().map(|&[x, y]| Point { x, y }).collect()
}

#[derive(Clone, Copy)]
struct ShapeParser<'t> {
    rest: &'t str,
}

impl ShapeParser<'_> {
    fn eat(&mut self, c: char) -> bool {
        self.rest = self.rest.trim_start_matches(is_space);
        match self.rest.strip_prefix(c) {
            Some(rest) => {
                self.rest = rest;
                true
            }
            None => false,
        }
    }

    fn number(&mut self) -> Option<f64> {
        self.rest = self.rest.trim_start_matches(is_space);
        let end = self.rest.find(|c: char| is_space(c) || ",()[]{}<>".contains(c)).unwrap_or(self.rest.len());
        let value = float::float8_in(&self.rest[..end]).ok()?;
        self.rest = &self.rest[end..];
        Some(value)
    }

    /// `(x,y)` or `x,y`.
    fn pair(&mut self) -> Option<Point> {
        let closed = self.eat('(');
        let x = self.number()?;
        let y = if self.eat(',') { self.number()? } else { return None };
        (!closed || self.eat(')')).then_some(Point { x, y })
    }

    fn point(mut self) -> Option<Shape> {
        let point = self.pair()?;
        self.at_end().then_some(Shape::Point(point))
    }

    fn at_end(&mut self) -> bool {
        self.rest = self.rest.trim_start_matches(is_space);
        self.rest.is_empty()
    }

    /// Points with or without brackets around all of them; square ones mean an open path.
    fn points(mut self) -> Option<(Vec<Point>, bool)> {
        let open = self.eat('[');
        // A parenthesis is around everything when another one follows, or when more than a pair is inside.
        let inner = self.rest.trim_start_matches(is_space);
        let nested = inner.strip_prefix('(').is_some_and(|rest| {
            rest.trim_start_matches(is_space).starts_with('(')
                || rest.split(')').next().is_some_and(|first| first.matches(',').count() > 1)
        });
        let around = !open && nested && self.eat('(');
        let mut points = vec![self.pair()?];
        while self.eat(',') {
            points.push(self.pair()?);
        }
        let closed = (!open || self.eat(']')) && (!around || self.eat(')'));
        (closed && self.at_end()).then_some((points, open))
    }

    fn circle(mut self) -> Option<Shape> {
        let angled = self.eat('<');
        let inner = self.rest.trim_start_matches(is_space);
        let nested =
            inner.strip_prefix('(').is_some_and(|rest| rest.trim_start_matches(is_space).starts_with('('));
        let around = !angled && nested && self.eat('(');
        let centre = self.pair()?;
        let radius = if self.eat(',') { self.number()? } else { return None };
        let closed = (!angled || self.eat('>')) && (!around || self.eat(')'));
        (closed && self.at_end()).then_some(Shape::Circle(centre, radius))
    }

    /// `{A,B,C}`, or two points.
    fn line(mut self) -> Option<Shape> {
        if self.eat('{') {
            let mut numbers = [0.0; 3];
            for (at, slot) in numbers.iter_mut().enumerate() {
                if at > 0 && !self.eat(',') {
                    return None;
                }
                *slot = self.number()?;
            }
            return (self.eat('}') && self.at_end()).then_some(Shape::Line(numbers));
        }
        match &self.points()?.0[..] {
            [a, b] if a != b => Some(line_through(*a, *b)),
            _ => None,
        }
    }
}

/// The line through two points, with B = -1 unless it is vertical.
pub fn line_through(a: Point, b: Point) -> Shape {
    if a.x == b.x {
        return Shape::Line([-1.0, 0.0, a.x]);
    }
    if a.y == b.y {
        return Shape::Line([0.0, -1.0, a.y]);
    }
    let slope = (a.y - b.y) / (a.x - b.x);
    Shape::Line([slope, -1.0, a.y - slope * a.x])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_prints_as_postgres() {
        let fmt = Default::default();
        let io = Io::new(&fmt);
        for (ty, text, shown) in [
            (Oid::POINT, " ( 1 , 2.5 ) ", "(1,2.5)"),
            (Oid::POINT, "1,2", "(1,2)"),
            (Oid::LSEG, "[(1,2),(3,4)]", "[(1,2),(3,4)]"),
            (Oid::BOX, "(1,2),(3,0)", "(3,2),(1,0)"),
            (Oid::PATH, "((0,0),(1,1))", "((0,0),(1,1))"),
            (Oid::PATH, "[(0,0),(1,1)]", "[(0,0),(1,1)]"),
            (Oid::POLYGON, "(0,0),(1,1),(2,0)", "((0,0),(1,1),(2,0))"),
            (Oid::LINE, "{1,-1,0}", "{1,-1,0}"),
            (Oid::CIRCLE, "<(1,2),3>", "<(1,2),3>"),
            (Oid::CIRCLE, "((1,2),3)", "<(1,2),3>"),
            (Oid::POINT, "(1,2", "invalid input syntax for type point: \"(1,2\""),
        ] {
            let found = io.input(super::super::TypeRef::of(ty), text);
            let found = found.map_or_else(|e| e.message().to_owned(), |v| io.to_text(ty, &v).unwrap());
            assert_eq!(found, shown, "{text}");
        }
    }
}
