//! `query_int` of the extension `intarray`: which integers a set must have. A value is its text, spaced evenly.

use super::Datum;
use super::family::TypeFamily;
use super::text::check_utf8;
use crate::{Oid, Result, SqlError, SqlState};

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::QUERY_INT],
    input: |_, _, text| read(text),
    output: |_, _, value, out| print(value, out),
    recv: |_, _, bytes| read(check_utf8(bytes)?),
    send: |_, _, value, out| print(value, out),
};

fn read(text: &str) -> Result<Datum> {
    let mut shown = String::new();
    parse(text)?.print(&mut shown, Around::Nothing);
    Ok(Datum::text(shown))
}

fn print(value: &Datum, out: &mut Vec<u8>) {
    if let Datum::Text(text) = value {
        out.extend_from_slice(text.as_bytes());
    }
}

/// Maximum nesting depth and number of operators: chains of them nest to the left.
const MAX_DEPTH: usize = 500;
const MAX_OPERATORS: usize = 1000;

#[derive(Debug)]
pub enum IntQuery {
    Has(i32),
    Not(Box<IntQuery>),
    And(Box<[IntQuery; 2]>),
    Or(Box<[IntQuery; 2]>),
}

/// What a part of a query is in.
#[derive(Clone, Copy, PartialEq)]
enum Around {
    Nothing,
    Operator,
}

impl IntQuery {
    pub fn is_met(&self, has: &impl Fn(i32) -> bool) -> bool {
        match self {
            IntQuery::Has(number) => has(*number),
            IntQuery::Not(part) => !part.is_met(has),
            IntQuery::And(parts) => parts.iter().all(|part| part.is_met(has)),
            IntQuery::Or(parts) => parts.iter().any(|part| part.is_met(has)),
        }
    }

    fn print(&self, out: &mut String, around: Around) {
        let (parts, sign) = match self {
            IntQuery::Has(number) => return out.push_str(&number.to_string()),
            IntQuery::Not(part) => {
                out.push('!');
                let is_plain = matches!(**part, IntQuery::Has(_));
                out.push_str(if is_plain { "" } else { "( " });
                part.print(out, Around::Nothing);
                return out.push_str(if is_plain { "" } else { " )" });
            }
            IntQuery::And(parts) => (parts, " & "),
            IntQuery::Or(parts) => (parts, " | "),
        };
        let is_closed = around == Around::Operator && matches!(self, IntQuery::Or(_));
        out.push_str(if is_closed { "( " } else { "" });
        parts[0].print(out, Around::Operator);
        out.push_str(sign);
        parts[1].print(out, Around::Operator);
        out.push_str(if is_closed { " )" } else { "" });
    }
}

pub fn parse(text: &str) -> Result<IntQuery> {
    let mut reader = IntQueryParser { rest: text, depth: 0, operators: 0 };
    let query = reader.any()?;
    match reader.next() {
        None => Ok(query),
        Some(_) => Err(malformed()),
    }
}

fn malformed() -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, "syntax error")
}

struct IntQueryParser<'t> {
    rest: &'t str,
    depth: usize,
    operators: usize,
}

impl IntQueryParser<'_> {
    /// The next character that is not a blank.
    fn next(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start_matches(|c: char| c.is_ascii_whitespace());
        self.rest.chars().next()
    }

    fn takes(&mut self, sign: char) -> bool {
        let is_next = self.next() == Some(sign);
        if is_next {
            self.rest = &self.rest[sign.len_utf8()..];
        }
        is_next
    }

    fn any(&mut self) -> Result<IntQuery> {
        let mut query = self.all()?;
        while self.takes('|') {
            self.count()?;
            query = IntQuery::Or(Box::new([query, self.all()?]));
        }
        Ok(query)
    }

    fn all(&mut self) -> Result<IntQuery> {
        let mut query = self.one()?;
        while self.takes('&') {
            self.count()?;
            query = IntQuery::And(Box::new([query, self.one()?]));
        }
        Ok(query)
    }

    fn one(&mut self) -> Result<IntQuery> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(too_complex());
        }
        let query = if self.takes('!') {
            IntQuery::Not(Box::new(self.one()?))
        } else if self.takes('(') {
            let inner = self.any()?;
            if !self.takes(')') {
                return Err(malformed());
            }
            inner
        } else {
            IntQuery::Has(self.number()?)
        };
        self.depth -= 1;
        Ok(query)
    }

    fn number(&mut self) -> Result<i32> {
        self.next();
        let is_part = |(at, c): (usize, char)| c.is_ascii_digit() || (at == 0 && c == '-');
        let end = self.rest.char_indices().find(|part| !is_part(*part)).map_or(self.rest.len(), |(at, _)| at);
        let (number, rest) = self.rest.split_at(end);
        self.rest = rest;
        number.parse().map_err(|_| malformed())
    }

    fn count(&mut self) -> Result<()> {
        self.operators += 1;
        if self.operators > MAX_OPERATORS { Err(too_complex()) } else { Ok(()) }
    }
}

fn too_complex() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
}
