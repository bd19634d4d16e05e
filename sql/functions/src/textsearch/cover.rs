//! `ts_rank_cd`: a document ranks by its covers, the shortest extents of it that satisfy the query.

use super::matching::{found, matches};
use super::rank::given_weights;
use super::search::Search;
use crate::args::int4;
use sql_types::types::Datum;
use sql_types::types::textsearch::{Lexeme, Position, Query, Vector};
use sql_types::{Result, interrupt};

/// One position of a document where a word of the query appears.
type Occurrence<'v> = (Position, &'v str);

/// Positions of a document from one to another, both counted.
struct Cover {
    first: usize,
    last: usize,
}

pub(super) fn rank(
    weights: Option<&Datum>,
    vector: &Datum,
    query: &Datum,
    method: Option<&Datum>,
) -> Result<Datum> {
    let weights = given_weights(weights)?.map(|weight| 1.0 / f64::from(weight));
    let method = method.map_or(Ok(0), int4)?;
    let Some(search) = &*Search::of(query)? else { return Ok(Datum::Float4(0.0)) };
    let (vector, query) = (search.lexemes(vector, method)?, &search.query);
    let places = places(&vector, query)?;
    let (mut rank, mut nearness, mut before, mut covers) = (0.0, 0.0, 0.0, 0);
    let mut from = 0;
    while let Some(cover) = next_cover(&places, from, query)? {
        from = cover.first + 1;
        let at = |place: usize| i32::from(places[place].0.at);
        let (inside, reach) = ((cover.last - cover.first) as i32, at(cover.last) - at(cover.first));
        let weight: f64 =
            places[cover.first..=cover.last].iter().map(|(p, _)| weights[usize::from(p.weight)]).sum();
        // Positions end at a limit: beyond it half of the cover counts as noise.
        let noise = if reach < inside { inside / 2 } else { reach - inside };
        rank += f64::from(inside + 1) / weight / f64::from(1 + noise);
        let middle = f64::from(at(cover.first) + at(cover.last)) / 2.0;
        if covers > 0 && middle > before {
            nearness += 1.0 / (middle - before);
        }
        before = middle;
        covers += 1;
    }
    let words = vector.0.len() as f64;
    let length: f64 = vector.0.iter().map(|lexeme| lexeme.positions.len().max(1) as f64).sum();
    let mut divide = |bit: i32, by: f64| {
        if method & bit != 0 && by > 0.0 {
            rank /= by;
        }
    };
    if words > 0.0 {
        divide(1, (length + 1.0).ln());
        divide(2, length);
    }
    if nearness > 0.0 {
        divide(4, f64::from(covers) / nearness);
    }
    if words > 0.0 {
        divide(8, words);
        divide(16, (words + 1.0).ln() / 2f64.ln());
    }
    if method & 32 != 0 {
        rank /= rank + 1.0;
    }
    Ok(Datum::Float4(rank as f32))
}

/// Where words of the query appear, in the document's order.
fn places<'v>(vector: &'v Vector, query: &Query) -> Result<Vec<Occurrence<'v>>> {
    let mut words = Vec::new();
    query_words(query, &mut words);
    let mut places: Vec<Occurrence<'v>> = Vec::new();
    for lexeme in &vector.0 {
        interrupt::check(words.len() * (1 + lexeme.positions.len()))?;
        let alone = Vector(vec![lexeme.clone()]);
        let wanted = words.iter().flat_map(|word| found(&alone, word)).flatten();
        places.extend(wanted.map(|position| (position, lexeme.word.as_str())));
    }
    places.sort_by_key(|(position, word)| (position.at, position.weight, *word));
    places.dedup();
    Ok(places)
}

fn query_words<'q>(query: &'q Query, out: &mut Vec<&'q Query>) {
    match query {
        Query::Word { .. } => out.push(query),
        Query::Not(inner) => query_words(inner, out),
        Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => {
            query_words(a, out);
            query_words(b, out);
        }
    }
}

/// The first cover that begins at `from` or later.
fn next_cover(places: &[Occurrence<'_>], from: usize, query: &Query) -> Result<Option<Cover>> {
    let satisfied = |places: &[Occurrence<'_>]| {
        let lexeme = |(position, word): &Occurrence<'_>| Lexeme {
            word: (*word).to_owned(),
            positions: vec![*position],
        };
        interrupt::check(places.len())?;
        matches(&Vector::new(places.iter().map(lexeme).collect()), query)
    };
    for last in from..places.len() {
        if !satisfied(&places[from..=last])? {
            continue;
        }
        let mut first = last;
        while !satisfied(&places[first..=last])? {
            first -= 1;
        }
        return Ok(Some(Cover { first, last }));
    }
    Ok(None)
}
