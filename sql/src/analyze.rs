//! ANALYZE: one pass over a table that counts its rows and keeps a random sample, then the statistics of
//! each column from the sample, by PostgreSQL's rules.

use crate::cancel::CancelToken;
use crate::catalog::{CatalogSnapshot, key_kind};
use crate::node::SqlNode;
use crate::statistics::{ColumnStatistics, TARGET, TableStatistics};
use crate::table::TableCodec;
use crate::types::{Datum, TypeRef, compare, output};
use crate::{Oid, Result, SqlError, txn_error};
use rand::Rng;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use storage::engine::Direction;
use txn::{KvBlock, ReadView};

/// Rows of the sample: enough for a histogram of `TARGET` steps (PostgreSQL takes 300 a step).
const SAMPLE: usize = 300 * TARGET;
/// Longer values are counted, not compared.
const LONGEST: usize = 1024;

/// Gathers the statistics of a table, as `view` shows it, and keeps them. Answers its rows.
pub(crate) async fn analyze(
    node: &Arc<SqlNode>,
    catalog: &CatalogSnapshot,
    table: Oid,
    view: ReadView,
    cancel: CancelToken,
) -> Result<i64> {
    let codec = TableCodec::of(catalog, table)?;
    let work = tokio::task::spawn_blocking(move || {
        let (rows, sample) = sample(&codec, &view, &cancel)?;
        statistics(&codec, rows, &sample)
    });
    let statistics = work.await.map_err(|e| SqlError::internal(format!("ANALYZE ended early: {e}")))??;
    let rows = statistics.rows as i64;
    node.statistics.put(&node.db, &TableCodec::of(catalog, table)?.table, statistics).await?;
    Ok(rows)
}

/// Counts the rows and keeps up to `SAMPLE` of them, each row with the same chance, in their order.
fn sample(codec: &TableCodec, view: &ReadView, cancel: &CancelToken) -> Result<(u64, Vec<Vec<Datum>>)> {
    let mut scan = view.scan(codec.span(), Direction::Forward);
    let mut block = KvBlock::default();
    let mut kept: Vec<(u64, Vec<Datum>)> = vec![];
    let columns: Vec<usize> = codec.table.live_columns().map(|c| c.number as usize - 1).collect();
    let mut random = rand::rng();
    let mut rows = 0u64;
    while scan.next_block_blocking(4096, 4 << 20, &mut block).map_err(txn_error)? {
        cancel.check()?;
        for (key, row) in block.iter() {
            rows += 1;
            let place = match kept.len() < SAMPLE {
                true => kept.len(),
                false => random.random_range(0..rows) as usize,
            };
            if place >= SAMPLE {
                continue;
            }
            let mut values = vec![Datum::Null; codec.width()];
            codec.decode(key, row, &columns, &mut values)?;
            match kept.get_mut(place) {
                Some(old) => *old = (rows, values),
                None => kept.push((rows, values)),
            }
        }
    }
    kept.sort_unstable_by_key(|(at, _)| *at);
    Ok((rows, kept.into_iter().map(|(_, values)| values).collect()))
}

fn statistics(codec: &TableCodec, rows: u64, sample: &[Vec<Datum>]) -> Result<TableStatistics> {
    let mut columns = BTreeMap::new();
    for column in codec.table.live_columns() {
        let at = column.number as usize - 1;
        columns.insert(column.number, column_statistics(column.ty, rows, sample.iter().map(|row| &row[at])));
    }
    Ok(TableStatistics { rows: rows as f64, columns })
}

/// A value of the sample, how often it is there.
struct Run<'a> {
    value: &'a Datum,
    count: usize,
}

fn column_statistics<'a>(
    ty: TypeRef,
    rows: u64,
    sample: impl ExactSizeIterator<Item = &'a Datum>,
) -> ColumnStatistics {
    let total = sample.len();
    let mut bytes = 0;
    let mut values: Vec<(usize, &Datum)> = vec![];
    let mut nulls = 0;
    for (at, value) in sample.enumerate() {
        if value.is_null() {
            nulls += 1;
            continue;
        }
        let width = width(value);
        bytes += width;
        if width <= LONGEST {
            values.push((at, value));
        }
    }
    let present = total - nulls;
    let mut statistics = ColumnStatistics {
        ty,
        null_fraction: share(nulls, total),
        width: (bytes / present.max(1)) as i32,
        distinct: 0.0,
        common: vec![],
        bounds: vec![],
        correlation: None,
        values: OnceLock::new(),
    };
    if values.is_empty() || key_kind(ty.oid).is_none() {
        return statistics;
    }
    values.sort_by(|(_, a), (_, b)| compare(ty.oid, a, b));
    statistics.correlation = correlation(&values);
    let mut runs: Vec<Run<'_>> = vec![];
    for (_, value) in &values {
        match runs.last_mut() {
            Some(run) if compare(ty.oid, run.value, value).is_eq() => run.count += 1,
            _ => runs.push(Run { value, count: 1 }),
        }
    }
    statistics.distinct = distinct(&runs, values.len(), rows as f64 * share(present, total));
    let text = |value: &Datum| {
        let mut text = vec![];
        output(ty.oid, value, &Default::default(), &mut text);
        String::from_utf8_lossy(&text).into_owned()
    };
    let common = common(&runs, values.len());
    statistics.common =
        common.iter().map(|at| (text(runs[*at].value), share(runs[*at].count, total))).collect();
    let others: Vec<&Run<'_>> =
        runs.iter().enumerate().filter(|(i, _)| !common.contains(i)).map(|(_, r)| r).collect();
    statistics.bounds = bounds(&others).into_iter().map(text).collect();
    statistics
}

fn share(part: usize, whole: usize) -> f64 {
    part as f64 / whole.max(1) as f64
}

fn width(value: &Datum) -> usize {
    match value {
        Datum::Text(text) => text.len(),
        Datum::Bytes(bytes) => bytes.len(),
        Datum::Numeric(value) => 8 + 2 * value.digits.len(),
        Datum::Array(array) => 24 + 8 * array.items.len(),
        Datum::Bool(_) => 1,
        Datum::Int2(_) => 2,
        Datum::Int4(_) | Datum::Date(_) | Datum::Float4(_) | Datum::Oid(_) => 4,
        Datum::Uuid(_) | Datum::Interval(_) => 16,
        _ => 8,
    }
}

/// Haas and Stokes' estimate, as PostgreSQL uses it: d·n / (n - f1 + f1·n/N), where f1 values were seen
/// once; a column whose values are nearly all different grows with the table.
fn distinct(runs: &[Run<'_>], sampled: usize, rows: f64) -> f64 {
    let (found, once) = (runs.len() as f64, runs.iter().filter(|run| run.count == 1).count() as f64);
    let n = sampled as f64;
    if once == n {
        return -1.0;
    }
    let estimate = if rows <= n { found } else { found * n / (n - once + once * n / rows) };
    let estimate = estimate.clamp(found, rows.max(found)).round();
    if estimate > 0.1 * rows { -(estimate / rows.max(1.0)).min(1.0) } else { estimate }
}

/// Positions of the values that are clearly more frequent than the average, most frequent first.
fn common(runs: &[Run<'_>], sampled: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..runs.len()).filter(|at| runs[*at].count > 1).collect();
    order.sort_by_key(|at| std::cmp::Reverse(runs[*at].count));
    // When the sample shows few values, they are all there is.
    if runs.len() <= TARGET && order.len() == runs.len() {
        return order;
    }
    let average = sampled as f64 / runs.len() as f64;
    order.retain(|at| runs[*at].count as f64 > 1.25 * average);
    order.truncate(TARGET);
    order
}

/// At most `TARGET` + 1 values with the same number of rows between them.
fn bounds<'a>(others: &[&Run<'a>]) -> Vec<&'a Datum> {
    if others.len() < 2 {
        return vec![];
    }
    let total: usize = others.iter().map(|run| run.count).sum();
    let steps = TARGET.min(others.len() - 1);
    let (mut at, mut seen) = (0, others[0].count);
    (0..=steps)
        .map(|step| {
            let wanted = step * (total - 1) / steps;
            while seen <= wanted {
                at += 1;
                seen += others[at].count;
            }
            others[at].value
        })
        .collect()
}

/// Pearson's correlation between the place of a row and the rank of its value.
fn correlation(sorted: &[(usize, &Datum)]) -> Option<f64> {
    let n = sorted.len() as f64;
    let mut places: Vec<usize> = sorted.iter().map(|(at, _)| *at).collect();
    places.sort_unstable();
    let place = |at: usize| places.partition_point(|p| *p < at) as f64;
    let product: f64 = sorted.iter().enumerate().map(|(rank, (at, _))| rank as f64 * place(*at)).sum();
    let (sum, squares) = (n * (n - 1.0) / 2.0, n * (n - 1.0) * (2.0 * n - 1.0) / 6.0);
    let spread = n * squares - sum * sum;
    (spread > 0.0).then(|| (n * product - sum * sum) / spread)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: &[Datum], rows: u64) -> ColumnStatistics {
        column_statistics(TypeRef::of(Oid::INT4), rows, values.iter())
    }

    #[test]
    fn a_key_grows_with_its_table_and_has_a_histogram() {
        let values: Vec<Datum> = (0..1000).map(Datum::Int4).collect();
        let found = of(&values, 50_000);
        assert_eq!((found.distinct, found.common.len(), found.bounds.len()), (-1.0, 0, 101));
        assert_eq!((found.bounds[0].as_str(), found.bounds[100].as_str()), ("0", "999"));
        assert!(found.correlation.unwrap() > 0.999);
    }

    #[test]
    fn few_values_are_all_common() {
        let values: Vec<Datum> =
            (0..1000).map(|i| if i % 4 == 3 { Datum::Null } else { Datum::Int4(i % 4) }).collect();
        let found = of(&values, 1_000_000);
        assert_eq!((found.distinct, found.null_fraction, found.bounds.len()), (3.0, 0.25, 0));
        assert!(found.common.iter().all(|(_, share)| *share == 0.25));
    }
}
