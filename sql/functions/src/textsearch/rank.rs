//! `ts_rank`: how well a document fits a query, by how often and how near its words appear.

use super::matching::found;
use super::search::Search;
use crate::args::{array, int4, invalid, text};
use sql_types::types::Datum;
use sql_types::types::textsearch::{Position, Query, Vector};
use sql_types::{Result, SqlError, SqlState, interrupt, memory};

/// Weights of D, C, B, A.
const WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];
/// What the sum of 1/n² comes to.
const LIMIT: f64 = 1.644_934_066_85;

pub(super) fn rank(
    weights: Option<&Datum>,
    vector: &Datum,
    query: &Datum,
    method: Option<&Datum>,
) -> Result<Datum> {
    let weights = given_weights(weights)?;
    let method = method.map_or(Ok(0), int4)?;
    let (search, is_empty) = (Search::of(query)?, text(vector)?.is_empty());
    let Some(search) = Option::as_ref(&search).filter(|_| !is_empty) else { return Ok(Datum::Float4(0.0)) };
    let (vector, query) = (search.lexemes(vector, method)?, &search.query);
    let mut words = Vec::new();
    distinct_words(query, &mut words);
    let near = matches!(query, Query::And(..) | Query::Phrase(..)) && words.len() > 1;
    let rank =
        if near { by_distance(&weights, &vector, &words)? } else { by_count(&weights, &vector, &words)? };
    Ok(Datum::Float4(normalized(if rank < 0.0 { 1e-20 } else { rank }, &vector, method)))
}

/// The weights of an argument, or the usual ones.
pub(super) fn given_weights(value: Option<&Datum>) -> Result<[f32; 4]> {
    let Some(value) = value else { return Ok(WEIGHTS) };
    let wrong = |message: &str| SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message);
    let given = array(value)?;
    if given.dims.len() != 1 {
        return Err(wrong("array of weight must be one-dimensional"));
    }
    if given.items.len() < 4 {
        return Err(wrong("array of weight is too short"));
    }
    let mut weights = WEIGHTS;
    for (slot, value) in weights.iter_mut().zip(&given.items) {
        let Datum::Float4(weight) = value else {
            return Err(SqlError::new(
                SqlState::NULL_VALUE_NOT_ALLOWED,
                "array of weight must not contain nulls",
            ));
        };
        if *weight > 1.0 {
            return Err(invalid("weight out of range"));
        }
        if *weight >= 0.0 {
            *slot = *weight;
        }
    }
    Ok(weights)
}

/// The query's words, each once. The weights that it requests do not count here.
fn distinct_words(query: &Query, out: &mut Vec<Query>) {
    match query {
        Query::Word { word, prefix, .. } => {
            let word = Query::Word { word: word.clone(), prefix: *prefix, weights: 0 };
            if !out.contains(&word) {
                out.push(word);
            }
        }
        Query::Not(inner) => distinct_words(inner, out),
        Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => {
            distinct_words(a, out);
            distinct_words(b, out);
        }
    }
}

fn by_count(weights: &[f32; 4], vector: &Vector, words: &[Query]) -> Result<f32> {
    let mut rank = 0.0f32;
    for places in words.iter().flat_map(|word| found(vector, word)) {
        interrupt::check(1 + places.len())?;
        let own: Vec<f32> = if places.is_empty() {
            vec![weights[0]]
        } else {
            places.iter().map(|place| weights[usize::from(place.weight)]).collect()
        };
        let (mut sum, mut best, mut at) = (0.0f32, -1.0f32, 0);
        for (n, weight) in own.iter().enumerate() {
            sum += weight / ((n + 1) * (n + 1)) as f32;
            if *weight > best {
                (best, at) = (*weight, n);
            }
        }
        let value = best + sum - best / ((at + 1) * (at + 1)) as f32;
        rank = (f64::from(rank) + f64::from(value) / LIMIT) as f32;
    }
    Ok(rank / words.len() as f32)
}

fn by_distance(weights: &[f32; 4], vector: &Vector, words: &[Query]) -> Result<f32> {
    // Without positions a word is at the far end.
    let nowhere = || vec![Position { at: 0, weight: 0 }];
    let all = words
        .iter()
        .flat_map(|word| found(vector, word))
        .map(|places| if places.is_empty() { (nowhere(), true) } else { (places, false) });
    let all: Vec<(Vec<Position>, bool)> = memory::collect(all.map(Ok))?;
    let mut rank = -1.0f32;
    for (at, (here, here_nowhere)) in all.iter().enumerate() {
        for (there, there_nowhere) in &all[..at] {
            interrupt::check(here.len() * there.len())?;
            for (x, y) in here.iter().flat_map(|x| there.iter().map(move |y| (x, y))) {
                let apart = x.at.abs_diff(y.at);
                if apart == 0 && !here_nowhere && !there_nowhere {
                    continue;
                }
                let apart = if apart == 0 { 16384 } else { apart };
                let pair = weights[usize::from(x.weight)] * weights[usize::from(y.weight)] * nearness(apart);
                let value = f64::from(pair).sqrt() as f32;
                rank = if rank < 0.0 {
                    value
                } else {
                    (1.0 - (1.0 - f64::from(rank)) * (1.0 - f64::from(value))) as f32
                };
            }
        }
    }
    Ok(rank)
}

fn nearness(apart: u16) -> f32 {
    if apart > 100 {
        return 1e-30;
    }
    (1.0 / (1.005 + 0.05 * (f64::from(f32::from(apart)) / 1.5 - 2.0).exp())) as f32
}

/// Divides by what the bits of `method` name.
fn normalized(rank: f32, vector: &Vector, method: i32) -> f32 {
    let words = vector.0.len() as f64;
    let length: f64 = vector.0.iter().map(|lexeme| lexeme.positions.len().max(1) as f64).sum();
    let mut rank = rank;
    let mut divide = |bit: i32, by: f64| {
        if method & bit != 0 && by > 0.0 {
            rank = (f64::from(rank) / by) as f32;
        }
    };
    divide(1, (length + 1.0).ln() / 2f64.ln());
    divide(2, length);
    divide(8, words);
    divide(16, (words + 1.0).ln() / 2f64.ln());
    if method & 32 != 0 {
        rank /= rank + 1.0;
    }
    rank
}
