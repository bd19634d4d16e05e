//! `cube`: a box of any number of dimensions. `earth`: a cube that is a point on the Earth's surface.
//!
//! A value is its binary format, with big-endian numbers:
//! | bytes | |
//! |---|---|
//! | u32 | the number of dimensions, plus 2^31 for a point |
//! | doubles | the first corner |
//! | doubles | the opposite corner, unless it is a point |

use super::family::TypeFamily;
use super::io::is_space;
use super::{Datum, float};
use crate::{Oid, Result, SqlError, SqlState};

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::CUBE, Oid::EARTH],
    input: |_, ty, text| Cube::parse(text)?.datum_of(ty),
    output: |io, _, value, out| {
        if let Ok(cube) = Cube::of(value) {
            cube.write(io.fmt.extra_float_digits, out);
        }
    },
    recv: |_, ty, bytes| Cube::decode(bytes)?.datum_of(ty),
    send: |_, _, value, out| {
        if let Datum::Bytes(bytes) = value {
            out.extend_from_slice(bytes);
        }
    },
};

pub const MAX_DIMENSIONS: usize = 100;
/// In meters.
pub const EARTH_RADIUS: f64 = 6_378_168.0;
const IS_POINT: u32 = 1 << 31;

/// For each dimension, the coordinates of the two corners as they were given.
#[derive(Clone, Debug)]
pub struct Cube(pub Vec<(f64, f64)>);

impl Cube {
    pub fn of(value: &Datum) -> Result<Cube> {
        match value {
            Datum::Bytes(bytes) => Cube::decode(bytes),
            _ => Err(SqlError::internal("not a cube")),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Cube> {
        let malformed =
            || SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "incorrect binary data format");
        let (header, rest) = bytes.split_first_chunk().ok_or_else(malformed)?;
        let header = u32::from_be_bytes(*header);
        let count = (header & !IS_POINT) as usize;
        let second = if header & IS_POINT == 0 { count } else { 0 };
        let (numbers, []) = rest.as_chunks() else { return Err(malformed()) };
        if count > MAX_DIMENSIONS || numbers.len() != count + second {
            return Err(malformed());
        }
        let side = |at: usize| (f64::from_be_bytes(numbers[at]), f64::from_be_bytes(numbers[second + at]));
        Ok(Cube((0..count).map(side).collect()))
    }

    pub fn is_point(&self) -> bool {
        self.0.iter().all(|(a, b)| a == b || a.to_bits() == b.to_bits())
    }

    /// The lower and the upper bound in a dimension, counted from 0. Both are 0 in those that it lacks.
    pub fn bounds(&self, dimension: usize) -> (f64, f64) {
        self.0.get(dimension).map_or((0.0, 0.0), |(a, b)| if a > b { (*b, *a) } else { (*a, *b) })
    }

    pub fn datum(&self) -> Datum {
        let is_point = self.is_point();
        let mut bytes = (self.0.len() as u32 | if is_point { IS_POINT } else { 0 }).to_be_bytes().to_vec();
        bytes.extend(self.0.iter().flat_map(|side| side.0.to_be_bytes()));
        bytes.extend(self.0.iter().filter(|_| !is_point).flat_map(|side| side.1.to_be_bytes()));
        Datum::Bytes(bytes.into())
    }

    /// As a value of `cube` or of `earth`, which has the constraints of PostgreSQL's domain.
    pub fn datum_of(&self, ty: Oid) -> Result<Datum> {
        let is_on_surface = || {
            let radius = self.0.iter().map(|(x, _)| x * x).sum::<f64>().sqrt();
            (radius / EARTH_RADIUS - 1.0).abs() < 1e-6
        };
        let violated = match ty {
            Oid::EARTH if self.0.len() > 3 => "not_3d",
            Oid::EARTH if !self.is_point() => "not_point",
            Oid::EARTH if !is_on_surface() => "on_surface",
            _ => return Ok(self.datum()),
        };
        let message = format!("value for domain earth violates check constraint \"{violated}\"");
        Err(SqlError::new(SqlState::CHECK_VIOLATION, message).with_constraint(violated.to_owned()))
    }

    fn write(&self, extra_float_digits: i32, out: &mut Vec<u8>) {
        let corner = |out: &mut Vec<u8>, pick: fn(&(f64, f64)) -> f64| {
            out.push(b'(');
            for (at, side) in self.0.iter().enumerate() {
                out.extend_from_slice(if at == 0 { b"" } else { b", " });
                float::float8_out(pick(side), extra_float_digits, out);
            }
            out.push(b')');
        };
        corner(out, |side| side.0);
        if !self.is_point() {
            out.push(b',');
            corner(out, |side| side.1);
        }
    }

    /// `x, y`, `(x, y)`, or two corners in parentheses, which may be in brackets.
    fn parse(text: &str) -> Result<Cube> {
        let mut parser = Parser(text);
        let has_brackets = parser.take('[');
        let has_parentheses = has_brackets || parser.rest().starts_with('(');
        let first = if has_parentheses { parser.corner()? } else { parser.numbers()? };
        let has_second = has_brackets || has_parentheses && parser.rest().starts_with(',');
        let second =
            if has_second { parser.expect(',').and_then(|()| parser.corner())? } else { first.clone() };
        if has_brackets {
            parser.expect(']')?;
        }
        if !parser.rest().is_empty() {
            return Err(parser.error());
        }
        if first.len() != second.len() {
            let (first, second) = (first.join(","), second.join(","));
            return Err(invalid(format!("Different point dimensions in ({first}) and ({second}).")));
        }
        if first.len() > MAX_DIMENSIONS {
            return Err(invalid(format!("A cube cannot have more than {MAX_DIMENSIONS} dimensions.")));
        }
        let side = |(a, b)| Ok((float::float8_in(a)?, float::float8_in(b)?));
        first.into_iter().zip(second).map(side).collect::<Result<_>>().map(Cube)
    }
}

fn invalid(detail: String) -> SqlError {
    SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for cube").with_detail(detail)
}

/// What is left of a text.
struct Parser<'t>(&'t str);

impl<'t> Parser<'t> {
    fn rest(&self) -> &'t str {
        self.0.trim_start_matches(is_space)
    }

    fn take(&mut self, mark: char) -> bool {
        self.rest().strip_prefix(mark).map(|rest| self.0 = rest).is_some()
    }

    fn expect(&mut self, mark: char) -> Result<()> {
        if self.take(mark) { Ok(()) } else { Err(self.error()) }
    }

    fn corner(&mut self) -> Result<Vec<&'t str>> {
        self.expect('(')?;
        let numbers = if self.rest().starts_with(')') { vec![] } else { self.numbers()? };
        self.expect(')').map(|()| numbers)
    }

    fn numbers(&mut self) -> Result<Vec<&'t str>> {
        let mut numbers = vec![];
        while numbers.is_empty() || self.take(',') {
            let number = self.number().ok_or_else(|| self.error())?;
            self.0 = &self.rest()[number.len()..];
            numbers.push(number);
        }
        Ok(numbers)
    }

    fn number(&self) -> Option<&'t str> {
        let rest = self.rest();
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '+' | '-' | '.'));
        Some(&rest[..end.unwrap_or(rest.len())]).filter(|word| word.parse::<f64>().is_ok())
    }

    fn error(&self) -> SqlError {
        let next = self.number().map(str::to_owned).or_else(|| self.rest().chars().next().map(String::from));
        let place =
            next.map_or_else(|| "at end of input".to_owned(), |next| format!("at or near \"{next}\""));
        invalid(format!("syntax error {place}"))
    }
}
