//! Full text search: documents to tsvector, texts to tsquery, matching and ranking.
//!
//! - `document`: a text's words; `json`: the texts of a json value; `stem`: stemmers and stop words.
//! - `search`: a query for many rows; `matching`: `@@`; `rank`: `ts_rank`; `cover`: `ts_rank_cd`; `headline`: `ts_headline`.
//!
//! The built-in configurations are `simple` and one per language in `stem`. A user-defined one has a `mapping` of token types
//! to a `dictionary` or several. `stat`: `ts_stat`. `rewrite`: `ts_rewrite`.

mod cover;
mod dictionary;
mod document;
mod headline;
mod json;
mod mapping;
mod matching;
mod rank;
pub(crate) mod rewrite;
mod search;
mod stat;
mod stem;

use super::args::{array, text};
use super::set::{Rows, SetTable, rows};
use super::{KernelContext, Table};
use dictionary::Lexized;
use mapping::Mappings;
use rustc_hash::FxHashSet;
use search::Search;
use sql_types::types::locale::Ctype;
use sql_types::types::textsearch::query::{MAX_JOINED, datum, of, parse, too_deep};
use sql_types::types::textsearch::vector::MAX_WORD_LENGTH;
use sql_types::types::textsearch::vector::{LAST_POSITION, weight_of};
use sql_types::types::textsearch::{Lexeme, Position, Query, Vector};
use sql_types::types::{Datum, TypeRef, order};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError, SqlState, interrupt, memory};
use std::cell::Cell;

/// How words become what is searched for.
pub(super) struct Config {
    /// `None` for `simple`.
    language: Option<&'static stem::Language>,
    /// Those of a user-defined configuration, which has no language.
    mappings: Option<Mappings>,
    ctype: Ctype,
    stemmers: PostgresVersion,
    /// How many words were too long, since `report_long_words` last told the client.
    long_words: Cell<usize>,
}

impl Config {
    /// The argument's configuration, or the session's default.
    fn of(cx: &KernelContext<'_>, given: Option<&Datum>) -> Result<Config> {
        let given = given.cloned().map_or_else(|| current_config(cx), Ok)?;
        if let mappings @ Some(_) = Mappings::of(cx.caller, super::args::oid(&given)?)? {
            return Ok(Config {
                language: None,
                mappings,
                ctype: cx.caller.ctype(),
                stemmers: cx.caller.stemmers(),
                long_words: Cell::new(0),
            });
        }
        let name = cx.io().to_text(Oid::REGCONFIG, &given).unwrap_or_default();
        let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
        Config::named(name, cx.caller.ctype(), cx.caller.stemmers())
            .ok_or_else(|| SqlError::not_built(format!("text search configuration \"{name}\"")))
    }

    fn named(name: &str, ctype: Ctype, stemmers: PostgresVersion) -> Option<Config> {
        let language = if name == "simple" { None } else { Some(stem::Language::named(name)?) };
        Some(Config { language, mappings: None, ctype, stemmers, long_words: Cell::new(0) })
    }

    /// The tokens of a text that take a position.
    fn tokens<'t>(&self, text: &'t str) -> Result<Vec<document::Token<'t>>> {
        let mut tokens = document::all_tokens(text, self.ctype)?;
        self.long_words
            .update(|count| count + tokens.extract_if(.., |it| it.text.len() > MAX_WORD_LENGTH).count());
        tokens.retain(|token| match &self.mappings {
            Some(mappings) => mappings.recognizes(token, self.ctype),
            None => token.class.counts(),
        });
        Ok(tokens)
    }

    /// Sends a notice for each word that `tokens` has left out because of its length.
    fn report_long_words(&self, cx: &KernelContext<'_>) {
        (0..self.long_words.take())
            .for_each(|_| cx.caller.notice("word is too long to be indexed".to_owned()));
    }

    /// A word as it is searched for; `None` for a stop word.
    fn lexeme(&self, token: &document::Token<'_>) -> Option<String> {
        if let Some(mappings) = &self.mappings {
            let Lexized::Lexeme(lexeme) = mappings.lexize(token, self.ctype) else { return None };
            return Some(lexeme);
        }
        let lower = self.ctype.lowercase(token.text);
        match (self.language, token.class.is_word()) {
            (Some(language), true) => language.for_word(&lower).stem(&lower, self.stemmers),
            _ => Some(lower),
        }
    }
}

fn current_config(cx: &KernelContext<'_>) -> Result<Datum> {
    let name = cx.caller.setting("default_text_search_config").unwrap_or_default();
    cx.io().input(TypeRef::of(Oid::REGCONFIG), name)
}

/// The configuration and the text of a call with or without the first.
fn configured<'a>(cx: &KernelContext<'_>, args: &'a [Datum]) -> Result<(Config, &'a str)> {
    match args {
        [one] => Ok((Config::of(cx, None)?, text(one)?)),
        [config, value, ..] => Ok((Config::of(cx, Some(config))?, text(value)?)),
        [] => Err(SqlError::internal("a text search function without arguments")),
    }
}

/// A text's words with their positions after `before`, and the last position; stop words count as positions.
fn words_of(config: &Config, value: &str, before: usize) -> Result<(Vec<Lexeme>, usize)> {
    let tokens = config.tokens(value)?;
    let last = before + tokens.len();
    let words = tokens.into_iter().enumerate().filter_map(|(at, token)| {
        let at = (before + at + 1).min(LAST_POSITION.into()) as u16;
        Some(Lexeme { word: config.lexeme(&token)?, positions: vec![Position { at, weight: 0 }] })
    });
    Ok((memory::collect(words.map(Ok))?, last))
}

fn vector_of(config: &Config, value: &str) -> Result<Vector> {
    Ok(Vector::new(words_of(config, value, 0)?.0))
}

fn to_vector(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (config, value) = configured(cx, args)?;
    let vector = vector_of(&config, value)?;
    config.report_long_words(cx);
    Ok(vector.datum())
}

/// The words of a text joined by an operator; a phrase's distance counts the stop words between.
fn joined(config: &Config, value: &str, prefix: bool, weights: u8, phrase: bool) -> Result<Option<Query>> {
    let mut all: Option<(Query, usize)> = None;
    let mut count = 0;
    for (at, token) in config.tokens(value)?.iter().enumerate() {
        let Some(word) = config.lexeme(token) else { continue };
        count += 1;
        if count > MAX_JOINED {
            return Err(too_deep());
        }
        let next = Query::Word { word, prefix, weights };
        all = Some(match all {
            None => (next, at),
            Some((left, last)) if phrase => {
                (Query::Phrase(Box::new(left), Box::new(next), (at - last).min(16384) as u16), at)
            }
            Some((left, _)) => (Query::And(Box::new(left), Box::new(next)), at),
        });
    }
    Ok(all.map(|(query, _)| query))
}

fn to_query(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (config, value) = configured(cx, args)?;
    let mut reading = |word: &str, prefix, weights| joined(&config, word, prefix, weights, true);
    Ok(finished(cx, &config, value, parse(value, &mut reading)?))
}

fn of_words(cx: &KernelContext<'_>, args: &[Datum], is_phrase: bool) -> Result<Datum> {
    let (config, value) = configured(cx, args)?;
    Ok(finished(cx, &config, value, joined(&config, value, false, 0, is_phrase)?))
}

/// An empty query comes with a notice.
fn finished(cx: &KernelContext<'_>, config: &Config, text: &str, query: Option<Query>) -> Datum {
    config.report_long_words(cx);
    if query.is_none() {
        cx.caller.notice(match text {
            "" => "text-search query doesn't contain lexemes: \"\"".to_owned(),
            _ => "text-search query contains only stop words or doesn't contain lexemes, ignored".to_owned(),
        });
    }
    datum(&query)
}

/// A search engine's notation: quotes for phrases, `or`, and `-` for not. Only too long a text is an error.
fn websearch(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (config, value) = configured(cx, args)?;
    let (mut all, mut group): (Option<Query>, Option<Query>) = (None, None);
    let mut count = 0;
    let mut rest = value;
    let or = |a: Option<Query>, b: Option<Query>| match (a, b) {
        (Some(a), Some(b)) => Some(Query::Or(Box::new(a), Box::new(b))),
        (one, None) | (None, one) => one,
    };
    loop {
        rest = rest.trim_start_matches(|c: char| c.is_ascii_whitespace() || "&|()!:<>*".contains(c));
        let negated = rest.starts_with('-');
        rest = rest.trim_start_matches('-');
        let (part, after) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => {
                rest.split_at(rest.find(|c: char| c.is_ascii_whitespace() || c == '"').unwrap_or(rest.len()))
            }
        };
        if part.is_empty() && after.is_empty() {
            return Ok(finished(cx, &config, value, or(all, group)));
        }
        let plain = !rest.starts_with('"');
        rest = after;
        if plain && !negated && part.eq_ignore_ascii_case("or") && (all.is_some() || group.is_some()) {
            all = or(all, group.take());
            continue;
        }
        let Some(mut next) = joined(&config, part, false, 0, true)? else { continue };
        count += 1;
        if count > MAX_JOINED {
            return Err(too_deep());
        }
        if negated {
            next = Query::Not(Box::new(next));
        }
        group = Some(match group {
            Some(group) => Query::And(Box::new(group), Box::new(next)),
            None => next,
        });
    }
}

fn concat(args: &[Datum]) -> Result<Datum> {
    let (a, b) = (Vector::of(&args[0])?, Vector::of(&args[1])?);
    let last = a.0.iter().flat_map(|l| &l.positions).map(|p| p.at).max().unwrap_or(0);
    let moved = b.0.into_iter().map(|lexeme| Lexeme {
        positions: lexeme
            .positions
            .iter()
            .map(|p| Position { at: p.at.saturating_add(last).min(LAST_POSITION), ..*p })
            .collect(),
        ..lexeme
    });
    Ok(Vector::new(a.0.into_iter().chain(moved).collect()).datum())
}

/// The weight that a `"char"` names.
fn weight(value: &Datum) -> Result<u8> {
    let letter = text(value)?.chars().next();
    letter.and_then(weight_of).ok_or_else(|| {
        let code = letter.map_or(0, |c| c as u32);
        SqlError::new(SqlState::INTERNAL_ERROR, format!("unrecognized weight: {code}"))
    })
}

fn set_weight(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let only = args.get(2).map(array).transpose()?;
    let mut vector = Vector::of(&args[0])?;
    let weight = weight(&args[1]).map_err(|error| match text(&args[1]) {
        // With a list of words the message shows the letter itself.
        Ok(letter) if only.is_some() => {
            SqlError::new(SqlState::INTERNAL_ERROR, format!("unrecognized weight: {letter}"))
        }
        _ => error,
    })?;
    for lexeme in &mut vector.0 {
        interrupt::check(only.as_ref().map_or(1, |only| only.items.len()))?;
        let wanted = only.as_ref().is_none_or(|only| {
            only.items.iter().any(|word| matches!(word, Datum::Text(word) if word.as_str() == lexeme.word))
        });
        if wanted {
            lexeme.positions.iter_mut().for_each(|position| position.weight = weight);
        }
    }
    Ok(vector.datum())
}

fn strip(args: &[Datum]) -> Result<Datum> {
    let mut vector = Vector::of(&args[0])?;
    vector.0.iter_mut().for_each(|lexeme| lexeme.positions.clear());
    Ok(vector.datum())
}

fn delete(args: &[Datum]) -> Result<Datum> {
    let mut vector = Vector::of(&args[0])?;
    let words: FxHashSet<String> = match &args[1] {
        Datum::Array(words) => words
            .items
            .iter()
            .filter(|w| !w.is_null())
            .map(|w| text(w).map(str::to_owned))
            .collect::<Result<_>>()?,
        word => FxHashSet::from_iter([text(word)?.to_owned()]),
    };
    vector.0.retain(|lexeme| !words.contains(&lexeme.word));
    Ok(vector.datum())
}

/// Words with a position of one of the given weights; other positions drop out.
fn filter(args: &[Datum]) -> Result<Datum> {
    let mut vector = Vector::of(&args[0])?;
    let weights = array(&args[1])?;
    let weights = weights.items.iter().map(|letter| match letter {
        Datum::Null => {
            Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "weight array may not contain nulls"))
        }
        letter => weight(letter).map_err(|_| {
            // The letter \0 ends the message.
            let shown = text(letter).unwrap_or_default();
            let quote = if shown.is_empty() { "" } else { "\"" };
            super::args::invalid(format!("unrecognized weight: \"{shown}{quote}"))
        }),
    });
    let weights = weights.collect::<Result<FxHashSet<_>>>()?;
    for lexeme in &mut vector.0 {
        lexeme.positions.retain(|position| weights.contains(&position.weight));
    }
    vector.0.retain(|lexeme| !lexeme.positions.is_empty());
    Ok(vector.datum())
}

fn from_array(args: &[Datum]) -> Result<Datum> {
    let word = |word: &Datum| match word {
        Datum::Null => {
            Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "lexeme array may not contain nulls"))
        }
        word if text(word)?.is_empty() => Err(SqlError::new(
            SqlState::ZERO_LENGTH_CHARACTER_STRING,
            "lexeme array may not contain empty strings",
        )),
        word => Ok(Lexeme { word: text(word)?.to_owned(), positions: Vec::new() }),
    };
    Ok(Vector::new(array(&args[0])?.items.iter().map(word).collect::<Result<_>>()?).datum())
}

/// Two queries joined; an empty one leaves the other.
fn combine(args: &[Datum], join: impl Fn(Box<Query>, Box<Query>) -> Query) -> Result<Datum> {
    Ok(datum(&match (of(&args[0])?, of(&args[1])?) {
        (Some(a), Some(b)) => Some(join(Box::new(a), Box::new(b))),
        (one, None) | (None, one) => one,
    }))
}

fn phrase(args: &[Datum]) -> Result<Datum> {
    let distance = args.get(2).map(super::args::int4).transpose()?.unwrap_or(1);
    let distance = u16::try_from(distance).ok().filter(|d| *d <= 16384).ok_or_else(|| {
        super::args::invalid(
            "distance in phrase operator must be an integer value between zero and 16384 inclusive",
        )
    })?;
    combine(args, |a, b| Query::Phrase(a, b, distance))
}

/// The words of a query, each once.
fn words(query: &Query, out: &mut Vec<String>) {
    match query {
        Query::Word { word, .. } => {
            if !out.contains(word) {
                out.push(word.clone());
            }
        }
        Query::Not(inner) => words(inner, out),
        Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => {
            words(a, out);
            words(b, out);
        }
    }
}

/// Whether every word of the second query is in the first.
fn contains(a: &Datum, b: &Datum) -> Result<Datum> {
    let list = |value: &Datum| -> Result<Vec<String>> {
        let mut found = Vec::new();
        of(value)?.iter().for_each(|query| words(query, &mut found));
        Ok(found)
    };
    let (a, b) = (list(a)?, list(b)?);
    Ok(Datum::Bool(b.iter().all(|word| a.contains(word))))
}

/// The part of a query that an index could look up: without negations.
fn positive(query: Query) -> Option<Query> {
    match query {
        Query::Not(_) => None,
        Query::And(a, b) => match (positive(*a), positive(*b)) {
            (Some(a), Some(b)) => Some(Query::And(Box::new(a), Box::new(b))),
            (one, None) | (None, one) => one,
        },
        Query::Or(a, b) => Some(Query::Or(Box::new(positive(*a)?), Box::new(positive(*b)?))),
        other => Some(other),
    }
}

fn tree(args: &[Datum]) -> Result<Datum> {
    let Some(query) = of(&args[0])? else { return Ok(Datum::text("")) };
    Ok(Datum::text(positive(query).map_or_else(|| "T".to_owned(), |query| query.to_string())))
}

fn matches(vector: &Datum, query: &Datum) -> Result<Datum> {
    let Some(search) = &*Search::of(query)? else { return Ok(Datum::Bool(false)) };
    Ok(Datum::Bool(matching::matches(&search.lexemes(vector, 0)?, &search.query)?))
}

/// `text @@ tsquery` and `text @@ text`, in the default configuration.
fn text_matches(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let config = Config::of(cx, None)?;
    let vector = vector_of(&config, text(&args[0])?)?;
    let query = match cx.arg_type(1) {
        Oid::TSQUERY => of(&args[1])?,
        _ => joined(&config, text(&args[1])?, false, 0, false)?,
    };
    config.report_long_words(cx);
    query.map_or(Ok(false), |query| matching::matches(&vector, &query)).map(Datum::Bool)
}

fn unnest(args: &[Datum]) -> Result<Rows> {
    let row = |lexeme: Lexeme| {
        let numbers = lexeme.positions.iter().map(|p| Datum::Int2(p.at as i16)).collect();
        let weights = lexeme
            .positions
            .iter()
            .map(|p| Datum::text(["D", "C", "B", "A"][usize::from(p.weight)]))
            .collect();
        let places = |element, items: Vec<Datum>| {
            if items.is_empty() { Datum::Null } else { Datum::array(element, items) }
        };
        Datum::record(vec![
            (Oid::TEXT, Datum::text(lexeme.word)),
            (Oid::INT2_ARRAY, places(Oid::INT2, numbers)),
            (Oid::TEXT_ARRAY, places(Oid::TEXT, weights)),
        ])
    };
    Ok(rows(Vector::of(&args[0])?.0.into_iter().map(row).collect()))
}

fn by_order(args: &[Datum]) -> std::cmp::Ordering {
    order::compare(Oid::TSVECTOR, &args[0], &args[1])
}

fn compare(args: &[Datum]) -> std::cmp::Ordering {
    order::compare(Oid::TEXT, &args[0], &args[1])
}

pub(crate) const TABLE: Table = &[
    ("tsquery_rewrite", |_, args| rewrite::rewrite(&args[0], [&args[1], &args[2]])),
    ("to_tsvector", to_vector),
    ("to_tsvector_byid", to_vector),
    ("json_string_to_tsvector", |cx, args| json::to_vector(cx, args, false)),
    ("json_string_to_tsvector_byid", |cx, args| json::to_vector(cx, args, false)),
    ("jsonb_string_to_tsvector", |cx, args| json::to_vector(cx, args, false)),
    ("jsonb_string_to_tsvector_byid", |cx, args| json::to_vector(cx, args, false)),
    ("json_to_tsvector", |cx, args| json::to_vector(cx, args, true)),
    ("json_to_tsvector_byid", |cx, args| json::to_vector(cx, args, true)),
    ("jsonb_to_tsvector", |cx, args| json::to_vector(cx, args, true)),
    ("jsonb_to_tsvector_byid", |cx, args| json::to_vector(cx, args, true)),
    ("to_tsquery", to_query),
    ("to_tsquery_byid", to_query),
    ("plainto_tsquery", |cx, args| of_words(cx, args, false)),
    ("plainto_tsquery_byid", |cx, args| of_words(cx, args, false)),
    ("phraseto_tsquery", |cx, args| of_words(cx, args, true)),
    ("phraseto_tsquery_byid", |cx, args| of_words(cx, args, true)),
    ("websearch_to_tsquery", websearch),
    ("websearch_to_tsquery_byid", websearch),
    ("get_current_ts_config", |cx, _| current_config(cx)),
    ("ts_lexize", |cx, args| dictionary::lexize(cx.caller, &args[0], &args[1])),
    ("ts_match_vq", |_, args| matches(&args[0], &args[1])),
    ("ts_match_qv", |_, args| matches(&args[1], &args[0])),
    ("ts_match_tq", text_matches),
    ("ts_match_tt", text_matches),
    ("ts_rank_tt", |_, args| rank::rank(None, &args[0], &args[1], None)),
    ("ts_rank_ttf", |_, args| rank::rank(None, &args[0], &args[1], Some(&args[2]))),
    ("ts_rank_wtt", |_, args| rank::rank(Some(&args[0]), &args[1], &args[2], None)),
    ("ts_rank_wttf", |_, args| rank::rank(Some(&args[0]), &args[1], &args[2], Some(&args[3]))),
    ("ts_headline", |cx, args| headline::headline(cx, args, false)),
    ("ts_headline_byid", |cx, args| headline::headline(cx, args, false)),
    ("ts_headline_json", |cx, args| headline::headline(cx, args, false)),
    ("ts_headline_json_opt", |cx, args| headline::headline(cx, args, true)),
    ("ts_headline_json_byid", |cx, args| headline::headline(cx, args, false)),
    ("ts_headline_json_byid_opt", |cx, args| headline::headline(cx, args, true)),
    ("ts_headline_jsonb", |cx, args| headline::headline(cx, args, false)),
    ("ts_headline_jsonb_opt", |cx, args| headline::headline(cx, args, true)),
    ("ts_headline_jsonb_byid", |cx, args| headline::headline(cx, args, false)),
    ("ts_headline_jsonb_byid_opt", |cx, args| headline::headline(cx, args, true)),
    ("ts_headline_opt", |cx, args| headline::headline(cx, args, true)),
    ("ts_headline_byid_opt", |cx, args| headline::headline(cx, args, true)),
    ("ts_rankcd_tt", |_, args| cover::rank(None, &args[0], &args[1], None)),
    ("ts_rankcd_ttf", |_, args| cover::rank(None, &args[0], &args[1], Some(&args[2]))),
    ("ts_rankcd_wtt", |_, args| cover::rank(Some(&args[0]), &args[1], &args[2], None)),
    ("ts_rankcd_wttf", |_, args| cover::rank(Some(&args[0]), &args[1], &args[2], Some(&args[3]))),
    ("tsvector_concat", |_, args| concat(args)),
    ("tsvector_setweight", set_weight),
    ("tsvector_setweight_by_filter", set_weight),
    ("tsvector_strip", |_, args| strip(args)),
    ("tsvector_length", |_, args| Ok(Datum::Int4(Vector::of(&args[0])?.0.len() as i32))),
    ("tsvector_delete_str", |_, args| delete(args)),
    ("tsvector_delete_arr", |_, args| delete(args)),
    ("tsvector_filter", |_, args| filter(args)),
    ("tsvector_to_array", |_, args| {
        let words = Vector::of(&args[0])?.0.into_iter().map(|lexeme| Datum::text(lexeme.word));
        Ok(Datum::array(Oid::TEXT, words.collect()))
    }),
    ("array_to_tsvector", |_, args| from_array(args)),
    ("tsvector_eq", |_, args| Ok(Datum::Bool(compare(args).is_eq()))),
    ("tsvector_ne", |_, args| Ok(Datum::Bool(compare(args).is_ne()))),
    ("tsvector_lt", |_, args| Ok(Datum::Bool(by_order(args).is_lt()))),
    ("tsvector_le", |_, args| Ok(Datum::Bool(by_order(args).is_le()))),
    ("tsvector_gt", |_, args| Ok(Datum::Bool(by_order(args).is_gt()))),
    ("tsvector_ge", |_, args| Ok(Datum::Bool(by_order(args).is_ge()))),
    ("tsvector_cmp", |_, args| Ok(Datum::Int4(by_order(args) as i32))),
    ("tsquery_eq", |_, args| Ok(Datum::Bool(compare(args).is_eq()))),
    ("tsquery_ne", |_, args| Ok(Datum::Bool(compare(args).is_ne()))),
    ("tsquery_and", |_, args| combine(args, Query::And)),
    ("tsquery_or", |_, args| combine(args, Query::Or)),
    ("tsquery_not", |_, args| Ok(datum(&of(&args[0])?.map(|query| Query::Not(Box::new(query)))))),
    ("tsquery_phrase", |_, args| phrase(args)),
    ("tsquery_phrase_distance", |_, args| phrase(args)),
    ("tsquery_numnode", |_, args| Ok(Datum::Int4(of(&args[0])?.map_or(0, |query| query.nodes() as i32)))),
    ("tsquerytree", |_, args| tree(args)),
    ("tsq_mcontains", |_, args| contains(&args[0], &args[1])),
    ("tsq_mcontained", |_, args| contains(&args[1], &args[0])),
];

pub(crate) const SETS: SetTable =
    &[("ts_stat1", stat::stat), ("ts_stat2", stat::stat), ("tsvector_unnest", |_, args| unnest(args))];

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::types::textsearch::query::as_written;

    /// Every result is PostgreSQL 15's.
    #[test]
    fn reads_documents_as_postgres() {
        for (config, text, expected) in [
            (
                Config::named("english", Ctype::Ascii, PostgresVersion::V15).unwrap(),
                "The quick brown foxes jumped over the lazy dogs; e-mail me at joe.doe@example.com",
                "'brown':3 'dog':9 'e':11 'e-mail':10 'fox':4 'joe.doe@example.com':15 'jump':5 'lazi':8 'mail':12 'quick':2",
            ),
            (
                Config::named("simple", Ctype::Ascii, PostgresVersion::V15).unwrap(),
                "a a b the",
                "'a':1,2 'b':3 'the':4",
            ),
        ] {
            assert_eq!(vector_of(&config, text).unwrap().to_string(), expected);
        }
        let phrase = joined(
            &Config::named("english", Ctype::Ascii, PostgresVersion::V15).unwrap(),
            "the fat a cats",
            false,
            0,
            true,
        )
        .unwrap()
        .unwrap();
        assert_eq!(phrase.to_string(), "'fat' <2> 'cat'");
        assert!(parse("fat &", &mut as_written).is_err());
    }
}
