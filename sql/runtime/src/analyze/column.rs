//! The statistics of one column from a sample, by PostgreSQL's rules.

use sql_catalog::catalog::key_kind;
use sql_catalog::statistics::{ColumnStatistics, ElementStatistics, TARGET, text_of};
use sql_functions::args::array;
use sql_types::Oid;
use sql_types::types::{Datum, TypeRef, compare};

use super::sample::SampledRow;

/// Longer values are counted, not compared.
pub(super) const MAX_LENGTH: usize = 1024;

/// About so many elements of a column's arrays are looked at.
const MAX_ELEMENTS: usize = 60_000;

/// How often the sample has a value.
#[derive(Clone, Copy, Default)]
pub(super) struct Seen {
    pub(super) rows: usize,
    /// Rows whose neighbour before them is not known to have it too.
    beginnings: usize,
    /// Key ranges that have it, and the last of them.
    key_ranges: usize,
    last: Option<u64>,
}

impl Seen {
    /// Rows come in the sample's order.
    pub(super) fn add(&mut self, key_range: u64, repeats: bool) {
        self.rows += 1;
        self.beginnings += usize::from(!repeats);
        self.key_ranges += usize::from(self.last.replace(key_range) != Some(key_range));
    }
}

/// A value with its place in the sample.
struct Sorted {
    at: usize,
    prefix: u64,
    value: Datum,
}

/// An abbreviated key: values with different ones are in their order.
fn prefix(ty: Oid, value: &Datum) -> u64 {
    let text = match (ty, value) {
        (Oid::TEXT | Oid::VARCHAR, Datum::Text(text)) => text.as_str(),
        (Oid::BPCHAR, Datum::Text(text)) => text.trim_end_matches(' '),
        _ => return 0,
    };
    u64::from_be_bytes(std::array::from_fn(|at| text.as_bytes().get(at).copied().unwrap_or(0)))
}

/// Of the column at a position, in a table of `rows`.
pub(super) fn column_statistics(
    ty: TypeRef,
    column: usize,
    sample: &[SampledRow],
    rows: u64,
) -> ColumnStatistics {
    let present =
        sample.iter().map(|row| &row.values[column]).enumerate().filter(|(_, value)| !value.is_null());
    let mut values: Vec<(usize, &Datum)> = present.collect();
    let of_labels = matches!(values.first(), Some((_, Datum::Enum(_))));
    let mut statistics = ColumnStatistics {
        null_fraction: share(sample.len() - values.len(), sample.len()),
        width: (values.iter().map(|(_, value)| width(value)).sum::<usize>() / values.len().max(1)) as i32,
        elements: element_statistics(&values, sample, rows).map(Box::new),
        ..ColumnStatistics::unknown(if of_labels { TypeRef::of(Oid::TEXT) } else { ty }, of_labels)
    };
    values.retain(|(_, value)| width(value) <= MAX_LENGTH);
    if values.is_empty() || !(of_labels || key_kind(ty.oid).is_some()) {
        return statistics;
    }
    // Copies lie side by side. Through the sample's rows, each comparison would miss the processor's cache.
    let copy =
        |(at, value): (usize, &Datum)| Sorted { at, prefix: prefix(ty.oid, value), value: value.clone() };
    let mut values: Vec<Sorted> = values.into_iter().map(copy).collect();
    let order =
        |a: &Sorted, b: &Sorted| a.prefix.cmp(&b.prefix).then_with(|| compare(ty.oid, &a.value, &b.value));
    values.sort_by(order);
    statistics.correlation = correlation(&values);
    let (mut different, mut seen) = (vec![], vec![]);
    for same in values.chunk_by(|a, b| order(a, b).is_eq()) {
        let mut own = Seen::default();
        same.iter().for_each(|Sorted { at, .. }| own.add(sample[*at].key_range, sample[*at].repeats(column)));
        different.push(&same[0].value);
        seen.push(own);
    }
    let all = rows as f64;
    let count = distinct(&seen, all * (1.0 - statistics.null_fraction));
    // A column whose values are nearly all different grows with the table.
    statistics.distinct = if count > 0.1 * all { -(count / all).min(1.0) } else { count };
    let text = |value: &Datum| text_of(ty.oid, value);
    let common = common(&seen, values.len());
    statistics.common =
        common.iter().map(|at| (text(different[*at]), share(seen[*at].rows, sample.len()))).collect();
    let others = (0..seen.len()).filter(|at| !common.contains(at)).map(|at| (different[at], seen[at].rows));
    statistics.bounds = bounds(&others.collect::<Vec<_>>()).into_iter().map(text).collect();
    statistics
}

/// Of the arrays among `values`, which have their places in the sample. `None`: there are none with comparable elements.
fn element_statistics(
    values: &[(usize, &Datum)],
    sample: &[SampledRow],
    rows: u64,
) -> Option<ElementStatistics> {
    let Datum::Array(first) = values.first()?.1 else { return None };
    let ty = Some(first.element).filter(|ty| key_kind(*ty).is_some())?;
    let items = |value| array(value).map(|array| array.items.len()).unwrap_or(0);
    let step = values.iter().map(|(_, value)| items(value)).sum::<usize>() / MAX_ELEMENTS + 1;
    let (mut elements, mut arrays) = (vec![], 0);
    for (at, value) in values.iter().step_by(step) {
        let array = array(value).ok()?;
        let mut own: Vec<&Datum> =
            array.items.iter().filter(|item| !item.is_null()).take(MAX_ELEMENTS).collect();
        own.sort_by(|a, b| compare(ty, a, b));
        own.dedup_by(|a, b| compare(ty, a, b).is_eq());
        let row = |item: &Datum| SampledRow { values: vec![item.clone()], repeats: vec![], ..sample[*at] };
        elements.extend(own.into_iter().map(row));
        arrays += 1;
    }
    let per_row = share(elements.len(), arrays) * share(values.len(), sample.len());
    let mut values = column_statistics(TypeRef::of(ty), 0, &elements, (rows as f64 * per_row) as u64);
    values.bounds.clear();
    (values.distinct != 0.0).then_some(ElementStatistics { per_row, values })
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

/// The distinct values among `rows`, by Haas and Stokes' estimate as PostgreSQL uses it: d·n / (n - f1 + f1·n/N), where f1
/// values were seen once. Neighbours that were picked together would make rare values look frequent: so it counts the places
/// where a value begins, of which the sample has each with the same chance.
pub(super) fn distinct(values: &[Seen], rows: f64) -> f64 {
    let sum = |of: fn(&Seen) -> usize| values.iter().map(of).sum::<usize>() as f64;
    let (sampled, n) = (sum(|seen| seen.rows), sum(|seen| seen.beginnings));
    let (begun, once) = (sum(|seen| seen.beginnings.min(1)), sum(|seen| usize::from(seen.beginnings == 1)));
    let found = values.len() as f64;
    if rows <= sampled || n == 0.0 {
        return found;
    }
    (begun * n / (n - once + once * sampled / rows)).clamp(found, rows).round()
}

/// Positions of the values that are clearly more frequent than the average, most frequent first.
pub(super) fn common(values: &[Seen], sampled: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..values.len()).filter(|at| values[*at].key_ranges > 1).collect();
    order.sort_by_key(|at| std::cmp::Reverse(values[*at].rows));
    // When the sample shows few values, they are all there is.
    if values.len() <= TARGET && order.len() == values.len() {
        return order;
    }
    let average = sampled as f64 / values.len() as f64;
    order.retain(|at| values[*at].rows as f64 > 1.25 * average);
    order.truncate(TARGET);
    order
}

/// At most `TARGET` + 1 values with the same number of rows between them.
fn bounds<'a>(others: &[(&'a Datum, usize)]) -> Vec<&'a Datum> {
    if others.len() < 2 {
        return vec![];
    }
    let total: usize = others.iter().map(|(_, rows)| rows).sum();
    let steps = TARGET.min(others.len() - 1);
    let (mut at, mut seen) = (0, others[0].1);
    (0..=steps)
        .map(|step| {
            let wanted = step * (total - 1) / steps;
            while seen <= wanted {
                at += 1;
                seen += others[at].1;
            }
            others[at].0
        })
        .collect()
}

/// Pearson's correlation between the place of a row and the rank of its value.
fn correlation(sorted: &[Sorted]) -> Option<f64> {
    let n = sorted.len() as f64;
    let mut places: Vec<usize> = sorted.iter().map(|value| value.at).collect();
    places.sort_unstable();
    let place = |at: usize| places.partition_point(|p| *p < at) as f64;
    let product: f64 = sorted.iter().enumerate().map(|(rank, value)| rank as f64 * place(value.at)).sum();
    let (sum, squares) = (n * (n - 1.0) / 2.0, n * (n - 1.0) * (2.0 * n - 1.0) / 6.0);
    let spread = n * squares - sum * sum;
    (spread > 0.0).then(|| (n * product - sum * sum) / spread)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: &[Datum], rows: u64) -> ColumnStatistics {
        let alone = |(value, place): (&Datum, u64)| SampledRow {
            drawn: 0,
            place,
            key_range: place,
            bytes: 0,
            values: vec![value.clone()],
            repeats: vec![],
        };
        let sample: Vec<SampledRow> = values.iter().zip(0..).map(alone).collect();
        column_statistics(TypeRef::of(Oid::INT4), 0, &sample, rows)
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
    fn abbreviated_keys_never_contradict_the_order() {
        let texts = ["", " ", "a", "a ", "a\t", "a b", "B", "é", "abcdefgh", "abcdefghi", "abcdefgé"]
            .map(Datum::text);
        for ty in [Oid::TEXT, Oid::VARCHAR, Oid::BPCHAR, Oid::CITEXT] {
            for (a, b) in texts.iter().flat_map(|a| texts.iter().map(move |b| (a, b))) {
                let order = compare(ty, a, b);
                assert_eq!(prefix(ty, a).cmp(&prefix(ty, b)).then(order), order, "{ty:?} {a:?} {b:?}");
            }
        }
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
