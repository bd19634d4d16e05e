//! MongoDB's order of values: null, numbers, strings, objects, arrays, booleans. Members compare in jsonb's order of keys.

use sql_types::types::jsonb::Value;
use std::cmp::Ordering;

/// The first bytes of keys (`key`).
pub(super) const NULL: u8 = 2;
pub(super) const NUMBER: u8 = 3;
pub(super) const STRING: u8 = 4;
pub(super) const OBJECT: u8 = 5;
pub(super) const ARRAY: u8 = 6;
pub(super) const BOOL: u8 = 7;

pub(super) fn rank(value: Value<'_>) -> u8 {
    match value {
        Value::Null => NULL,
        Value::Number(_) => NUMBER,
        Value::String(_) => STRING,
        Value::Object(_) => OBJECT,
        Value::Array(_) => ARRAY,
        Value::Bool(_) => BOOL,
    }
}

pub(super) fn compare(a: Value<'_>, b: Value<'_>) -> Ordering {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a.compare(b),
        (Value::String(a), Value::String(b)) => a.cmp(b),
        (Value::Bool(a), Value::Bool(b)) => a.cmp(&b),
        (Value::Array(a), Value::Array(b)) => {
            let mut orders = a.iter().zip(b.iter()).map(|(a, b)| compare(a, b));
            orders.find(|order| order.is_ne()).unwrap_or(a.len().cmp(&b.len()))
        }
        (Value::Object(a), Value::Object(b)) => {
            let mut orders = a.iter().zip(b.iter()).map(|((a_key, a), (b_key, b))| {
                (rank(a), a_key).cmp(&(rank(b), b_key)).then_with(|| compare(a, b))
            });
            orders.find(|order| order.is_ne()).unwrap_or(a.len().cmp(&b.len()))
        }
        _ => rank(a).cmp(&rank(b)),
    }
}
