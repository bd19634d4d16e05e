//! The extensions `cube` and `earthdistance`. Where two cubes differ in their dimensions, the smaller one is 0 in the others.

use super::args::{array, float8, int4};
use super::{KernelContext, Table};
use sql_types::types::Datum;
use sql_types::types::cube::{Cube, EARTH_RADIUS, MAX_DIMENSIONS};
use sql_types::types::geometric::Shape;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::cmp::Ordering;
use std::f64::consts::{PI, TAU};

/// `point <@> point` is in statute miles, and has a radius of its own.
const EARTH_RADIUS_IN_MILES: f64 = 3958.747716;
const RADIANS_PER_DEGREE: f64 = PI / 180.0;

type Bounds = (f64, f64);

fn element_error(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
}

fn made(sides: Vec<Bounds>, too_large: &str) -> Result<Datum> {
    if sides.len() > MAX_DIMENSIONS {
        let detail = format!("A cube cannot have more than {MAX_DIMENSIONS} dimensions.");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, too_large).with_detail(detail));
    }
    Ok(Cube(sides).datum())
}

fn elements<T>(value: &Datum, read: fn(&Datum) -> Result<T>) -> Result<Vec<T>> {
    let items = &array(value)?.items;
    if items.iter().any(Datum::is_null) {
        return Err(element_error("cannot work with arrays containing NULLs"));
    }
    items.iter().map(read).collect()
}

fn of_corners(first: &Datum, second: &Datum, too_large: &str) -> Result<Datum> {
    let (first, second) = (elements(first, float8)?, elements(second, float8)?);
    if first.len() != second.len() {
        return Err(element_error("UR and LL arrays must be of same length"));
    }
    made(first.into_iter().zip(second).collect(), too_large)
}

fn extended(cube: &Datum, first: &Datum, second: &Datum) -> Result<Datum> {
    let Cube(mut sides) = Cube::of(cube)?;
    sides.push((float8(first)?, float8(second)?));
    made(sides, "can't extend cube")
}

fn subset(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let cube = Cube::of(&args[0])?;
    let side = |number| index(number).and_then(|at| cube.0.get(at).copied());
    let sides: Option<_> = elements(&args[1], int4)?.into_iter().map(side).collect();
    made(sides.ok_or_else(|| element_error("Index out of bounds"))?, "array is too long")
}

/// From a number that counts from 1.
fn index(number: i32) -> Option<usize> {
    usize::try_from(number).ok()?.checked_sub(1)
}

/// The bounds of the first two arguments in each dimension that one of them has.
fn both(args: &[Datum]) -> Result<impl Iterator<Item = (Bounds, Bounds)>> {
    let (a, b) = (Cube::of(&args[0])?, Cube::of(&args[1])?);
    Ok((0..a.0.len().max(b.0.len())).map(move |at| (a.bounds(at), b.bounds(at))))
}

/// The common dimensions first, then the others; in each group the lower bounds before the upper ones.
fn compare(args: &[Datum]) -> Result<Ordering> {
    let (a, b) = (Cube::of(&args[0])?.0.len(), Cube::of(&args[1])?.0.len());
    let sides: Vec<_> = both(args)?.collect();
    let (common, others) = sides.split_at(a.min(b));
    let mut pairs = [common, others]
        .into_iter()
        .flat_map(|sides| sides.iter().map(|(a, b)| (a.0, b.0)).chain(sides.iter().map(|(a, b)| (a.1, b.1))));
    Ok(pairs.find_map(|(a, b)| a.partial_cmp(&b).filter(|order| order.is_ne())).unwrap_or(a.cmp(&b)))
}

/// The dimensions that only the outer one has do not count.
fn contains(outer: &Datum, inner: &Datum) -> Result<Datum> {
    let (outer, inner) = (Cube::of(outer)?, Cube::of(inner)?);
    let sticks_out = |at| outer.bounds(at).0 > inner.bounds(at).0 || outer.bounds(at).1 < inner.bounds(at).1;
    Ok(Datum::Bool(!(0..inner.0.len()).any(sticks_out)))
}

/// The distance between two cubes in each dimension.
fn gaps(args: &[Datum]) -> Result<impl Iterator<Item = f64>> {
    Ok(both(args)?.map(|(a, b)| (b.0 - a.1).max(a.0 - b.1).max(0.0)))
}

fn distance(args: &[Datum]) -> Result<f64> {
    Ok(gaps(args)?.fold(0.0, |sum, gap| sum + gap * gap).sqrt())
}

fn size(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let cube = Cube::of(&args[0])?;
    Ok(Datum::Float8(if cube.is_point() { 0.0 } else { cube.0.iter().map(|(a, b)| (b - a).abs()).product() }))
}

fn bounds(args: &[Datum]) -> Result<Bounds> {
    let cube = Cube::of(&args[0])?;
    Ok(index(int4(&args[1])?).map_or((0.0, 0.0), |at| cube.bounds(at)))
}

/// `cube -> n`: the coordinates of the first corner, then those of the second.
fn coordinate(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (Cube(sides), number) = (Cube::of(&args[0])?, int4(&args[1])?);
    let mut all = sides.iter().map(|side| side.0).chain(sides.iter().map(|side| side.1));
    let found = index(number).and_then(|at| all.nth(at));
    found.map(Datum::Float8).ok_or_else(|| element_error(format!("cube index {number} is out of bounds")))
}

/// `cube ~> n`: the lower and the upper bound of each dimension in turn, negated for a negative `n`.
fn bound(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let number = int4(&args[1])?;
    let at = number
        .unsigned_abs()
        .checked_sub(1)
        .ok_or_else(|| element_error("zero cube index is not defined"))?;
    let (lower, upper) = Cube::of(&args[0])?.bounds(at as usize / 2);
    let found = if at % 2 == 0 { lower } else { upper };
    Ok(Datum::Float8(if number < 0 { -found } else { found }))
}

/// A cube that grows gets at least this many dimensions; one that shrinks stops at its center.
fn enlarged(cube: &Datum, radius: f64, dimensions: i32) -> Result<Datum> {
    let cube = Cube::of(cube)?;
    let wanted = if radius > 0.0 { usize::try_from(dimensions).unwrap_or(0).min(MAX_DIMENSIONS) } else { 0 };
    let side = |at| {
        let (lower, upper) = (cube.bounds(at).0 - radius, cube.bounds(at).1 + radius);
        let center = (lower + upper) / 2.0;
        if lower > upper { (center, center) } else { (lower, upper) }
    };
    Ok(Cube((0..cube.0.len().max(wanted)).map(side).collect()).datum())
}

/// From the straight distance between two places to that along the surface.
fn arc(chord: f64) -> f64 {
    2.0 * EARTH_RADIUS * (chord / (2.0 * EARTH_RADIUS)).clamp(0.0, 1.0).asin()
}

fn chord(arc: f64) -> f64 {
    2.0 * EARTH_RADIUS * (arc / (2.0 * EARTH_RADIUS)).clamp(0.0, PI / 2.0).sin()
}

fn place(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (latitude, longitude) =
        (float8(&args[0])? * RADIANS_PER_DEGREE, float8(&args[1])? * RADIANS_PER_DEGREE);
    let from_axis = EARTH_RADIUS * latitude.cos();
    let point = [from_axis * longitude.cos(), from_axis * longitude.sin(), EARTH_RADIUS * latitude.sin()];
    Cube(point.map(|x| (x, x)).into()).datum_of(Oid::EARTH)
}

fn angle(place: &Datum, of: fn([f64; 3]) -> f64) -> Result<Datum> {
    let place = Cube::of(place)?;
    Ok(Datum::Float8(of([0, 1, 2].map(|at| place.bounds(at).0)) / RADIANS_PER_DEGREE))
}

/// The haversine formula, over points of longitude and latitude.
fn miles_between(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let radians = |value: &Datum| match Shape::of(Oid::POINT, value) {
        Some(Shape::Point(point)) => Ok((point.x / 360.0 * TAU, point.y / 360.0 * TAU)),
        _ => Err(SqlError::internal("not a point")),
    };
    let (a, b) = (radians(&args[0])?, radians(&args[1])?);
    let east = (a.0 - b.0).abs();
    let (east, north) = ((east.min(TAU - east) / 2.0).sin(), ((a.1 - b.1).abs() / 2.0).sin());
    let sine = (north * north + a.1.cos() * b.1.cos() * east * east).sqrt();
    Ok(Datum::Float8(2.0 * EARTH_RADIUS_IN_MILES * sine.clamp(0.0, 1.0).asin()))
}

pub(crate) const TABLE: Table = &[
    ("cube_f8", |_, args| extended(&Cube(vec![]).datum(), &args[0], &args[0])),
    ("cube_f8_f8", |_, args| extended(&Cube(vec![]).datum(), &args[0], &args[1])),
    ("cube_c_f8", |_, args| extended(&args[0], &args[1], &args[1])),
    ("cube_c_f8_f8", |_, args| extended(&args[0], &args[1], &args[2])),
    ("cube_a_f8", |_, args| of_corners(&args[0], &args[0], "array is too long")),
    ("cube_a_f8_f8", |_, args| of_corners(&args[0], &args[1], "can't extend cube")),
    ("cube_subset", subset),
    ("cube_eq", |_, args| Ok(Datum::Bool(compare(args)?.is_eq()))),
    ("cube_ne", |_, args| Ok(Datum::Bool(compare(args)?.is_ne()))),
    ("cube_lt", |_, args| Ok(Datum::Bool(compare(args)?.is_lt()))),
    ("cube_le", |_, args| Ok(Datum::Bool(compare(args)?.is_le()))),
    ("cube_gt", |_, args| Ok(Datum::Bool(compare(args)?.is_gt()))),
    ("cube_ge", |_, args| Ok(Datum::Bool(compare(args)?.is_ge()))),
    ("cube_cmp", |_, args| Ok(Datum::Int4(compare(args)? as i32))),
    ("cube_contains", |_, args| contains(&args[0], &args[1])),
    ("cube_contained", |_, args| contains(&args[1], &args[0])),
    ("cube_overlap", |_, args| Ok(Datum::Bool(!both(args)?.any(|(a, b)| a.0 > b.1 || a.1 < b.0)))),
    ("cube_union", |_, args| {
        Ok(Cube(both(args)?.map(|(a, b)| (a.0.min(b.0), a.1.max(b.1))).collect()).datum())
    }),
    ("cube_inter", |_, args| {
        Ok(Cube(both(args)?.map(|(a, b)| (a.0.max(b.0), a.1.min(b.1))).collect()).datum())
    }),
    ("cube_distance", |_, args| distance(args).map(Datum::Float8)),
    ("distance_taxicab", |_, args| Ok(Datum::Float8(gaps(args)?.fold(0.0, |sum, gap| sum + gap)))),
    ("distance_chebyshev", |_, args| Ok(Datum::Float8(gaps(args)?.fold(0.0, f64::max)))),
    ("cube_size", size),
    ("cube_dim", |_, args| Ok(Datum::Int4(Cube::of(&args[0])?.0.len() as i32))),
    ("cube_is_point", |_, args| Ok(Datum::Bool(Cube::of(&args[0])?.is_point()))),
    ("cube_ll_coord", |_, args| Ok(Datum::Float8(bounds(args)?.0))),
    ("cube_ur_coord", |_, args| Ok(Datum::Float8(bounds(args)?.1))),
    ("cube_coord", coordinate),
    ("cube_coord_llur", bound),
    ("cube_enlarge", |_, args| enlarged(&args[0], float8(&args[1])?, int4(&args[2])?)),
    ("earth_radius", |_, _| Ok(Datum::Float8(EARTH_RADIUS))),
    ("earth_of_cube", |_, args| Cube::of(&args[0])?.datum_of(Oid::EARTH)),
    ("sec_to_gc", |_, args| Ok(Datum::Float8(arc(float8(&args[0])?)))),
    ("gc_to_sec", |_, args| Ok(Datum::Float8(chord(float8(&args[0])?)))),
    ("ll_to_earth", place),
    ("latitude", |_, args| angle(&args[0], |[_, _, z]| (z / EARTH_RADIUS).clamp(-1.0, 1.0).asin())),
    ("longitude", |_, args| angle(&args[0], |[x, y, _]| y.atan2(x))),
    ("earth_distance", |_, args| Ok(Datum::Float8(arc(distance(args)?)))),
    ("earth_box", |_, args| enlarged(&args[0], chord(float8(&args[1])?), 3)),
    ("geo_distance", miles_between),
];
