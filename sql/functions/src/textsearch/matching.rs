//! Whether a tsvector satisfies a tsquery.

use sql_types::types::textsearch::{Position, Query, Vector};
use sql_types::{Result, interrupt};

/// The positions where part of a phrase ends, or all but those; `width` is how far it reaches back from there.
#[derive(Clone, Default)]
struct Positions {
    all_but: bool,
    at: Vec<i32>,
    width: i32,
}

pub(super) fn matches(vector: &Vector, query: &Query) -> Result<bool> {
    interrupt::check(1 + vector.0.len())?;
    Ok(match query {
        Query::Word { .. } => found(vector, query).next().is_some(),
        Query::Not(inner) => !matches(vector, inner)?,
        Query::And(a, b) => matches(vector, a)? && matches(vector, b)?,
        Query::Or(a, b) => matches(vector, a)? || matches(vector, b)?,
        Query::Phrase(..) => {
            let places = places(vector, query)?;
            places.all_but || !places.at.is_empty()
        }
    })
}

/// The positions of the words that a query's word means; a word without positions gives an empty list.
pub(super) fn found(vector: &Vector, query: &Query) -> impl Iterator<Item = Vec<Position>> {
    let (word, prefix, weights) = match query {
        Query::Word { word, prefix, weights } => (&word[..], *prefix, *weights),
        _ => ("", false, 0),
    };
    vector.0.iter().filter_map(move |lexeme| {
        let same = if prefix { lexeme.word.starts_with(word) } else { lexeme.word == word };
        if !same {
            return None;
        }
        let wanted = |position: &&Position| weights == 0 || weights >> position.weight & 1 == 1;
        let positions: Vec<Position> = lexeme.positions.iter().filter(wanted).copied().collect();
        // Without positions a word has no weight, and any will do.
        let fits = !positions.is_empty() || lexeme.positions.is_empty();
        fits.then_some(positions)
    })
}

fn places(vector: &Vector, query: &Query) -> Result<Positions> {
    interrupt::check(1 + vector.0.len())?;
    Ok(match query {
        Query::Word { .. } => {
            let mut at: Vec<i32> =
                found(vector, query).flatten().map(|position| position.at.into()).collect();
            at.sort_unstable();
            at.dedup();
            Positions { all_but: false, at, width: 0 }
        }
        Query::Not(inner) => {
            let inner = places(vector, inner)?;
            Positions { all_but: !inner.all_but, ..inner }
        }
        Query::And(a, b) => join(places(vector, a)?, places(vector, b)?, 0, |a, b| a && b),
        Query::Or(a, b) => join(places(vector, a)?, places(vector, b)?, 0, |a, b| a || b),
        Query::Phrase(a, b, distance) => {
            let right = places(vector, b)?;
            let (reach, width) = (i32::from(*distance) + right.width, right.width);
            let left = places(vector, a)?;
            let total = i32::from(*distance) + width + left.width;
            Positions { width: total, ..join(left, right, reach, |a, b| a && b) }
        }
    })
}

/// Both sides' positions, the left ones moved by `reach`, joined by a rule over membership.
fn join(a: Positions, b: Positions, reach: i32, rule: fn(bool, bool) -> bool) -> Positions {
    let moved: Vec<i32> = a.at.iter().map(|at| at + reach).collect();
    let mut candidates = [&moved[..], &b.at[..]].concat();
    candidates.sort_unstable();
    candidates.dedup();
    // Everywhere else both sides say what they say of a position that they do not list.
    let all_but = rule(a.all_but, b.all_but);
    let holds = |at: &i32| {
        rule(moved.binary_search(at).is_ok() != a.all_but, b.at.binary_search(at).is_ok() != b.all_but)
    };
    candidates.retain(|at| holds(at) != all_but);
    Positions { all_but, at: candidates, width: a.width.max(b.width) }
}
