//! Chooses the paths of a jsonb column that a segment stores as columns of their own.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use sql_plan::table::{PathColumn, PathForm};
use sql_types::Oid;
use sql_types::types::jsonb::Value;
use std::collections::BTreeMap;

/// Documents of each batch that are looked at, and the members of each object.
const SAMPLE: usize = 32;
const MAX_MEMBERS: usize = 64;
const MAX_STEPS: usize = 3;
const MAX_PATHS: usize = 16;
/// Longer strings are seldom grouped or compared, and would double the segment.
const MAX_STRING_BYTES: usize = 64;

/// By the keys of a path and whether its value is a number: the documents that have such a scalar.
type Counts<'a> = BTreeMap<(Vec<&'a [u8]>, bool), usize>;

/// The paths at which most documents have a number, or most have a short string or a boolean.
pub(super) fn frequent_paths(column: usize, batches: &[ArrayRef]) -> Vec<PathColumn> {
    let (mut counts, mut sampled) = (Counts::new(), 0);
    for batch in batches.iter().filter_map(|batch| batch.as_binary_view_opt()) {
        for row in (0..batch.len()).step_by(batch.len() / SAMPLE + 1).filter(|row| batch.is_valid(*row)) {
            count(Value::of(batch.value(row)), &mut vec![], &mut counts);
            sampled += 1;
        }
    }
    let mut frequent: Vec<_> = counts.into_iter().filter(|(_, count)| 2 * count > sampled).collect();
    frequent.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let mut all = vec![];
    for ((keys, is_number), _) in frequent.into_iter().take(MAX_PATHS) {
        let keys: Vec<String> = keys.iter().map(|key| String::from_utf8_lossy(key).into_owned()).collect();
        let forms: &[PathForm] = match is_number {
            true => &[PathForm::Numbers(Oid::NUMERIC), PathForm::Others(Oid::NUMERIC)],
            false => &[PathForm::Text],
        };
        all.extend(forms.iter().map(|form| PathColumn { column, keys: keys.clone(), form: *form }));
    }
    all
}

fn count<'a>(value: Value<'a>, keys: &mut Vec<&'a [u8]>, counts: &mut Counts<'a>) {
    let is_number = match value {
        Value::Object(object) if keys.len() < MAX_STEPS => {
            // A collection has `_id` as a column already.
            for (key, member) in object.iter().take(MAX_MEMBERS).filter(|(key, _)| *key != b"_id") {
                keys.push(key);
                count(member, keys, counts);
                keys.pop();
            }
            return;
        }
        _ if keys.is_empty() => return,
        Value::Number(_) => true,
        Value::Bool(_) => false,
        Value::String(text) if text.len() <= MAX_STRING_BYTES => false,
        _ => return,
    };
    *counts.entry((keys.clone(), is_number)).or_default() += 1;
}
