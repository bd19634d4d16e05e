//! Documents in json: its strings, or the values that flags select, as the words of one text.

use super::{Config, words_of};
use crate::KernelContext;
use crate::args::{invalid, text};
use sql_types::types::json::{self, Json};
use sql_types::types::textsearch::{Lexeme, Vector};
use sql_types::types::{Datum, jsonb};
use sql_types::{Oid, Result, SqlError};

/// What of a document counts.
#[derive(Clone, Copy, Default)]
struct Kinds {
    strings: bool,
    numbers: bool,
    booleans: bool,
    keys: bool,
}

const HINT: &str = "Possible values are: \"string\", \"numeric\", \"boolean\", \"key\", and \"all\".";

impl Kinds {
    fn read(flags: &Json) -> Result<Kinds> {
        let one = std::slice::from_ref(flags);
        let flags = match flags {
            Json::Object(_) => return Err(invalid("wrong flag type, only arrays and scalars are allowed")),
            Json::Array(flags) => flags,
            _ => one,
        };
        let mut kinds = Kinds::default();
        for flag in flags {
            let Json::String(flag) = flag else {
                return Err(invalid("flag array element is not a string").with_hint(HINT));
            };
            match flag.to_ascii_lowercase().as_str() {
                "all" => kinds = Kinds { strings: true, numbers: true, booleans: true, keys: true },
                "string" => kinds.strings = true,
                "numeric" => kinds.numbers = true,
                "boolean" => kinds.booleans = true,
                "key" => kinds.keys = true,
                _ => return Err(invalid(format!("wrong flag in flag array: \"{flag}\"")).with_hint(HINT)),
            }
        }
        Ok(kinds)
    }
}

/// The words so far, and the position of the last one.
struct Words {
    config: Config,
    lexemes: Vec<Lexeme>,
    place: usize,
}

impl Words {
    fn add(&mut self, text: &str) -> Result<()> {
        let (found, place) = words_of(&self.config, text, self.place)?;
        // Words of two values are no neighbours.
        self.place = if found.is_empty() { place } else { place + 1 };
        self.lexemes.extend(found);
        Ok(())
    }

    fn walk(&mut self, value: &Json, kinds: Kinds) -> Result<()> {
        match value {
            Json::Object(members) => {
                for (key, value) in members {
                    if kinds.keys {
                        self.add(key)?;
                    }
                    self.walk(value, kinds)?;
                }
                Ok(())
            }
            Json::Array(items) => items.iter().try_for_each(|item| self.walk(item, kinds)),
            Json::String(text) if kinds.strings => self.add(text),
            Json::Number(number) if kinds.numbers => self.add(&number.to_string()),
            Json::Bool(value) if kinds.booleans => self.add(if *value { "true" } else { "false" }),
            _ => Ok(()),
        }
    }
}

/// `to_tsvector([config,] json)`, and with `flagged` `json_to_tsvector([config,] json, flags)`.
pub(super) fn to_vector(cx: &KernelContext<'_>, args: &[Datum], flagged: bool) -> Result<Datum> {
    let (args, flags) = match args.split_last() {
        Some((flags, rest)) if flagged => (rest, Some(flags)),
        _ => (args, None),
    };
    let given = args.first().filter(|_| args.len() == 2);
    let document =
        args.last().ok_or_else(|| SqlError::internal("a text search function without arguments"))?;
    let kinds = match flags {
        Some(flags) => Kinds::read(&jsonb::decode(crate::args::bytes(flags)?))?,
        None => Kinds { strings: true, ..Kinds::default() },
    };
    let value = match cx.arg_type(args.len() - 1) {
        Oid::JSONB => jsonb::decode(crate::args::bytes(document)?),
        _ => json::parse(text(document)?)?,
    };
    let mut words = Words { config: Config::of(cx, given)?, lexemes: Vec::new(), place: 0 };
    words.walk(&value, kinds)?;
    words.config.report_long_words(cx);
    Ok(Vector::new(words.lexemes).datum())
}

/// A json or jsonb value with other strings; keys stay.
pub(super) fn with_strings(document: &Datum, change: &dyn Fn(&str) -> Result<String>) -> Result<Datum> {
    if let Datum::Bytes(bytes) = document {
        let mut value = jsonb::decode(bytes);
        change_strings(&mut value, change)?;
        return crate::json::stored(&value);
    }
    let mut out = Vec::new();
    let mut rest = text(document)?;
    // The text is valid. Its numbers stay as they were written, and its blanks go.
    while let Some(start) = rest.find('"') {
        out.extend(rest[..start].bytes().filter(|byte| !byte.is_ascii_whitespace()));
        let mut is_escaped = false;
        let closes = |byte: u8| {
            let is_end = !is_escaped && byte == b'"';
            is_escaped = !is_escaped && byte == b'\\';
            is_end
        };
        let length = rest[start + 1..].bytes().position(closes);
        let end = start + length.ok_or_else(|| SqlError::internal("a json string without its end"))? + 2;
        let Json::String(string) = json::parse(&rest[start..end])? else {
            return Err(SqlError::internal("no json string between quotes"));
        };
        rest = &rest[end..];
        let is_key = rest.trim_start().starts_with(':');
        json::quote(&if is_key { string } else { change(&string)? }, &mut out);
    }
    out.extend(rest.bytes().filter(|byte| !byte.is_ascii_whitespace()));
    Ok(crate::json::text_of(out))
}

fn change_strings(value: &mut Json, change: &dyn Fn(&str) -> Result<String>) -> Result<()> {
    match value {
        Json::Object(members) => members.iter_mut().try_for_each(|(_, value)| change_strings(value, change)),
        Json::Array(items) => items.iter_mut().try_for_each(|item| change_strings(item, change)),
        Json::String(text) => change(text).map(|changed| *text = changed),
        _ => Ok(()),
    }
}
