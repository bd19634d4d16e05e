//! `ts_stat`: in how many of a query's vectors each lexeme occurs, and how often.

use crate::KernelContext;
use crate::args::{invalid, text};
use crate::set::{Rows, rows};
use sql_types::types::Datum;
use sql_types::types::textsearch::Vector;
use sql_types::types::textsearch::vector::weight_of;
use sql_types::{Oid, Result};
use std::collections::BTreeMap;

/// `ts_stat(query [, weights])`.
pub(super) fn stat(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let weights: Vec<u8> =
        args.get(1).map(text).transpose()?.unwrap_or_default().chars().filter_map(weight_of).collect();
    let mut counts: BTreeMap<String, (i32, i32)> = BTreeMap::new();
    for row in cx.caller.query(text(&args[0])?)? {
        for lexeme in vector_of(&row)?.into_iter().flat_map(|vector| vector.0) {
            let entries = match weights.is_empty() {
                true => lexeme.positions.len().max(1),
                false => {
                    lexeme.positions.iter().filter(|position| weights.contains(&position.weight)).count()
                }
            };
            if entries > 0 {
                let (documents, total) = counts.entry(lexeme.word).or_default();
                (*documents, *total) = (documents.saturating_add(1), total.saturating_add(entries as i32));
            }
        }
    }
    let row = |(word, (documents, total)): (String, (i32, i32))| {
        let count = |count| (Oid::INT4, Datum::Int4(count));
        Datum::record(vec![(Oid::TEXT, Datum::text(word)), count(documents), count(total)])
    };
    Ok(rows(counts.into_iter().rev().map(row).collect()))
}

/// `None` for a null.
fn vector_of(row: &Datum) -> Result<Option<Vector>> {
    let fields = if let Datum::Record(row) = row { &row.fields[..] } else { &[] };
    match fields {
        [(Oid::TSVECTOR, value)] => (!value.is_null()).then(|| Vector::of(value)).transpose(),
        _ => Err(invalid("ts_stat query must return one tsvector column")),
    }
}
