//! ANALYZE: one pass over a table that counts its rows and keeps a random `sample`, then the statistics of
//! each column from the sample, by PostgreSQL's rules. A table with others below it gets those of all their rows, from the
//! same pass.

mod sample;

use crate::cancel::CancelToken;
use crate::catalog::{CatalogSnapshot, ColumnMap, TableDescriptor, key_kind};
use crate::node::SqlNode;
use crate::statistics::{ColumnStatistics, TARGET, TableStatistics};
use crate::table::TableCodec;
use crate::types::{Datum, TypeRef, compare, output};
use crate::{Oid, Result, SqlError};
use sample::Sample;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use txn::ReadView;

/// Longer values are counted, not compared.
const LONGEST: usize = 1024;

/// Gathers the statistics of a table, as `view` shows it, and keeps them; also those of the partitions below it that are
/// `wanted`. Answers these tables with their rows.
pub(crate) async fn analyze(
    node: &Arc<SqlNode>,
    catalog: &CatalogSnapshot,
    table: Oid,
    wanted: &(dyn Fn(Oid) -> bool + Sync),
    view: ReadView,
    cancel: CancelToken,
) -> Result<Vec<(Oid, i64)>> {
    let mut pass = Pass { node, catalog, wanted, view: view.pinned(), cancel, done: vec![] };
    pass.gather(&TableCodec::of(catalog, table)?.table).await?;
    Ok(pass.done)
}

struct Pass<'p> {
    node: &'p Arc<SqlNode>,
    catalog: &'p CatalogSnapshot,
    wanted: &'p (dyn Fn(Oid) -> bool + Sync),
    view: ReadView,
    cancel: CancelToken,
    done: Vec<(Oid, i64)>,
}

impl Pass<'_> {
    /// The sample of a table, or of all its partitions.
    async fn gather(&mut self, table: &TableDescriptor) -> Result<Sample> {
        let catalog = self.catalog;
        let mut sample = self.read(table.oid).await?;
        let partitions: Vec<&TableDescriptor> = catalog.children(table.oid).filter(is_partition).collect();
        for partition in partitions {
            let below = Box::pin(self.gather(partition)).await?;
            sample.add(&below, &ColumnMap::between(table, partition)?);
        }
        if !(self.wanted)(table.oid) {
            return Ok(sample);
        }
        let with_heirs = self.with_heirs(table, &sample).await?;
        let codec = TableCodec::of(catalog, table.oid)?;
        let (sample, statistics) = aside(move || {
            let inherited = with_heirs.map(|mut all| columns_of(&codec.table, &mut all)).unwrap_or_default();
            let columns = columns_of(&codec.table, &mut sample);
            let rows = sample.rows as f64;
            Ok((sample, TableStatistics { rows, columns, inherited }))
        })
        .await?;
        self.done.push((table.oid, statistics.rows as i64));
        self.node.statistics.put(&self.node.db, table, statistics).await?;
        Ok(sample)
    }

    /// `None`: no table inherits from it. Temporary ones are left out, as other sessions read what is kept.
    async fn with_heirs(&self, table: &TableDescriptor, own: &Sample) -> Result<Option<Sample>> {
        if table.partitioned.is_some() || !self.catalog.heads_family(table) {
            return Ok(None);
        }
        let mut all = own.clone();
        for heir in self.catalog.family(table.oid).into_iter().skip(1) {
            if heir.schema == table.schema || !self.catalog.is_temporary(heir.schema) {
                all.add(&self.read(heir.oid).await?, &ColumnMap::between(table, heir)?);
            }
        }
        Ok(Some(all))
    }

    async fn read(&self, table: Oid) -> Result<Sample> {
        let (codec, view, cancel) =
            (TableCodec::of(self.catalog, table)?, self.view.clone(), self.cancel.clone());
        cancel.check()?;
        aside(move || Sample::of(&codec, &view, &cancel)).await
    }
}

fn is_partition(table: &&TableDescriptor) -> bool {
    table.partition.is_some()
}

async fn aside<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|e| SqlError::internal(format!("ANALYZE ended early: {e}")))?
}

fn columns_of(table: &TableDescriptor, sample: &mut Sample) -> BTreeMap<i16, ColumnStatistics> {
    let (rows, values) = (sample.rows, sample.values());
    let mut columns = BTreeMap::new();
    for column in table.live_columns().filter(|_| rows > 0) {
        let at = column.number as usize - 1;
        columns.insert(column.number, column_statistics(column.ty, rows, values.iter().map(|row| &row[at])));
    }
    columns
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
