//! What text search and trigram operators require of the terms of a text.

use super::Search;
use super::term::{LEXEME_PREFIX_BYTES, Term, of_lexeme};
use sql_functions::trigram::{self, Trigram};
use sql_types::regex::Substrings;
use sql_types::types::locale::Ctype;
use sql_types::types::textsearch::Query;

/// `@@`. Weights, distances and words that must be missing are left to the check of each candidate.
pub(super) fn matching(column: u8, query: &Query) -> Search {
    match query {
        Query::Word { word, prefix: false, .. } => Search::Term(column, of_lexeme(word)),
        Query::Word { word, prefix: true, .. } => {
            Search::Prefix(column, word.bytes().take(LEXEME_PREFIX_BYTES).collect())
        }
        Query::Not(_) => Search::Everything,
        Query::And(a, b) | Query::Phrase(a, b, _) => Search::all([matching(column, a), matching(column, b)]),
        Query::Or(a, b) => Search::any([matching(column, a), matching(column, b)]),
    }
}

/// Whether `matching` holds only for the rows that match.
pub(super) fn is_exact(query: &Query) -> bool {
    match query {
        Query::Word { word, weights, .. } => *weights == 0 && word.len() <= LEXEME_PREFIX_BYTES,
        Query::And(a, b) | Query::Or(a, b) => is_exact(a) && is_exact(b),
        Query::Not(_) | Query::Phrase(..) => false,
    }
}

/// `LIKE` and `ILIKE`.
pub(super) fn like(column: u8, ctype: Ctype, pattern: &str) -> Search {
    Search::all(each(column, trigram::of_pattern(pattern, ctype)))
}

/// `~` and `~*`. The filter reports a malformed pattern.
pub(super) fn regex(column: u8, ctype: Ctype, pattern: &str, ignore_case: bool) -> Search {
    // As in a pattern of LIKE, a wildcard stands for what cannot be folded by itself.
    let fold = |c: char| match c {
        '\\' | 'σ' | 'ς' | 'Σ' => '_',
        c if ctype.is_alphanumeric(c) => ctype.lower(c),
        c => c,
    };
    let substrings = Substrings::of(pattern, ignore_case, &fold);
    substrings.map_or(Search::Everything, |substrings| containing(column, ctype, &substrings))
}

fn containing(column: u8, ctype: Ctype, substrings: &Substrings) -> Search {
    let each =
        |parts: &[Substrings]| Vec::from_iter(parts.iter().map(|part| containing(column, ctype, part)));
    match substrings {
        Substrings::One(text) => like(column, ctype, &format!("%{text}%")),
        Substrings::All(parts) => Search::all(each(parts)),
        Substrings::Any(parts) => Search::any(each(parts)),
    }
}

/// `%`, `<%` and `<<%`.
pub(super) fn alike(column: u8, ctype: Ctype, text: &str, threshold: f64) -> Search {
    let trigrams = trigram::different(text, ctype);
    Search::at_least(trigram::fewest_shared(trigrams.len(), threshold), each(column, trigrams).collect())
}

fn each(column: u8, trigrams: Vec<Trigram>) -> impl Iterator<Item = Search> {
    trigrams.into_iter().map(move |trigram| Search::Term(column, Term::from(&trigram)))
}
