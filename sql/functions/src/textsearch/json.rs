//! Documents in json: its strings, or what flags ask for, as the words of one text.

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

/// The words so far, and the place of the last one.
struct Words {
    config: Config,
    lexemes: Vec<Lexeme>,
    place: usize,
}

impl Words {
    fn add(&mut self, text: &str) {
        let (found, place) = words_of(self.config, text, self.place);
        // Words of two values are no neighbours.
        self.place = if found.is_empty() { place } else { place + 1 };
        self.lexemes.extend(found);
    }

    fn walk(&mut self, value: &Json, kinds: Kinds) {
        match value {
            Json::Object(members) => {
                for (key, value) in members {
                    if kinds.keys {
                        self.add(key);
                    }
                    self.walk(value, kinds);
                }
            }
            Json::Array(items) => items.iter().for_each(|item| self.walk(item, kinds)),
            Json::String(text) if kinds.strings => self.add(text),
            Json::Number(number) if kinds.numbers => self.add(&number.to_string()),
            Json::Bool(value) if kinds.booleans => self.add(if *value { "true" } else { "false" }),
            _ => {}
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
    words.walk(&value, kinds);
    Ok(Vector::new(words.lexemes).datum())
}
