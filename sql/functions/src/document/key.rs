//! Values as bytes that sort in MongoDB's order. No key begins with another one. Indexes store them, so they never change.
//!
//! | value | bytes |
//! |---|---|
//! | an empty array at the end of a path | 1 |
//! | null, or missing | 2 |
//! | zero | 3, 2 |
//! | positive number | 3, 3, its magnitude: the count of digits before the point (negative for zeros behind it) + 2^31 as a big-endian u32, the significant digits, 0 |
//! | negative number | 3, 1, the complement of its magnitude |
//! | string | 4, UTF-8, 0 |
//! | object | 5, for each member the first byte of its value, its key, 0 and its value; then 0 |
//! | array | 6, the elements, 0 |
//! | boolean | 7, then 0 or 1 |

use super::order::{ARRAY, BOOL, NULL, NUMBER, OBJECT, STRING, rank};
use sql_types::types::Numeric;
use sql_types::types::json::Json;
use sql_types::types::jsonb::{Number, Value};

pub(super) const EMPTY_ARRAY: u8 = 1;
const END: u8 = 0;
const NEGATIVE: u8 = 1;
const ZERO: u8 = 2;
const POSITIVE: u8 = 3;

pub(super) fn of(value: Value<'_>) -> Vec<u8> {
    let mut key = vec![];
    push(value, &mut key);
    key
}

fn push(value: Value<'_>, out: &mut Vec<u8>) {
    out.push(rank(value));
    match value {
        Value::Null => return,
        Value::Bool(value) => return out.push(value.into()),
        Value::Number(number) => return push_number(number, out),
        Value::String(text) => out.extend_from_slice(text),
        Value::Array(items) => items.iter().for_each(|item| push(item, out)),
        Value::Object(object) => {
            for (key, value) in object.iter() {
                out.push(rank(value));
                out.extend_from_slice(key);
                out.push(END);
                push(value, out);
            }
        }
    }
    out.push(END);
}

fn push_number(number: Number<'_>, out: &mut Vec<u8>) {
    let (sign, whole, fraction) = number.parts();
    out.push(ZERO.wrapping_add_signed(sign));
    if sign == 0 {
        return;
    }
    let zeros =
        if whole.is_empty() { fraction.iter().take_while(|digit| **digit == b'0').count() } else { 0 };
    let start = out.len();
    out.extend((whole.len() as u32).wrapping_sub(zeros as u32).wrapping_add(1 << 31).to_be_bytes());
    out.extend(whole.iter().chain(&fraction[zeros..]));
    while out.last() == Some(&b'0') {
        out.pop();
    }
    out.push(END);
    if sign < 0 {
        complement(&mut out[start..]);
    }
}

/// Reverses the order of keys.
pub(super) fn complement(key: &mut [u8]) {
    key.iter_mut().for_each(|byte| *byte = !*byte);
}

/// The value of the key that the bytes begin with, which they lose. `None`: they begin with none.
pub fn read(rest: &mut &[u8]) -> Option<Json> {
    read_nested(rest, super::MAX_DEPTH)
}

fn read_nested(rest: &mut &[u8], levels: usize) -> Option<Json> {
    Some(match *rest.split_off_first()? {
        EMPTY_ARRAY => Json::Array(vec![]),
        NULL => Json::Null,
        BOOL => Json::Bool(*rest.split_off_first()? != 0),
        NUMBER => Json::Number(read_number(rest)?),
        STRING => Json::String(read_text(rest, END)?),
        ARRAY => {
            let mut items = vec![];
            while *rest.first()? != END {
                items.push(read_nested(rest, levels.checked_sub(1)?)?);
            }
            rest.split_off_first();
            Json::Array(items)
        }
        OBJECT => {
            let mut members = vec![];
            while *rest.split_off_first()? != END {
                members.push((read_text(rest, END)?, read_nested(rest, levels.checked_sub(1)?)?));
            }
            Json::Object(members)
        }
        _ => return None,
    })
}

/// `mask` is what the bytes are XORed with.
fn read_text(rest: &mut &[u8], mask: u8) -> Option<String> {
    let text = rest.split_off(..rest.iter().position(|byte| *byte == mask)?)?;
    rest.split_off_first();
    String::from_utf8(text.iter().map(|byte| byte ^ mask).collect()).ok()
}

fn read_number(rest: &mut &[u8]) -> Option<Numeric> {
    let (sign, mask) = match *rest.split_off_first()? {
        NEGATIVE => ("-", 0xFF),
        POSITIVE => ("", 0),
        _ => return Some(Numeric::zero(0)),
    };
    let exponent = <[u8; 4]>::try_from(rest.split_off(..4)?).ok()?.map(|byte| byte ^ mask);
    let exponent = i64::from(u32::from_be_bytes(exponent)) - (1 << 31);
    Numeric::parse(&format!("{sign}0.{}e{exponent}", read_text(rest, mask)?)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::order::compare;
    use sql_types::types::jsonb;

    const ASCENDING: &str = r#"[null, -100, -99.5, -1, -0.05, -0.001, 0.00, 0.001, 0.05, 0.5, 1, 1.01, 9, 10, 100,
        123456789012345678901234567890, "", "a", "ab", "b", {}, {"b": 1}, {"b": 1, "c": 0}, {"a": ""},
        [], [null], [-1, 2], [1], [1, 1], [[]], false, true]"#;

    #[test]
    fn keys_sort_as_values_and_give_them_back() {
        let stored = jsonb::from_text(ASCENDING).unwrap();
        let Value::Array(values) = Value::of(&stored) else { unreachable!() };
        for (i, a) in values.iter().enumerate() {
            let key = of(a);
            let back = jsonb::encode(&read(&mut &key[..]).unwrap()).unwrap();
            assert!(compare(a, Value::of(&back)).is_eq(), "{a}");
            for (j, b) in values.iter().enumerate() {
                assert_eq!((compare(a, b), key.cmp(&of(b))), (i.cmp(&j), i.cmp(&j)), "{a} and {b}");
            }
        }
    }

    /// Entries that are on disk have these.
    #[test]
    fn keys_are_the_documented_picture() {
        let stored = jsonb::from_text(r#"{"k": [120, -0.05, 0, "a", null, true]}"#).unwrap();
        let picture: [&[u8]; 6] = [
            &[5, 6, b'k', 0, 6],
            &[3, 3, 0x80, 0, 0, 3, b'1', b'2', 0],
            &[3, 1, 0x80, 0, 0, 0, !b'5', 0xFF],
            &[3, 2],
            &[4, b'a', 0],
            &[2, 7, 1, 0, 0],
        ];
        assert_eq!(of(Value::of(&stored)), picture.concat());
    }
}
