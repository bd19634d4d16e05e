//! tsquery: words joined by `&`, `|`, `!` and `<->`. The empty query is `None`.

use super::vector::Words;
use super::{ByteReader, quote, text_of};
use crate::types::io::is_space;
use crate::types::textsearch::vector::weight_of;
use crate::types::{Datum, Encoding};
use crate::{Result, SqlError, SqlState};

/// The greatest distance of a phrase.
const MAX_DISTANCE: u16 = 16384;
/// Deepest nesting.
const MAX_DEPTH: usize = 1000;
/// Maximum number of words that operators join: such chains nest to the left.
pub const MAX_JOINED: usize = 2000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// `weights`: a bit for each wanted weight, none for all.
    Word {
        word: String,
        prefix: bool,
        weights: u8,
    },
    Not(Box<Query>),
    And(Box<Query>, Box<Query>),
    Or(Box<Query>, Box<Query>),
    /// The right side is that far after the left one.
    Phrase(Box<Query>, Box<Query>, u16),
}

/// What a word of the query's text means: several words make a phrase, none drops out.
pub type Reading<'r> = &'r mut dyn FnMut(&str, bool, u8) -> Result<Option<Query>>;

/// A word stands for itself.
pub fn as_written(word: &str, prefix: bool, weights: u8) -> Result<Option<Query>> {
    Ok(Some(Query::Word { word: word.to_owned(), prefix, weights }))
}

/// A datum's query.
pub fn of(value: &Datum) -> Result<Option<Query>> {
    parse(text_of(value), &mut as_written)
}

pub fn datum(query: &Option<Query>) -> Datum {
    Datum::text(query.as_ref().map_or_else(String::new, Query::to_string))
}

impl Query {
    fn binding(&self) -> u8 {
        match self {
            Query::Or(..) => 1,
            Query::And(..) => 2,
            Query::Phrase(..) => 3,
            Query::Not(_) => 4,
            Query::Word { .. } => 5,
        }
    }

    /// From left to right, each with whether it is a prefix.
    pub(super) fn words(&self) -> Vec<(&str, bool)> {
        let (mut words, mut pending) = (vec![], vec![self]);
        while let Some(query) = pending.pop() {
            match query {
                Query::Word { word, prefix, .. } => words.push((&word[..], *prefix)),
                Query::Not(inner) => pending.push(inner),
                Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => pending.extend([&**b, &**a]),
            }
        }
        words
    }

    /// Words and operators.
    pub fn nodes(&self) -> usize {
        match self {
            Query::Word { .. } => 1,
            Query::Not(inner) => 1 + inner.nodes(),
            Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => 1 + a.nodes() + b.nodes(),
        }
    }

    fn write(&self, around: u8, right_of_phrase: bool, out: &mut String) {
        let binding = self.binding();
        let brackets = binding < around || (right_of_phrase && matches!(self, Query::Phrase(..)));
        if brackets {
            out.push_str("( ");
        }
        match self {
            Query::Word { word, prefix, weights } => {
                quote(word, out);
                if *prefix || *weights != 0 {
                    out.push(':');
                    out.push_str(if *prefix { "*" } else { "" });
                    for (bit, letter) in [(3, 'A'), (2, 'B'), (1, 'C'), (0, 'D')] {
                        out.extend((weights >> bit & 1 == 1).then_some(letter));
                    }
                }
            }
            Query::Not(inner) => {
                out.push('!');
                inner.write(binding, false, out);
            }
            Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => {
                a.write(binding, false, out);
                match self {
                    Query::And(..) => out.push_str(" & "),
                    Query::Or(..) => out.push_str(" | "),
                    Query::Phrase(.., 1) => out.push_str(" <-> "),
                    Query::Phrase(.., distance) => out.push_str(&format!(" <{distance}> ")),
                    _ => {}
                }
                b.write(binding, matches!(self, Query::Phrase(..)), out);
            }
        }
        if brackets {
            out.push_str(" )");
        }
    }
}

impl std::fmt::Display for Query {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = String::new();
        self.write(0, false, &mut out);
        f.write_str(&out)
    }
}

/// 54001 for a query that would take too much of the stack.
pub fn too_deep() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
}

/// Reads a query; `reading` says what its words mean.
pub fn parse(text: &str, reading: Reading<'_>) -> Result<Option<Query>> {
    if text.trim_matches(is_space).is_empty() {
        return Ok(None);
    }
    let words = Words { whole: text, rest: text, what: "tsquery", query: true };
    let mut parser = Parser { words, reading, depth: 0, joined: 0 };
    let query = parser.operators(1)?;
    if !parser.words.rest.is_empty() {
        return Err(parser.words.wrong());
    }
    Ok(query)
}

struct Parser<'t, 'r> {
    words: Words<'t>,
    reading: Reading<'r>,
    depth: usize,
    /// Operators between two sides so far.
    joined: usize,
}

enum Operator {
    Or,
    And,
    Phrase(u16),
}

impl Parser<'_, '_> {
    fn skip(&mut self) {
        self.words.rest = self.words.rest.trim_start_matches(is_space);
    }

    /// Operands joined by operators that bind at least as tightly as `min`. A side that dropped out leaves the other.
    fn operators(&mut self, min: u8) -> Result<Option<Query>> {
        let mut left = self.operand()?;
        while let Some(operator) = self.operator(min)? {
            self.joined += 1;
            if self.joined > MAX_JOINED {
                return Err(too_deep());
            }
            let join: fn(Box<Query>, Box<Query>, u16) -> Query = match operator {
                Operator::Or => |a, b, _| Query::Or(a, b),
                Operator::And => |a, b, _| Query::And(a, b),
                Operator::Phrase(_) => Query::Phrase,
            };
            let (binding, distance) = match operator {
                Operator::Or => (1, 0),
                Operator::And => (2, 0),
                Operator::Phrase(distance) => (3, distance),
            };
            let right = self.operators(binding + 1)?;
            left = match (left, right) {
                (Some(a), Some(b)) => Some(join(Box::new(a), Box::new(b), distance)),
                (one, None) | (None, one) => one,
            };
        }
        Ok(left)
    }

    fn operator(&mut self, min: u8) -> Result<Option<Operator>> {
        self.skip();
        let rest = self.words.rest;
        let (operator, binding, length) = match rest.as_bytes().first() {
            Some(b'|') => (Operator::Or, 1, 1),
            Some(b'&') => (Operator::And, 2, 1),
            Some(b'<') => {
                let end = rest.find('>').ok_or_else(|| self.words.wrong())?;
                let distance = match &rest[1..end] {
                    "-" => 1,
                    digits if !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit()) => {
                        let far = || {
                            SqlError::new(
                                SqlState::INVALID_PARAMETER_VALUE,
                                "distance in phrase operator must be an integer value between zero and 16384 inclusive",
                            )
                        };
                        digits.parse().ok().filter(|d| *d <= MAX_DISTANCE).ok_or_else(far)?
                    }
                    _ => return Err(self.words.wrong()),
                };
                (Operator::Phrase(distance), 3, end + 1)
            }
            _ => return Ok(None),
        };
        if binding < min {
            return Ok(None);
        }
        self.words.rest = &rest[length..];
        Ok(Some(operator))
    }

    fn operand(&mut self) -> Result<Option<Query>> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(too_deep());
        }
        self.skip();
        let rest = self.words.rest;
        let found = match rest.chars().next() {
            None => {
                let message = format!("no operand in tsquery: \"{}\"", self.words.whole);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            Some('!') => {
                self.words.rest = &rest[1..];
                self.operand()?.map(|inner| Query::Not(Box::new(inner)))
            }
            Some('(') => {
                self.words.rest = &rest[1..];
                let inner = self.operators(1)?;
                self.skip();
                self.words.rest = self.words.rest.strip_prefix(')').ok_or_else(|| self.words.wrong())?;
                inner
            }
            Some(')' | '&' | '|' | ':') => return Err(self.words.wrong()),
            Some(_) => {
                let word = self.words.next()?.ok_or_else(|| self.words.wrong())?;
                let (prefix, weights) = self.marks();
                (self.reading)(&word, prefix, weights)?
            }
        };
        self.depth -= 1;
        Ok(found)
    }

    /// `:*AB` after a word.
    fn marks(&mut self) -> (bool, u8) {
        let (mut prefix, mut weights) = (false, 0);
        if let Some(mut rest) = self.words.rest.strip_prefix(':') {
            while let Some(c) = rest.chars().next() {
                match (c, weight_of(c)) {
                    ('*', _) => prefix = true,
                    (_, Some(weight)) => weights |= 1 << weight,
                    _ => break,
                }
                rest = &rest[1..];
            }
            self.words.rest = rest;
        }
        (prefix, weights)
    }
}

pub(super) fn send(query: Option<&Query>, encoding: Encoding, out: &mut Vec<u8>) {
    out.extend_from_slice(&(query.map_or(0, Query::nodes) as u32).to_be_bytes());
    if let Some(query) = query {
        send_node(query, encoding, out);
    }
}

fn send_node(query: &Query, encoding: Encoding, out: &mut Vec<u8>) {
    match query {
        Query::Word { word, prefix, weights } => {
            out.extend([1, *weights, u8::from(*prefix)]);
            encoding.put(word, out);
            out.push(0);
        }
        Query::Not(inner) => {
            out.extend([2, 1]);
            send_node(inner, encoding, out);
        }
        Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => {
            out.extend([2, if matches!(query, Query::And(..)) { 2 } else { 3 }]);
            if let Query::Phrase(.., distance) = query {
                out.pop();
                out.push(4);
                out.extend_from_slice(&distance.to_be_bytes());
            }
            send_node(b, encoding, out);
            send_node(a, encoding, out);
        }
    }
}

pub(super) fn recv(reader: &mut ByteReader<'_>) -> Result<Option<Query>> {
    match reader.u32()? {
        0 => Ok(None),
        _ => recv_node(reader, 0).map(Some),
    }
}

fn recv_node(reader: &mut ByteReader<'_>, depth: usize) -> Result<Query> {
    let malformed =
        || SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "malformed tsquery: operand not found");
    if depth > MAX_DEPTH {
        return Err(malformed());
    }
    match reader.u8()? {
        1 => {
            let (weights, prefix) = (reader.u8()?, reader.u8()? != 0);
            Ok(Query::Word { word: reader.string()?.into_owned(), prefix, weights })
        }
        2 => {
            let operator = reader.u8()?;
            let distance = if operator == 4 { reader.u16()? } else { 0 };
            let right = Box::new(recv_node(reader, depth + 1)?);
            if operator == 1 {
                return Ok(Query::Not(right));
            }
            let left = Box::new(recv_node(reader, depth + 1)?);
            match operator {
                2 => Ok(Query::And(left, right)),
                3 => Ok(Query::Or(left, right)),
                4 => Ok(Query::Phrase(left, right, distance)),
                _ => Err(malformed()),
            }
        }
        _ => Err(malformed()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_prints_as_postgres() {
        for (text, shown) in [
            ("a & (b | c)", "'a' & ( 'b' | 'c' )"),
            ("!a & !(b|c)", "!'a' & !( 'b' | 'c' )"),
            ("a <-> (b <-> c)", "'a' <-> ( 'b' <-> 'c' )"),
            ("a & (b & c)", "'a' & 'b' & 'c'"),
            ("a:*ab & 'x y'", "'a':*AB & 'x y'"),
            ("a <2> b", "'a' <2> 'b'"),
        ] {
            let query = parse(text, &mut as_written).unwrap();
            assert_eq!(query.as_ref().unwrap().to_string(), shown);
            let mut sent = Vec::new();
            send(query.as_ref(), Encoding::UTF8, &mut sent);
            assert_eq!(recv(&mut ByteReader { rest: &sent, encoding: Encoding::UTF8 }).unwrap(), query);
        }
        for bad in ["a &", "a b", "(a", "a:x", "& a"] {
            assert!(parse(bad, &mut as_written).is_err(), "{bad}");
        }
        let long = "a&".repeat(1_000_000) + "a";
        assert_eq!(parse(&long, &mut as_written).unwrap_err().code(), SqlState::STATEMENT_TOO_COMPLEX);
    }
}
