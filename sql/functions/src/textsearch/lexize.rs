//! `ts_lexize`: what one dictionary makes of one word.

use super::Config;
use crate::args::{oid, text};
use crate::unaccent;
use rustc_hash::FxHashMap;
use sql_types::registry::table;
use sql_types::types::Datum;
use sql_types::types::locale::Ctype;
use sql_types::{Oid, Result, SqlError};
use std::sync::LazyLock;

static DICTIONARY_NAMES: LazyLock<FxHashMap<Oid, String>> = LazyLock::new(|| {
    let catalog = table::catalog("pg_ts_dict").expect("the registry holds pg_ts_dict");
    let [oid, name] = ["oid", "dictname"].map(|name| catalog.column(name).expect("a column of pg_ts_dict"));
    catalog
        .rows()
        .filter_map(|row| Some((Oid(row.get(oid)?.parse().ok()?), row.get(name)?.into_owned())))
        .collect()
});

/// Returns an empty array for a stop word, and NULL for a word that the dictionary does not recognize.
pub(super) fn lexize(ctype: Ctype, dictionary: &Datum, word: &Datum) -> Result<Datum> {
    let (dictionary, word) = (oid(dictionary)?, text(word)?);
    let array =
        |lexeme: Option<String>| Datum::array(Oid::TEXT, lexeme.into_iter().map(Datum::text).collect());
    if dictionary == unaccent::DICTIONARY {
        let plain = unaccent::without_accents(word);
        return Ok(if plain == word { Datum::Null } else { array(Some(plain)) });
    }
    let name = DICTIONARY_NAMES.get(&dictionary).ok_or_else(|| {
        SqlError::internal(format!("cache lookup failed for text search dictionary {}", dictionary.0))
    })?;
    let lower = ctype.lowercase(word);
    Ok(array(match Config::named(name.trim_end_matches("_stem"), ctype) {
        None => return Err(SqlError::not_built(format!("text search dictionary \"{name}\""))),
        Some(_) if word.is_empty() => None,
        Some(Config { language: None, .. }) => Some(lower),
        Some(Config { language: Some(language), .. }) => language.stem(&lower),
    }))
}
