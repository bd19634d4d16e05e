//! Character set encodings of clients and files. The server's own is always UTF-8.
//!
//! `names` lists PostgreSQL's encodings, `form` says which bytes make a character, and `table` maps characters to Unicode.

mod form;
mod names;
mod table;

use super::text::check_utf8;
use crate::{Result, SqlError, SqlState};
use form::Form;
use names::{ENCODINGS, Row};
use std::borrow::Cow;
use table::Table;

/// One of PostgreSQL's encodings, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encoding(u8);

impl Encoding {
    /// No conversion: what arrives must still be valid UTF-8.
    pub const SQL_ASCII: Encoding = Encoding(0);
    pub const UTF8: Encoding = Encoding(6);

    pub fn numbered(number: i32) -> Option<Encoding> {
        u8::try_from(number).ok().filter(|number| usize::from(*number) < ENCODINGS.len()).map(Encoding)
    }

    /// By any of its names, of which only letters and digits count.
    pub fn named(name: &str) -> Option<Encoding> {
        let plain = |name: &str| -> String {
            name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
        };
        let wanted = plain(name);
        let fits = |row: &Row| plain(row.name) == wanted || row.aliases.contains(&&*wanted);
        ENCODINGS.iter().position(fits).map(|at| Encoding(at as u8))
    }

    fn row(self) -> &'static Row {
        &ENCODINGS[usize::from(self.0)]
    }

    pub fn number(self) -> i32 {
        self.0.into()
    }

    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// Bytes of the longest character.
    pub fn max_length(self) -> i32 {
        self.row().max_length.into()
    }

    /// Whether texts have other bytes in it than in the server.
    #[inline]
    pub fn converts(self) -> bool {
        self != Encoding::UTF8 && self != Encoding::SQL_ASCII
    }

    /// 0A000 for an encoding that has no conversion here.
    pub fn supported(self) -> Result<Encoding> {
        if self.converts() && self.row().source.is_none() {
            return Err(SqlError::not_built(format!("encoding {}", self.name())));
        }
        Ok(self)
    }

    /// The number of characters. Fails with 22021 for bytes that are none, NUL included.
    pub fn verify(self, mut bytes: &[u8]) -> Result<usize> {
        if self == Encoding::UTF8 {
            return Ok(check_utf8(bytes)?.chars().count());
        }
        let mut count = 0;
        while !bytes.is_empty() {
            bytes = &bytes[self.first_character(bytes)?.len()..];
            count += 1;
        }
        Ok(count)
    }

    fn first_character(self, bytes: &[u8]) -> Result<&[u8]> {
        let form = self.row().form;
        let length = form.length(bytes);
        let character = bytes.get(..length).filter(|character| form.is_valid(character));
        character.ok_or_else(|| {
            let shown = hex(&bytes[..length.min(bytes.len())]);
            let message = format!("invalid byte sequence for encoding \"{}\": {shown}", self.name());
            SqlError::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message)
        })
    }

    /// Fails with 22021 for invalid bytes, and with 22P05 for a character that Unicode lacks.
    #[inline]
    pub fn decode(self, bytes: &[u8]) -> Result<Cow<'_, str>> {
        if !self.converts() || bytes.is_ascii() {
            return check_utf8(bytes).map(Cow::Borrowed).or_else(|error| self.or_own_error(bytes, error));
        }
        let mut text = String::with_capacity(bytes.len() * 2);
        self.decode_into(bytes, &mut text)?;
        Ok(Cow::Owned(text))
    }

    /// An error about NUL names the encoding that the text came in.
    #[cold]
    fn or_own_error<T>(self, bytes: &[u8], error: SqlError) -> Result<T> {
        self.verify(bytes).and(Err(error))
    }

    /// Appends the characters up to the first error. Only for an encoding that [converts](Encoding::converts).
    pub fn decode_into(self, mut bytes: &[u8], text: &mut String) -> Result<()> {
        let table = Table::of(self)?;
        while !bytes.is_empty() {
            let character = self.first_character(bytes)?;
            text.push(
                table.decode(character).ok_or_else(|| untranslatable(character, self, Encoding::UTF8))?,
            );
            bytes = &bytes[character.len()..];
        }
        Ok(())
    }

    /// The length of the part of a stream that does not end inside a character.
    pub fn whole_characters(self, bytes: &[u8]) -> usize {
        let form = self.row().form;
        if form == Form::SingleByte {
            return bytes.len();
        }
        let mut at = 0;
        while at < bytes.len() && at + form.length(&bytes[at..]) <= bytes.len() {
            at += form.length(&bytes[at..]);
        }
        at
    }

    /// Converts the UTF-8 at the end of a buffer. Fails with 22P05 for a character that the encoding lacks.
    #[inline]
    pub fn encode_tail(self, out: &mut Vec<u8>, from: usize) -> Result<()> {
        if !self.converts() || out[from..].is_ascii() {
            return Ok(());
        }
        self.convert_tail(out, from).map_or(Ok(()), |lacking| {
            Err(untranslatable(lacking.encode_utf8(&mut [0; 4]).as_bytes(), Encoding::UTF8, self))
        })
    }

    /// The same where nothing can fail any more: a character that the encoding lacks becomes `?`.
    #[inline]
    pub fn encode_tail_lossy(self, out: &mut Vec<u8>, from: usize) {
        if self.converts() && !out[from..].is_ascii() {
            self.convert_tail(out, from);
        }
    }

    /// Appends a text, as [`Encoding::encode_tail_lossy`] converts it.
    #[inline]
    pub(super) fn put(self, text: &str, out: &mut Vec<u8>) {
        let from = out.len();
        out.extend_from_slice(text.as_bytes());
        self.encode_tail_lossy(out, from);
    }

    /// Returns the first character that was replaced.
    fn convert_tail(self, out: &mut Vec<u8>, from: usize) -> Option<char> {
        let (text, table) = (out.split_off(from), Table::of(self).ok());
        let mut lacking = None;
        for c in String::from_utf8_lossy(&text).chars() {
            if !table.is_some_and(|table| table.encode(c, out)) {
                lacking.get_or_insert(c);
                out.push(b'?');
            }
        }
        lacking
    }

    /// Whether PostgreSQL converts between the two without Unicode.
    pub fn is_related_to(self, other: Encoding) -> bool {
        const GROUPS: [&[&str]; 3] =
            [&["KOI8R", "WIN1251", "WIN866", "ISO_8859_5"], &["LATIN2", "WIN1250"], &["EUC_JP", "SJIS"]];
        GROUPS.iter().any(|group| group.contains(&self.name()) && group.contains(&other.name()))
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("0x{byte:02x}")).collect::<Vec<_>>().join(" ")
}

fn untranslatable(character: &[u8], from: Encoding, to: Encoding) -> SqlError {
    let (shown, from, to) = (hex(character), from.name(), to.name());
    let message = format!(
        "character with byte sequence {shown} in encoding \"{from}\" has no equivalent in encoding \"{to}\""
    );
    SqlError::new(SqlState::UNTRANSLATABLE_CHARACTER, message)
}
