//! What CREATE STATISTICS requests: how many combinations of values some columns have, which are the most common, and how far
//! some of them determine another.

use super::column::{MAX_LENGTH, Seen, common, distinct};
use super::sample::SampledRow;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::ExtendedStatistics;
use sql_catalog::statistics::{CommonCombinations, Dependency, GroupStatistics, text_of};
use sql_plan::plan::row_key;
use sql_plan::table::TableCodec;
use std::hash::Hash;

/// For each row of the sample the number of its combination of values; they are counted from 0.
type Numbers = Vec<u32>;

/// `None`: there is nothing to find out, or a column's values cannot be compared.
pub(super) fn group_statistics(
    codec: &TableCodec,
    requested: &ExtendedStatistics,
    sample: &[SampledRow],
    rows: u64,
) -> Option<GroupStatistics> {
    let columns = &requested.columns;
    if columns.len() < 2 || sample.is_empty() {
        return None;
    }
    let numbers = combinations(codec, columns, sample)?;
    let columns_of = |set: usize| -> Vec<i16> {
        columns
            .iter()
            .enumerate()
            .filter(|(at, _)| set & (1_usize << *at) != 0)
            .map(|(_, column)| *column)
            .collect()
    };
    let mut sets: Vec<usize> = (1..numbers.len()).collect();
    sets.sort_by_key(|set| (set.count_ones(), columns_of(*set)));
    let mut found = GroupStatistics::default();
    for set in sets {
        if requested.kinds.contains(&'d') && set.count_ones() > 1 {
            found.distinct.push((
                columns_of(set),
                distinct(&seen(&numbers[set], &columns_of(set), sample), rows as f64),
            ));
        }
        for at in
            (0..columns.len()).filter(|at| requested.kinds.contains(&'f') && set & (1_usize << *at) == 0)
        {
            let degree = degree(&numbers[set], &numbers[1 << at]);
            if degree > 0.0 {
                found.dependencies.push(Dependency { from: columns_of(set), to: columns[at], degree });
            }
        }
    }
    if requested.kinds.contains(&'m') {
        found.common = Some(common_combinations(codec, columns, numbers.last()?, sample));
    }
    Some(found)
}

fn common_combinations(
    codec: &TableCodec,
    columns: &[i16],
    numbers: &[u32],
    sample: &[SampledRow],
) -> CommonCombinations {
    let seen = seen(numbers, columns, sample);
    let item = |number: usize| {
        let row = &sample[numbers.iter().position(|own| *own as usize == number)?];
        let text = |at: usize| {
            (!row.values[at].is_null()).then(|| text_of(codec.column_type(at).oid, &row.values[at]))
        };
        let texts: Vec<Option<String>> = columns.iter().map(|column| text(*column as usize - 1)).collect();
        let is_short = texts.iter().flatten().all(|text| text.len() <= MAX_LENGTH);
        is_short.then(|| (texts, seen[number].rows as f64 / sample.len() as f64))
    };
    CommonCombinations {
        columns: columns.to_vec(),
        items: common(&seen, sample.len()).into_iter().filter_map(item).collect(),
    }
}

/// By set of columns: each of them is a bit.
fn combinations(codec: &TableCodec, columns: &[i16], sample: &[SampledRow]) -> Option<Vec<Numbers>> {
    let mut all = vec![vec![0; sample.len()]];
    for at in columns.iter().map(|column| *column as usize - 1) {
        let key = |row: &SampledRow| {
            let mut key = vec![];
            row_key(&[(codec.column_type(at).oid, &row.values[at])], &mut key).ok().map(|()| key)
        };
        let own = numbered(sample.iter().map(key).collect::<Option<Vec<_>>>()?.into_iter());
        let with_it: Vec<Numbers> = all.iter().map(|without| numbered(without.iter().zip(&own))).collect();
        all.extend(with_it);
    }
    Some(all)
}

fn numbered<T: Eq + Hash>(values: impl Iterator<Item = T>) -> Numbers {
    let mut known = FxHashMap::default();
    let number = |value| {
        let next = known.len() as u32;
        *known.entry(value).or_insert(next)
    };
    values.map(number).collect()
}

fn count(numbers: &[u32]) -> usize {
    numbers.iter().max().map_or(0, |max| *max as usize + 1)
}

fn seen(numbers: &[u32], columns: &[i16], sample: &[SampledRow]) -> Vec<Seen> {
    let mut seen = vec![Seen::default(); count(numbers)];
    for (number, row) in numbers.iter().zip(sample) {
        seen[*number as usize]
            .add(row.key_range, columns.iter().all(|column| row.repeats(*column as usize - 1)));
    }
    seen
}

/// The share of the rows whose combination `from` goes with one value of `to` only.
fn degree(from: &[u32], to: &[u32]) -> f64 {
    let (mut first, mut agrees) = (vec![None; count(from)], vec![true; count(from)]);
    for (from, to) in from.iter().zip(to) {
        agrees[*from as usize] &= *first[*from as usize].get_or_insert(to) == to;
    }
    from.iter().filter(|from| agrees[**from as usize]).count() as f64 / from.len() as f64
}
