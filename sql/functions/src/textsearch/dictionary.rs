//! Built-in and user-defined dictionaries, and `ts_lexize`: what one of them makes of one word.

use super::stem::Language;
use crate::args::{oid, text};
use crate::{Caller, unaccent};
use rustc_hash::FxHashMap;
use sql_types::registry::table;
use sql_types::types::Datum;
use sql_types::types::locale::Ctype;
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError};
use std::sync::LazyLock;

const SIMPLE_TEMPLATE: Oid = Oid(3727);
const SNOWBALL_TEMPLATE: Oid = Oid(13_150);

static BUILTIN_NAMES: LazyLock<FxHashMap<Oid, String>> = LazyLock::new(|| {
    let catalog = table::catalog("pg_ts_dict").expect("the registry holds pg_ts_dict");
    let [oid, name] = ["oid", "dictname"].map(|name| catalog.column(name).expect("a column of pg_ts_dict"));
    catalog
        .rows()
        .filter_map(|row| Some((Oid(row.get(oid)?.parse().ok()?), row.get(name)?.into_owned())))
        .collect()
});

#[derive(Clone, Copy)]
pub(super) enum Dictionary {
    Simple { stop_words: Option<&'static Language>, accept: bool },
    Snowball { stop_words: Option<&'static Language>, language: &'static Language, version: PostgresVersion },
    Unaccent,
}

pub(super) enum Lexized {
    Unknown,
    StopWord,
    Lexeme(String),
    /// The next dictionary gets this in place of the word.
    Filtered(String),
}

impl Dictionary {
    pub(super) fn of(caller: &dyn Caller, dictionary: Oid) -> Result<Dictionary> {
        let language = |name: &str| {
            let missing = || SqlError::not_built(format!("text search in the language \"{name}\""));
            Language::named(&name.to_ascii_lowercase()).ok_or_else(missing)
        };
        let Some((template, options)) = caller.text_search_dictionary(dictionary) else {
            return builtin(dictionary, caller.stemmers());
        };
        let option =
            |name: &str| options.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str());
        let stop_words = option("stopwords").map(language).transpose()?;
        Ok(match template {
            SIMPLE_TEMPLATE => {
                let is_off =
                    |value: &str| ["false", "off", "0"].iter().any(|off| value.eq_ignore_ascii_case(off));
                Dictionary::Simple { stop_words, accept: !option("accept").is_some_and(is_off) }
            }
            SNOWBALL_TEMPLATE => Dictionary::Snowball {
                stop_words,
                language: language(option("language").unwrap_or_default())?,
                version: caller.stemmers(),
            },
            // CREATE TEXT SEARCH DICTIONARY takes no other template.
            _ => Dictionary::Unaccent,
        })
    }

    /// Whether no word is unknown to it.
    pub(super) fn recognizes_all(self) -> bool {
        matches!(self, Dictionary::Simple { accept: true, .. } | Dictionary::Snowball { .. })
    }

    pub(super) fn lexize(self, word: &str, ctype: Ctype) -> Lexized {
        let (Dictionary::Simple { stop_words, .. } | Dictionary::Snowball { stop_words, .. }) = self else {
            let plain = unaccent::without_accents(word);
            return if plain == word { Lexized::Unknown } else { Lexized::Filtered(plain) };
        };
        let lower = ctype.lowercase(word);
        match self {
            _ if lower.is_empty() || stop_words.is_some_and(|list| list.is_stop_word(&lower)) => {
                Lexized::StopWord
            }
            Dictionary::Snowball { language, version, .. } => {
                Lexized::Lexeme(language.stem_of(&lower, version))
            }
            Dictionary::Simple { accept: true, .. } => Lexized::Lexeme(lower),
            _ => Lexized::Unknown,
        }
    }
}

fn builtin(dictionary: Oid, version: PostgresVersion) -> Result<Dictionary> {
    if dictionary == unaccent::DICTIONARY {
        return Ok(Dictionary::Unaccent);
    }
    let name = BUILTIN_NAMES.get(&dictionary).ok_or_else(|| {
        SqlError::internal(format!("cache lookup failed for text search dictionary {}", dictionary.0))
    })?;
    match Language::named(name.trim_end_matches("_stem")) {
        Some(language) => Ok(Dictionary::Snowball { stop_words: Some(language), language, version }),
        None if name == "simple" => Ok(Dictionary::Simple { stop_words: None, accept: true }),
        None => Err(SqlError::not_built(format!("text search dictionary \"{name}\""))),
    }
}

/// Returns an empty array for a stop word, and NULL for a word that the dictionary does not recognize.
pub(super) fn lexize(caller: &dyn Caller, dictionary: &Datum, word: &Datum) -> Result<Datum> {
    Ok(match Dictionary::of(caller, oid(dictionary)?)?.lexize(text(word)?, caller.ctype()) {
        Lexized::Unknown => Datum::Null,
        Lexized::StopWord => Datum::array(Oid::TEXT, vec![]),
        Lexized::Lexeme(lexeme) | Lexized::Filtered(lexeme) => {
            Datum::array(Oid::TEXT, vec![Datum::text(lexeme)])
        }
    })
}
