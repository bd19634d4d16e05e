//! The offset of a container inside a jsonb value as PostgreSQL stores it: the `id` that `keyvalue()` gives it.
//!
//! A container is a header of 4 bytes, 4 bytes for each element (for each key and value of an object), then their data:
//! an object's keys first. Numbers and containers begin at multiples of 4.

use sql_types::types::Numeric;
use sql_types::types::json::Json;

/// Bytes from the start of the value to a container in it; 0 for one that is not in it.
pub(super) fn of(root: &Json, wanted: &Json) -> i64 {
    let mut found = 0;
    measure(root, 0, wanted, &mut found);
    found as i64
}

fn aligned(at: usize) -> usize {
    at.next_multiple_of(4)
}

/// The end of a value that begins at `at`.
fn measure(value: &Json, at: usize, wanted: &Json, found: &mut usize) -> usize {
    match value {
        Json::Null | Json::Bool(_) => at,
        Json::String(text) => at + text.len(),
        Json::Number(number) => aligned(at) + number_size(number),
        Json::Array(items) => {
            let start = begin(value, at, wanted, found);
            items.iter().fold(start + 4 + items.len() * 4, |at, item| measure(item, at, wanted, found))
        }
        Json::Object(members) => {
            let start = begin(value, at, wanted, found);
            let keys: usize = members.iter().map(|(key, _)| key.len()).sum();
            let data = start + 4 + members.len() * 8 + keys;
            members.iter().fold(data, |at, (_, value)| measure(value, at, wanted, found))
        }
    }
}

fn begin(value: &Json, at: usize, wanted: &Json, found: &mut usize) -> usize {
    let start = aligned(at);
    if std::ptr::eq(value, wanted) {
        *found = start;
    }
    start
}

/// A length word, a header of 2 bytes (4 for unusual scales and magnitudes), 2 bytes a digit.
fn number_size(number: &Numeric) -> usize {
    let short = number.scale <= 63 && (-64..=63).contains(&number.weight);
    4 + if short { 2 } else { 4 } + number.digits.len() * 2
}
