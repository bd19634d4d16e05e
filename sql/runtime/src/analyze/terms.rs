//! The statistics of the terms in a table's inverted indexes.

use super::expression::calls_user_function;
use super::sample::SampledRow;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::statistics::{TARGET, TermStatistics};
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::{IndexCodec, IndexSource, InvertedColumn, TableCodec};
use sql_state::info::SessionInfo;
use sql_types::Result;
use std::cmp::Reverse;
use std::collections::HashMap;

const MAX_COMMON: usize = 5 * TARGET;
const MAX_BOUNDS: usize = 2 * TARGET;
/// A term in fewer rows of the sample may be there by chance.
const MIN_COMMON_ROWS: usize = 5;
/// A column's terms come from sampled rows until there are so many, or until the rows have so many bytes.
const MAX_TERMS: usize = 200_000;
const MAX_BYTES: usize = 4 << 20;

/// Left out are indexes with user-defined functions, which need a role.
pub(super) fn term_statistics(
    codec: &TableCodec,
    catalog: &CatalogSnapshot,
    sample: &[SampledRow],
) -> Vec<TermStatistics> {
    let info = SessionInfo::neutral();
    let eval = EvalContext { call: CallContext::new(&info, catalog), params: &[] };
    let mut all = vec![];
    for index in codec.indexes.iter().filter(|_| !sample.is_empty()) {
        for column in index.inverted.iter().flat_map(|inverted| &inverted.columns) {
            let expression =
                matches!(&column.source, IndexSource::Expression(expr) if calls_user_function(&expr.bound));
            if !expression && !index.predicate.as_ref().is_some_and(|it| calls_user_function(&it.bound)) {
                // An index that is being built may be about to fail on a row.
                all.extend(of_column(index, column, sample, &eval).ok());
            }
        }
    }
    all
}

fn of_column(
    index: &IndexCodec,
    column: &InvertedColumn,
    sample: &[SampledRow],
    eval: &EvalContext<'_>,
) -> Result<TermStatistics> {
    let (mut counts, rows) = count_terms(index, column, sample, eval)?;
    counts.sort_unstable_by(|a, b| (Reverse(a.1), &a.0).cmp(&(Reverse(b.1), &b.0)));
    let mut others = counts.split_off(counts.partition_point(|it| it.1 >= MIN_COMMON_ROWS).min(MAX_COMMON));
    counts.sort_unstable();
    others.sort_unstable();
    let entries: usize = others.iter().map(|it| it.1).sum();
    let step = entries.div_ceil(MAX_BOUNDS).max(1);
    let repeated = others.iter().flat_map(|(term, count)| std::iter::repeat_n(term, *count));
    Ok(TermStatistics {
        index: index.oid.0,
        place: column.place,
        ty: column.ty,
        common: counts.into_iter().map(|(term, count)| (term, count as f64 / rows)).collect(),
        other: entries as f64 / others.len().max(1) as f64 / rows,
        bounds: repeated.skip(step / 2).step_by(step).cloned().collect(),
        step: step as f64 / rows,
    })
}

/// Returns each term with its number of rows, and the number of all rows that were examined.
fn count_terms(
    index: &IndexCodec,
    column: &InvertedColumn,
    sample: &[SampledRow],
    eval: &EvalContext<'_>,
) -> Result<(Vec<(Vec<u8>, usize)>, f64)> {
    let mut shuffled: Vec<&SampledRow> = sample.iter().collect();
    shuffled.sort_unstable_by_key(|row| row.drawn);
    let (mut counts, mut rows, mut terms, mut bytes) = (HashMap::new(), 0.0, 0, 0);
    for row in shuffled {
        if index.predicate.as_ref().map_or(Ok(true), |it| it.compiled.passes(eval, &row.values))? {
            for term in column.terms(&row.values, MAX_TERMS, eval)?.unwrap_or_default() {
                *counts.entry(term).or_insert(0_usize) += 1;
                terms += 1;
            }
        }
        (rows, bytes) = (rows + 1.0, bytes + row.bytes);
        if terms >= MAX_TERMS || bytes >= MAX_BYTES {
            break;
        }
    }
    Ok((counts.into_iter().map(|(term, count)| (term.to_vec(), count)).collect(), rows))
}
