//! hstore: a map from text keys to text values.
//!
//! A value is bytes that compare as PostgreSQL compares hstores:
//! | bytes | |
//! |---|---|
//! | keys and values | `key value key value …`, without anything between |
//! | zero | no text has it |
//! | number of pairs | u32, big endian |
//! | ends of the keys and values | a u32 each, big endian: where the text ends, times 2, plus 1 for a value that is NULL |
//!
//! Shorter keys come first, keys of one length by their bytes; each is there once.

use super::family::TypeFamily;
use super::io::{is_space, item, word};
use super::jsonb::key_order;
use super::{Datum, Encoding};
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::HSTORE],
    input: |_, _, text| Parser { text, at: 0 }.pairs().map(of),
    output: |_, _, value, out| output(&pairs(value), out),
    recv: |io, _, bytes| recv(bytes, io.fmt.client_encoding),
    send: |io, _, value, out| send(&pairs(value), io.fmt.client_encoding, out),
};

/// A key with its value.
pub type Pair<T> = (T, Option<T>);

/// The pairs in order. Bytes that are no hstore have none.
pub fn pairs(value: &Datum) -> Vec<Pair<&str>> {
    let Datum::Bytes(bytes) = value else { return vec![] };
    let texts = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
    let (texts, ends) = bytes.split_at(texts);
    let ends = ends.get(5..).unwrap_or_default().as_chunks::<4>().0.iter();
    let mut from = 0;
    let mut texts = ends.map(|end| {
        let end = u32::from_be_bytes(*end);
        let (start, to) = (from, (end >> 1) as usize);
        from = to;
        let text = texts.get(start..to).and_then(|text| std::str::from_utf8(text).ok());
        (text.unwrap_or_default(), end & 1 == 1)
    });
    let mut pairs = vec![];
    while let (Some((key, _)), Some((value, is_null))) = (texts.next(), texts.next()) {
        pairs.push((key, (!is_null).then_some(value)));
    }
    pairs
}

/// The value of some pairs; of equal keys the first counts.
pub fn of<T: AsRef<str>>(mut pairs: Vec<Pair<T>>) -> Datum {
    pairs.sort_by(|(a, _), (b, _)| key_order(a.as_ref(), b.as_ref()));
    pairs.dedup_by(|later, earlier| later.0.as_ref() == earlier.0.as_ref());
    let (mut out, mut ends) = (vec![], vec![0]);
    ends.extend((pairs.len() as u32).to_be_bytes());
    for (key, value) in &pairs {
        out.extend_from_slice(key.as_ref().as_bytes());
        ends.extend(((out.len() as u32) << 1).to_be_bytes());
        out.extend_from_slice(value.as_ref().map_or("", T::as_ref).as_bytes());
        ends.extend(((out.len() as u32) << 1 | u32::from(value.is_none())).to_be_bytes());
    }
    out.extend(ends);
    Datum::Bytes(Bytes::from(out))
}

fn output(pairs: &[Pair<&str>], out: &mut Vec<u8>) {
    for (at, (key, value)) in pairs.iter().enumerate() {
        if at > 0 {
            out.extend_from_slice(b", ");
        }
        quote(key, out);
        out.extend_from_slice(b"=>");
        match value {
            Some(value) => quote(value, out),
            None => out.extend_from_slice(b"NULL"),
        }
    }
}

fn quote(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    for byte in text.bytes() {
        if matches!(byte, b'"' | b'\\') {
            out.push(b'\\');
        }
        out.push(byte);
    }
    out.push(b'"');
}

/// The number of pairs, then each key and value behind its length; -1 for NULL.
fn send(pairs: &[Pair<&str>], encoding: Encoding, out: &mut Vec<u8>) {
    out.extend((pairs.len() as i32).to_be_bytes());
    let mut put = |text: Option<&str>| {
        let at = out.len();
        out.extend((-1i32).to_be_bytes());
        if let Some(text) = text {
            encoding.put(text, out);
            let length = (out.len() - at - 4) as i32;
            out[at..at + 4].copy_from_slice(&length.to_be_bytes());
        }
    };
    for (key, value) in pairs {
        put(Some(key));
        put(*value);
    }
}

fn recv(mut bytes: &[u8], encoding: Encoding) -> Result<Datum> {
    let count = word(&mut bytes)?;
    // Every pair takes at least eight bytes.
    if count < 0 || count as usize > bytes.len() / 8 {
        let message = format!("number of pairs ({count}) exceeds the maximum allowed ({})", i32::MAX / 8);
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let mut pairs = Vec::with_capacity(count as usize);
    for _ in 0..count {
        let key = item(&mut bytes)?.ok_or_else(null_key)?;
        let value = item(&mut bytes)?.map(|value| encoding.decode(value)).transpose()?;
        pairs.push((encoding.decode(key)?, value));
    }
    Ok(of(pairs))
}

/// 22004.
pub fn null_key() -> SqlError {
    SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key")
}

/// Reads `key => value, …`: a text is in double quotes or ends at a blank, and a backslash takes the next character as it is.
struct Parser<'t> {
    text: &'t str,
    at: usize,
}

/// A key or value, and whether it was quoted.
type Word = (String, bool);

impl Parser<'_> {
    fn pairs(&mut self) -> Result<Vec<Pair<String>>> {
        let mut pairs = vec![];
        while let Some((key, _)) = self.word('=')? {
            self.arrow()?;
            let (value, quoted) = self.word(',')?.ok_or_else(ends)?;
            let is_null = !quoted && value.eq_ignore_ascii_case("null");
            pairs.push((key, (!is_null).then_some(value)));
            match self.next_word() {
                Some(',') => {}
                Some(_) => return Err(self.rejected()),
                None => break,
            }
        }
        Ok(pairs)
    }

    fn next(&mut self) -> Option<char> {
        let next = self.text[self.at..].chars().next()?;
        self.at += next.len_utf8();
        Some(next)
    }

    /// The next character that is not a blank.
    fn next_word(&mut self) -> Option<char> {
        loop {
            match self.next() {
                Some(c) if is_space(c) => {}
                next => return next,
            }
        }
    }

    fn arrow(&mut self) -> Result<()> {
        for wanted in ['=', '>'] {
            let next = if wanted == '=' { self.next_word() } else { self.next() };
            if next.ok_or_else(ends)? != wanted {
                return Err(self.rejected());
            }
        }
        Ok(())
    }

    /// A text that `end` ends too, where it is not quoted; `None` at the end.
    fn word(&mut self, end: char) -> Result<Option<Word>> {
        let mut word = String::new();
        match self.next_word() {
            None => return Ok(None),
            Some('"') => loop {
                match self.next().ok_or_else(ends)? {
                    '"' => return Ok(Some((word, true))),
                    '\\' => word.push(self.next().ok_or_else(ends)?),
                    c => word.push(c),
                }
            },
            Some('=') if end == '=' => return Err(self.rejected()),
            Some('\\') => word.push(self.next().ok_or_else(ends)?),
            Some(c) => word.push(c),
        }
        loop {
            match self.text[self.at..].chars().next() {
                None => break,
                Some(c) if c == end => break,
                Some('\\') => {
                    self.at += 1;
                    word.push(self.next().ok_or_else(ends)?);
                }
                Some(c) => {
                    self.at += c.len_utf8();
                    if is_space(c) {
                        break;
                    }
                    word.push(c);
                }
            }
        }
        Ok(Some((word, false)))
    }

    /// For the character that was read last.
    fn rejected(&self) -> SqlError {
        let (place, near) = self.text[..self.at].char_indices().next_back().unwrap_or_default();
        SqlError::internal(format!("Syntax error near \"{near}\" at position {place}"))
    }
}

fn ends() -> SqlError {
    SqlError::internal("Unexpected end of string")
}
