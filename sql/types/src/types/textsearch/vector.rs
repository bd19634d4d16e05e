//! tsvector: distinct words in byte order, each with its positions in a document.

use super::{ByteReader, quote, text_of};
use crate::types::io::is_space;
use crate::types::{Datum, Encoding};
use crate::{Result, SqlError, SqlState};

/// The last position that is distinguished.
pub const LAST_POSITION: u16 = 16383;
/// Maximum number of positions kept for a word.
const MAX_POSITIONS: usize = 255;
/// Maximum length of the word in bytes.
pub const MAX_WORD_LENGTH: usize = 2046;

/// A position with its weight: 3 A, 2 B, 1 C, 0 D.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub at: u16,
    pub weight: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lexeme {
    pub word: String,
    pub positions: Vec<Position>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vector(pub Vec<Lexeme>);

impl Vector {
    /// Sorts words, joins equal ones; of equal positions the heaviest stays.
    pub fn new(mut lexemes: Vec<Lexeme>) -> Vector {
        lexemes.sort_by(|a, b| a.word.as_bytes().cmp(b.word.as_bytes()));
        let mut joined: Vec<Lexeme> = Vec::with_capacity(lexemes.len());
        for lexeme in lexemes {
            match joined.last_mut() {
                Some(last) if last.word == lexeme.word => last.positions.extend(lexeme.positions),
                _ => joined.push(lexeme),
            }
        }
        for lexeme in &mut joined {
            lexeme.positions.sort_by(|a, b| a.at.cmp(&b.at).then(b.weight.cmp(&a.weight)));
            lexeme.positions.dedup_by_key(|position| position.at);
            lexeme.positions.truncate(MAX_POSITIONS);
        }
        Vector(joined)
    }

    /// A datum's vector.
    pub fn of(value: &Datum) -> Result<Vector> {
        Vector::parse(text_of(value))
    }

    pub fn datum(&self) -> Datum {
        Datum::text(self.to_string())
    }

    /// Bytes that sort as PostgreSQL sorts vectors. Indexes store them; numbers are big-endian.
    ///
    /// | part | form |
    /// |---|---|
    /// | head | the size that PostgreSQL stores u32, number of words u32 |
    /// | word | `00` with positions, else `01`; its text, `00`; number of positions u16, inverted |
    /// | position | position u16, weight u8, both inverted |
    pub fn sort_key(&self) -> Vec<u8> {
        let size = self.0.iter().fold(4 * self.0.len(), |size, lexeme| match lexeme.positions.len() {
            0 => size + lexeme.word.len(),
            count => (size + lexeme.word.len()).next_multiple_of(2) + 2 + 2 * count,
        });
        let mut key = [size, self.0.len()].map(|number| (number as u32).to_be_bytes()).concat();
        for Lexeme { word, positions } in &self.0 {
            key.push(u8::from(positions.is_empty()));
            key.extend(word.bytes().chain([0]).chain((!(positions.len() as u16)).to_be_bytes()));
            for position in positions {
                key.extend((!position.at).to_be_bytes().into_iter().chain([!position.weight]));
            }
        }
        key
    }

    /// The vector that has a `sort_key`.
    pub fn of_sort_key(key: &[u8]) -> Option<Vector> {
        let (mut rest, mut lexemes) = (key.get(8..)?, vec![]);
        while let Some((_, behind)) = rest.split_first() {
            let (word, behind) = behind.split_at(memchr::memchr(0, behind)?);
            let (count, behind) = behind[1..].split_first_chunk()?;
            let (places, behind) = behind.split_at_checked(3 * usize::from(!u16::from_be_bytes(*count)))?;
            let position = |&[high, low, weight]: &[u8; 3]| Position {
                at: !u16::from_be_bytes([high, low]),
                weight: !weight,
            };
            let positions = places.as_chunks().0.iter().map(position).collect();
            lexemes.push(Lexeme { word: String::from_utf8(word.to_vec()).ok()?, positions });
            rest = behind;
        }
        Some(Vector(lexemes))
    }

    /// The positions of a word; `None` when it is not there.
    pub fn get(&self, word: &str) -> Option<&[Position]> {
        let at = self.0.binary_search_by(|l| l.word.as_bytes().cmp(word.as_bytes())).ok()?;
        Some(&self.0[at].positions)
    }

    /// Reads `word:1A,2 'other word'`.
    pub fn parse(text: &str) -> Result<Vector> {
        let mut words = Words::of_vector(text);
        std::iter::from_fn(|| words.lexeme().transpose()).collect::<Result<_>>().map(Vector::new)
    }
}

impl std::fmt::Display for Vector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = String::new();
        for lexeme in &self.0 {
            if !out.is_empty() {
                out.push(' ');
            }
            quote(&lexeme.word, &mut out);
            for (at, position) in lexeme.positions.iter().enumerate() {
                out.push(if at == 0 { ':' } else { ',' });
                out.push_str(&position.at.to_string());
                out.push_str(["", "C", "B", "A"][usize::from(position.weight & 3)]);
            }
        }
        f.write_str(&out)
    }
}

/// Reads words, in quotes or not, with backslashes escaping.
pub(super) struct Words<'t> {
    pub(super) whole: &'t str,
    pub(super) rest: &'t str,
    pub(super) what: &'static str,
    /// In a query the operators end a word.
    pub(super) query: bool,
}

impl<'t> Words<'t> {
    pub(super) fn of_vector(text: &'t str) -> Words<'t> {
        Words { whole: text, rest: text, what: "tsvector", query: false }
    }

    /// The next word with its positions; `None` at the end.
    pub(super) fn lexeme(&mut self) -> Result<Option<Lexeme>> {
        let Some(word) = self.next()? else { return Ok(None) };
        Ok(Some(Lexeme { word, positions: self.positions()? }))
    }

    pub(super) fn wrong(&self) -> SqlError {
        SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error in {}: \"{}\"", self.what, self.whole))
    }

    fn ends_word(&self, c: char, first: bool) -> bool {
        is_space(c) || (c == ':' && !first) || (self.query && matches!(c, '!' | '&' | '|' | '(' | ')'))
    }

    /// The next word; `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<String>> {
        self.rest = self.rest.trim_start_matches(is_space);
        if self.rest.is_empty() {
            return Ok(None);
        }
        let mut out = String::new();
        let quoted = self.rest.starts_with('\'');
        let mut chars = self.rest.char_indices().skip(usize::from(quoted)).peekable();
        let mut end = self.rest.len();
        let mut closed = !quoted;
        while let Some((at, c)) = chars.next() {
            match c {
                '\\' => match chars.next() {
                    Some((_, c)) => out.push(c),
                    None => {
                        let message = format!("there is no escaped character: \"{}\"", self.whole);
                        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                    }
                },
                '\'' if quoted && chars.peek().is_some_and(|(_, c)| *c == '\'') => {
                    chars.next();
                    out.push('\'');
                }
                '\'' if quoted => {
                    (end, closed) = (at + 1, true);
                    break;
                }
                c if !quoted && self.ends_word(c, out.is_empty()) => {
                    end = at;
                    break;
                }
                c => out.push(c),
            }
        }
        if !closed || out.is_empty() {
            return Err(self.wrong());
        }
        if out.len() > MAX_WORD_LENGTH {
            let message = format!("word is too long ({} bytes, max {MAX_WORD_LENGTH} bytes)", out.len());
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.rest = &self.rest[end..];
        Ok(Some(out))
    }

    /// `:1A,2`
    fn positions(&mut self) -> Result<Vec<Position>> {
        let mut positions = Vec::new();
        let Some(mut rest) = self.rest.strip_prefix(':') else { return Ok(positions) };
        loop {
            let length = rest.bytes().take_while(u8::is_ascii_digit).count();
            if length == 0 {
                return Err(self.wrong());
            }
            let at = rest[..length].parse::<u64>().unwrap_or(u64::MAX).min(LAST_POSITION.into()) as u16;
            if at == 0 {
                let message = format!("wrong position info in tsvector: \"{}\"", self.whole);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            rest = &rest[length..];
            let weight = rest.chars().next().and_then(weight_of);
            rest = &rest[usize::from(weight.is_some())..];
            positions.push(Position { at, weight: weight.unwrap_or(0) });
            match rest.strip_prefix(',') {
                Some(after) => rest = after,
                None if rest.is_empty() || rest.starts_with(is_space) => break,
                None => return Err(self.wrong()),
            }
        }
        self.rest = rest;
        Ok(positions)
    }
}

/// The weight of a letter in any case.
pub fn weight_of(letter: char) -> Option<u8> {
    match letter.to_ascii_uppercase() {
        'A' => Some(3),
        'B' => Some(2),
        'C' => Some(1),
        'D' => Some(0),
        _ => None,
    }
}

pub(super) fn send(vector: &Vector, encoding: Encoding, out: &mut Vec<u8>) {
    out.extend_from_slice(&(vector.0.len() as u32).to_be_bytes());
    for lexeme in &vector.0 {
        encoding.put(&lexeme.word, out);
        out.push(0);
        out.extend_from_slice(&(lexeme.positions.len() as u16).to_be_bytes());
        for position in &lexeme.positions {
            out.extend_from_slice(&(u16::from(position.weight) << 14 | position.at).to_be_bytes());
        }
    }
}

pub(super) fn recv(reader: &mut ByteReader<'_>) -> Result<Vector> {
    let mut lexemes = Vec::new();
    for _ in 0..reader.u32()? {
        let word = reader.string()?.into_owned();
        let place = |packed: u16| Position { at: packed & LAST_POSITION, weight: (packed >> 14) as u8 };
        let positions = (0..reader.u16()?).map(|_| reader.u16().map(place)).collect::<Result<_>>()?;
        lexemes.push(Lexeme { word, positions });
    }
    Ok(Vector::new(lexemes))
}
