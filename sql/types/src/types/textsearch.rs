//! tsvector and tsquery. A value is the text that PostgreSQL prints: `'cat':3A 'fat':2`, `'fat' & !'rat':*`.
//!
//! - `vector`: words with their positions. `query`: words with operators. `selector`: those of a vector that a query needs.
//!
//! Binary formats. tsvector: the number of words, then each with a terminating zero byte, the number of its positions (i16) and
//! the positions (weight in the upper 2 bits, position in the lower 14). tsquery: the number of items, operators before their
//! operands, the right one first: 1, weights, prefix flag, the word and a zero byte; or 2, the operator (1 not, 2 and, 3 or, 4
//! phrase) and for a phrase the distance (i16).

pub mod query;
mod selector;
pub mod vector;

pub use query::Query;
pub use selector::Selector;
pub use vector::{Lexeme, Position, Vector};

use super::Datum;
use super::family::TypeFamily;
use crate::{Oid, Result, SqlError, SqlState};

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::TSVECTOR, Oid::TSQUERY],
    input: |_, ty, text| match ty {
        Oid::TSVECTOR => Ok(Vector::parse(text)?.datum()),
        _ => Ok(query::datum(&query::parse(text, &mut query::as_written)?)),
    },
    output: |_, _, value, out| out.extend_from_slice(text_of(value).as_bytes()),
    recv: |io, ty, bytes| match ty {
        Oid::TSVECTOR => {
            Ok(vector::recv(&mut ByteReader { rest: bytes, encoding: io.fmt.client_encoding })?.datum())
        }
        _ => {
            Ok(query::datum(&query::recv(&mut ByteReader { rest: bytes, encoding: io.fmt.client_encoding })?))
        }
    },
    send: |io, ty, value, out| {
        // The text is our own: it parses.
        match ty {
            Oid::TSVECTOR => {
                vector::send(&Vector::of(value).unwrap_or_default(), io.fmt.client_encoding, out)
            }
            _ => query::send(query::of(value).ok().flatten().as_ref(), io.fmt.client_encoding, out),
        }
    },
};

fn text_of(value: &Datum) -> &str {
    match value {
        Datum::Text(text) => text,
        _ => "",
    }
}

/// `'word'` with quotes and backslashes doubled.
fn quote(word: &str, out: &mut String) {
    out.push('\'');
    for c in word.chars() {
        if matches!(c, '\'' | '\\') {
            out.push(c);
        }
        out.push(c);
    }
    out.push('\'');
}

/// Reads binary formats.
struct ByteReader<'b> {
    rest: &'b [u8],
    encoding: super::Encoding,
}

impl<'b> ByteReader<'b> {
    fn take(&mut self, length: usize) -> Result<&'b [u8]> {
        let short = || SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message");
        let (head, rest) = self.rest.split_at_checked(length).ok_or_else(short)?;
        self.rest = rest;
        Ok(head)
    }

    fn u8(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    fn u16(&mut self) -> Result<u16> {
        let bytes = self.take(2)?;
        Ok(u16::from_be_bytes([bytes[0], bytes[1]]))
    }

    fn u32(&mut self) -> Result<u32> {
        let bytes = self.take(4)?;
        Ok(u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }

    fn string(&mut self) -> Result<std::borrow::Cow<'b, str>> {
        let length = self.rest.iter().position(|byte| *byte == 0).unwrap_or(self.rest.len());
        let text = self.encoding.decode(self.take(length)?)?;
        self.take(1)?;
        Ok(text)
    }
}
