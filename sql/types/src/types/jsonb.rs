//! jsonb: a canonical binary format, its text and order.
//!
//! A value is a tag byte and a body; lengths and counts are big-endian u32:
//!
//! | tag | body |
//! |-----|------|
//! | 0 null, 1 false, 2 true | none |
//! | 3 number | length, decimal text with its scale |
//! | 4 string | length, UTF-8 |
//! | 5 array | count, elements |
//! | 6 object | count, then key (length, UTF-8) and value of each member |
//!
//! Members are unique and sorted by the key's length, then its bytes, as PostgreSQL keeps them. `value` reads all this in
//! place.

mod value;

pub use value::{Array, Number, Object, Value};

use super::json::{self, Json};
use crate::{Result, SqlError, SqlState, interrupt};
use bytes::Bytes;
use std::cmp::Ordering;

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const NUMBER: u8 = 3;
const STRING: u8 = 4;
const ARRAY: u8 = 5;
const OBJECT: u8 = 6;

/// The stored form of a JSON text.
pub fn from_text(text: &str) -> Result<Bytes> {
    encode(&canonical(json::parse(text)?)?)
}

/// Version byte 1, then JSON text.
pub(super) fn recv(io: &super::Io<'_>, bytes: &[u8]) -> Result<Bytes> {
    match bytes {
        [1, text @ ..] => from_text(&io.received(text)?),
        [version, ..] => Err(SqlError::new(
            SqlState::INTERNAL_ERROR,
            format!("unsupported jsonb version number {version}"),
        )),
        [] => Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "no data left in message")),
    }
}

/// Sorts members, the last of equal keys wins; rejects the zero character.
pub fn canonical(value: Json) -> Result<Json> {
    let check = |text: &str| {
        if text.contains('\0') {
            return Err(SqlError::new(
                SqlState::UNTRANSLATABLE_CHARACTER,
                "unsupported Unicode escape sequence",
            )
            .with_detail("\\u0000 cannot be converted to text."));
        }
        Ok(())
    };
    Ok(match value {
        Json::Array(items) => Json::Array(items.into_iter().map(canonical).collect::<Result<_>>()?),
        Json::Object(members) => {
            let mut sorted = Vec::with_capacity(members.len());
            for (key, value) in members {
                check(&key)?;
                sorted.push((key, canonical(value)?));
            }
            Json::Object(sort_members(sorted))
        }
        Json::String(text) => {
            check(&text)?;
            Json::String(text)
        }
        other => other,
    })
}

/// Members in jsonb's order, the last of equal keys kept.
pub fn sort_members(mut members: Vec<(String, Json)>) -> Vec<(String, Json)> {
    members.sort_by(|a, b| key_order(&a.0, &b.0));
    let mut unique: Vec<(String, Json)> = Vec::with_capacity(members.len());
    for member in members {
        match unique.last_mut() {
            Some(last) if last.0 == member.0 => *last = member,
            _ => unique.push(member),
        }
    }
    unique
}

/// Shorter keys first, then by bytes.
pub fn key_order(a: &str, b: &str) -> Ordering {
    a.len().cmp(&b.len()).then_with(|| a.as_bytes().cmp(b.as_bytes()))
}

/// The bytes of a canonical value; 54001 for one nested too deep to be read again.
pub fn encode(value: &Json) -> Result<Bytes> {
    let mut out = Vec::new();
    write(value, 0, &mut out)?;
    Ok(Bytes::from(out))
}

/// Appends a canonical value to the bytes of an array that has `count` elements. Before the first one, these are empty.
pub fn push_element(array: &mut Vec<u8>, count: u32, element: &Json) -> Result<()> {
    if array.is_empty() {
        array.extend([ARRAY, 0, 0, 0, 0]);
    }
    array[1..5].copy_from_slice(&(count + 1).to_be_bytes());
    write(element, 1, array)
}

fn write(value: &Json, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    if depth > json::MAX_DEPTH {
        return Err(json::too_deep());
    }
    match value {
        Json::Null => Value::Null.write(out),
        Json::Bool(value) => Value::Bool(*value).write(out),
        Json::Number(number) => Value::Number(Number(number.to_string().as_bytes())).write(out),
        Json::String(text) => {
            let _memory = crate::memory::reserve_growth(out.len() + text.len(), out.capacity())?;
            Value::String(text.as_bytes()).write(out);
        }
        Json::Array(items) => {
            out.push(ARRAY);
            out.extend_from_slice(&(items.len() as u32).to_be_bytes());
            items.iter().try_for_each(|item| write(item, depth + 1, out))?;
        }
        Json::Object(members) => {
            out.push(OBJECT);
            out.extend_from_slice(&(members.len() as u32).to_be_bytes());
            for (key, value) in members {
                push_sized(key.as_bytes(), out);
                write(value, depth + 1, out)?;
            }
        }
    }
    Ok(())
}

fn push_sized(text: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(text.len() as u32).to_be_bytes());
    out.extend_from_slice(text);
}

/// The stored form of an object with these members, which are in jsonb's order.
pub fn object_of(members: &[(&[u8], Value<'_>)]) -> Vec<u8> {
    let mut out = vec![OBJECT];
    out.extend_from_slice(&(members.len() as u32).to_be_bytes());
    for (key, value) in members {
        push_sized(key, &mut out);
        value.write(&mut out);
    }
    out
}

/// The tree of a stored value, for functions that change it or visit all of it.
pub fn decode(bytes: &[u8]) -> Json {
    Value::of(bytes).to_tree()
}

/// Appends the text of a stored value.
pub(super) fn to_text(bytes: &[u8], out: &mut Vec<u8>) {
    Value::of(bytes).print(out);
}

/// Appends a value as jsonb prints: `{"a": 1, "b": [1, 2]}`.
pub fn print(value: &Json, out: &mut Vec<u8>) {
    match value {
        Json::Null => out.extend_from_slice(b"null"),
        Json::Bool(true) => out.extend_from_slice(b"true"),
        Json::Bool(false) => out.extend_from_slice(b"false"),
        Json::Number(number) => super::io::append(out, number),
        Json::String(text) => json::quote(text, out),
        Json::Array(items) => {
            out.push(b'[');
            for (at, item) in items.iter().enumerate() {
                if at > 0 {
                    out.extend_from_slice(b", ");
                }
                print(item, out);
            }
            out.push(b']');
        }
        Json::Object(members) => {
            out.push(b'{');
            for (at, (key, value)) in members.iter().enumerate() {
                if at > 0 {
                    out.extend_from_slice(b", ");
                }
                json::quote(key, out);
                out.extend_from_slice(b": ");
                print(value, out);
            }
            out.push(b'}');
        }
    }
}

/// jsonb's btree order: Object > Array > Boolean > Number > String > Null; containers by size
/// first. A scalar at the top counts as an array of one element, below a real one of that size.
pub fn compare(a: Value<'_>, b: Value<'_>) -> Ordering {
    match (a, b) {
        (Value::Array(items), _) if !b.is_container() => items.len().cmp(&1).then(Ordering::Greater),
        (_, Value::Array(items)) if !a.is_container() => 1.cmp(&items.len()).then(Ordering::Less),
        _ => compare_nested(a, b),
    }
}

fn compare_nested(a: Value<'_>, b: Value<'_>) -> Ordering {
    let rank = |value: Value<'_>| match value {
        Value::Null => 0,
        Value::String(_) => 1,
        Value::Number(_) => 2,
        Value::Bool(_) => 3,
        Value::Array(_) => 4,
        Value::Object(_) => 5,
    };
    match (a, b) {
        (Value::Bool(a), Value::Bool(b)) => a.cmp(&b),
        (Value::Number(a), Value::Number(b)) => a.compare(b),
        (Value::String(a), Value::String(b)) => a.cmp(b),
        (Value::Array(a), Value::Array(b)) => a.len().cmp(&b.len()).then_with(|| {
            let mut orders = a.iter().zip(b.iter()).map(|(a, b)| compare_nested(a, b));
            orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        }),
        (Value::Object(a), Value::Object(b)) => a.len().cmp(&b.len()).then_with(|| {
            let mut orders =
                a.iter().zip(b.iter()).map(|(a, b)| a.0.cmp(b.0).then_with(|| compare_nested(a.1, b.1)));
            orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        }),
        _ => rank(a).cmp(&rank(b)),
    }
}

/// Whether `a` contains `b` (`a @> b`).
pub fn contains(a: Value<'_>, b: Value<'_>) -> Result<bool> {
    match a {
        // A scalar is in an array, at the top only.
        Value::Array(items) if !b.is_container() => any_contains(items, b),
        _ => contains_nested(a, b),
    }
}

fn any_contains(items: Array<'_>, wanted: Value<'_>) -> Result<bool> {
    interrupt::check(items.len())?;
    for item in items.iter() {
        if contains_nested(item, wanted)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn contains_nested(a: Value<'_>, b: Value<'_>) -> Result<bool> {
    match (a, b) {
        // Both are sorted, so one pass over each finds all keys.
        (Value::Object(a), Value::Object(b)) => {
            let mut own = a.iter();
            for (key, value) in b.iter() {
                match own.find(|(own, _)| own.len() > key.len() || *own == key) {
                    Some((own, found)) if own.len() == key.len() && contains_nested(found, value)? => {}
                    _ => return Ok(false),
                }
            }
            Ok(true)
        }
        (Value::Array(a), Value::Array(b)) => {
            for wanted in b.iter() {
                if !any_contains(a, wanted)? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (Value::String(a), Value::String(b)) => Ok(a == b),
        _ => Ok(compare_nested(a, b).is_eq()),
    }
}

/// Whether `?` finds a text.
pub fn has_key(value: Value<'_>, key: &[u8]) -> bool {
    let is_key = |value: Value<'_>| matches!(value, Value::String(text) if text == key);
    match value {
        Value::Object(object) => object.get(key).is_some(),
        Value::Array(items) => items.iter().any(is_key),
        scalar => is_key(scalar),
    }
}

/// What `#>` finds behind one step of its path: a member, or an element by its number.
#[inline]
pub fn step<'a>(value: Value<'a>, step: &str) -> Option<Value<'a>> {
    match value {
        Value::Array(_) => element(value, step.trim().parse().ok()?),
        _ => value.member(step.as_bytes()),
    }
}

/// An array's element from the start, or from the end for a negative number.
pub fn element(value: Value<'_>, at: i32) -> Option<Value<'_>> {
    match value {
        Value::Array(items) => {
            let at = if at < 0 { items.len() as i64 + i64::from(at) } else { i64::from(at) };
            items.iter().nth(usize::try_from(at).ok()?)
        }
        Value::Object(_) => None,
        // PostgreSQL stores a scalar as an array of itself, which shows here.
        scalar => matches!(at, 0 | -1).then_some(scalar),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show(text: &str) -> String {
        match from_text(text) {
            Ok(bytes) => {
                let mut out = Vec::new();
                to_text(&bytes, &mut out);
                String::from_utf8(out).unwrap()
            }
            Err(error) => error.fields().detail.clone().unwrap_or_default(),
        }
    }

    #[test]
    fn reads_and_prints_as_postgres() {
        for (text, shown) in [
            (r#"{"bb":1,"a":2,"a":3}"#, r#"{"a": 3, "bb": 1}"#),
            (r#" [1.50, "x\u00e9\n", null,true] "#, "[1.50, \"xé\\n\", null, true]"),
            ("1e3", "1000"),
            ("{}", "{}"),
            (r#"{"a" 1}"#, "Expected \":\", but found \"1\"."),
            ("{a:1}", "Token \"a\" is invalid."),
            ("[1,", "The input string ended unexpectedly."),
            ("[1 2]", "Expected \",\" or \"]\", but found \"2\"."),
            ("", "The input string ended unexpectedly."),
            ("01", "Token \"01\" is invalid."),
            ("1 2", "Expected end of input, but found \"2\"."),
        ] {
            assert_eq!(show(text), shown, "{text}");
        }
    }

    #[test]
    fn rejects_what_would_fill_the_stack() {
        let nested = |levels: usize| (0..levels).fold(Json::Null, |inner, _| Json::Array(vec![inner]));
        let deepest = nested(json::MAX_DEPTH);
        let stored = encode(&deepest).unwrap();
        assert_eq!(encode(&decode(&stored)).unwrap(), stored);
        let error = encode(&nested(json::MAX_DEPTH + 1)).unwrap_err();
        assert_eq!(error.code(), SqlState::STATEMENT_TOO_COMPLEX);
    }

    #[test]
    fn orders_as_postgres() {
        let value = |text: &str| Value::of(from_text(text).unwrap().to_vec().leak());
        let sorted = [
            "[]",
            "null",
            "\"a\"",
            "\"b\"",
            "-10",
            "-9.5",
            "-0.01",
            "0.0",
            "0.05",
            "0.5",
            "1",
            "1.5",
            "10",
            "false",
            "true",
            "[0]",
            "[1, 2]",
            "{}",
            "{\"a\": 1}",
            "{\"a\": 2}",
        ];
        for pair in sorted.windows(2) {
            assert_eq!(compare(value(pair[0]), value(pair[1])), Ordering::Less, "{pair:?}");
        }
        assert!(contains(value("{\"a\": [1, 2], \"b\": 1}"), value("{\"a\": [2]}")).unwrap());
        assert!(contains(value("[1, 2]"), value("1")).unwrap());
        assert!(!contains(value("[[1]]"), value("1")).unwrap());
    }
}
