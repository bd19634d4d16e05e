//! A stored value, read in place. Nothing is copied, and only the bytes before the wanted part are looked at.

use super::{ARRAY, FALSE, NULL, NUMBER, OBJECT, STRING, TRUE, push_sized};
use crate::types::Numeric;
use crate::types::json::{self, Json};
use std::cmp::Ordering;

/// Invalid bytes read as null, or end their container.
#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    Null,
    Bool(bool),
    Number(Number<'a>),
    /// UTF-8 without the zero character.
    String(&'a [u8]),
    Array(Array<'a>),
    Object(Object<'a>),
}

/// Decimal text without an exponent.
#[derive(Clone, Copy, Debug)]
pub struct Number<'a>(pub &'a [u8]);

#[derive(Clone, Copy, Debug)]
pub struct Array<'a>(Container<'a>);

#[derive(Clone, Copy, Debug)]
pub struct Object<'a>(Container<'a>);

#[derive(Clone, Copy, Debug)]
struct Container<'a> {
    count: u32,
    /// Begins with the first element or member, and may go on behind the last.
    body: &'a [u8],
}

/// The elements of an array.
#[derive(Clone, Debug)]
pub struct Elements<'a>(Cursor<'a>);

/// The members of an object, in jsonb's order.
#[derive(Clone, Debug)]
pub struct Members<'a>(Cursor<'a>);

#[derive(Clone, Debug)]
struct Cursor<'a> {
    left: u32,
    rest: &'a [u8],
    /// `rest` begins with the value that was returned last. It is skipped only if another one is wanted.
    is_at_value: bool,
}

impl<'a> Value<'a> {
    #[inline]
    pub fn of(bytes: &'a [u8]) -> Value<'a> {
        Value::head(bytes).unwrap_or(Value::Null)
    }

    #[inline]
    fn head(bytes: &'a [u8]) -> Option<Value<'a>> {
        let (tag, rest) = bytes.split_first()?;
        let container = || counted(rest).map(|(count, body)| Container { count, body });
        Some(match *tag {
            NULL => Value::Null,
            FALSE => Value::Bool(false),
            TRUE => Value::Bool(true),
            NUMBER => Value::Number(Number(sized(rest)?.0)),
            STRING => Value::String(sized(rest)?.0),
            ARRAY => Value::Array(Array(container()?)),
            OBJECT => Value::Object(Object(container()?)),
            _ => return None,
        })
    }

    /// The member of an object.
    #[inline]
    pub fn member(self, key: &[u8]) -> Option<Value<'a>> {
        match self {
            Value::Object(object) => object.get(key),
            _ => None,
        }
    }

    pub fn as_str(self) -> Option<&'a str> {
        match self {
            Value::String(text) => std::str::from_utf8(text).ok(),
            _ => None,
        }
    }

    pub fn is_container(self) -> bool {
        matches!(self, Value::Array(_) | Value::Object(_))
    }

    /// As `jsonb_typeof` has it.
    pub fn type_name(self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        }
    }

    /// The stored form of this part alone.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut out = vec![];
        self.write(&mut out);
        out
    }

    /// Appends the stored form.
    pub fn write(self, out: &mut Vec<u8>) {
        let mut container = |tag: u8, Container { count, body }: Container<'_>| {
            let rest = skip_items(body, count, tag == OBJECT).map_or(0, <[u8]>::len);
            out.push(tag);
            out.extend_from_slice(&count.to_be_bytes());
            out.extend_from_slice(&body[..body.len() - rest]);
        };
        match self {
            Value::Array(array) => container(ARRAY, array.0),
            Value::Object(object) => container(OBJECT, object.0),
            Value::Null => out.push(NULL),
            Value::Bool(value) => out.push(if value { TRUE } else { FALSE }),
            Value::Number(Number(text)) | Value::String(text) => {
                out.push(if matches!(self, Value::Number(_)) { NUMBER } else { STRING });
                push_sized(text, out);
            }
        }
    }

    pub fn to_tree(self) -> Json {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        match self {
            Value::Null => Json::Null,
            Value::Bool(value) => Json::Bool(value),
            Value::Number(number) => Json::Number(number.to_numeric()),
            Value::String(bytes) => Json::String(text(bytes)),
            Value::Array(array) => Json::Array(array.iter().map(Value::to_tree).collect()),
            Value::Object(object) => {
                Json::Object(object.iter().map(|(key, value)| (text(key), value.to_tree())).collect())
            }
        }
    }

    /// Appends the text format: `{"a": 1, "b": [1, 2]}`.
    pub fn print(self, out: &mut Vec<u8>) {
        let separator = |at: usize| &b", "[..if at == 0 { 0 } else { 2 }];
        match self {
            Value::Null => out.extend_from_slice(b"null"),
            Value::Bool(true) => out.extend_from_slice(b"true"),
            Value::Bool(false) => out.extend_from_slice(b"false"),
            Value::Number(Number(text)) => out.extend_from_slice(text),
            Value::String(text) => json::quote(&String::from_utf8_lossy(text), out),
            Value::Array(array) => {
                out.push(b'[');
                for (at, item) in array.iter().enumerate() {
                    out.extend_from_slice(separator(at));
                    item.print(out);
                }
                out.push(b']');
            }
            Value::Object(object) => {
                out.push(b'{');
                for (at, (key, value)) in object.iter().enumerate() {
                    out.extend_from_slice(separator(at));
                    Value::String(key).print(out);
                    out.extend_from_slice(b": ");
                    value.print(out);
                }
                out.push(b'}');
            }
        }
    }

    /// What `->>` shows: a string without its quotes, and nothing for null. A container is printed into `buffer`.
    #[inline]
    pub fn shown<'b>(self, buffer: &'b mut Vec<u8>) -> Option<&'b str>
    where
        'a: 'b,
    {
        let text: &[u8] = match self {
            Value::Null => return None,
            Value::Number(Number(text)) | Value::String(text) => text,
            _ => {
                buffer.clear();
                self.print(buffer);
                buffer
            }
        };
        std::str::from_utf8(text).ok()
    }
}

impl std::fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = vec![];
        self.print(&mut text);
        f.write_str(&String::from_utf8_lossy(&text))
    }
}

impl<'a> Number<'a> {
    /// The sign as -1, 0 or 1, the digits before the point without leading zeros, and those behind it without trailing zeros.
    #[inline]
    pub fn parts(self) -> (i8, &'a [u8], &'a [u8]) {
        let (sign, digits) = self.0.strip_prefix(b"-").map_or((1, self.0), |digits| (-1, digits));
        let (whole, mut fraction) = digits.split_at(digits.iter().take_while(|byte| **byte != b'.').count());
        while let [before @ .., b'0'] = fraction {
            fraction = before;
        }
        let whole = if whole == b"0" { &[] } else { whole };
        let fraction = fraction.get(1..).unwrap_or_default();
        (if whole.is_empty() && fraction.is_empty() { 0 } else { sign }, whole, fraction)
    }

    #[inline]
    pub fn compare(self, other: Number<'_>) -> Ordering {
        let ((sign, whole, fraction), (other_sign, other_whole, other_fraction)) =
            (self.parts(), other.parts());
        let size = (whole.len(), whole, fraction).cmp(&(other_whole.len(), other_whole, other_fraction));
        sign.cmp(&other_sign).then(if sign < 0 { size.reverse() } else { size })
    }

    pub fn to_numeric(self) -> Numeric {
        let parsed = std::str::from_utf8(self.0).ok().and_then(|text| Numeric::parse(text).ok());
        parsed.unwrap_or_else(|| Numeric::zero(0))
    }

    /// `None`: it has a fraction, or does not fit.
    pub fn to_integer(self) -> Option<i64> {
        self.parts().2.is_empty().then(|| self.to_numeric().to_i64())?
    }
}

impl<'a> Array<'a> {
    pub fn len(self) -> usize {
        self.0.count as usize
    }

    pub fn is_empty(self) -> bool {
        self.0.count == 0
    }

    #[inline]
    pub fn iter(self) -> Elements<'a> {
        Elements(self.0.cursor())
    }

    /// Whether both are the same part of one value.
    pub fn is(self, other: Array<'_>) -> bool {
        std::ptr::eq(self.0.body, other.0.body)
    }
}

impl<'a> Object<'a> {
    pub fn len(self) -> usize {
        self.0.count as usize
    }

    pub fn is_empty(self) -> bool {
        self.0.count == 0
    }

    #[inline]
    pub fn iter(self) -> Members<'a> {
        Members(self.0.cursor())
    }

    #[inline]
    pub fn get(self, key: &[u8]) -> Option<Value<'a>> {
        let mut rest = self.0.body;
        for _ in 0..self.0.count {
            let (own, value) = sized(rest)?;
            if own.len() > key.len() {
                break;
            }
            if own.len() == key.len() && own.first() == key.first() && own == key {
                return Value::head(value);
            }
            rest = skip(value)?;
        }
        None
    }
}

impl<'a> Container<'a> {
    #[inline]
    fn cursor(self) -> Cursor<'a> {
        Cursor { left: self.count, rest: self.body, is_at_value: false }
    }
}

impl Cursor<'_> {
    #[inline]
    fn advance(&mut self) -> Option<()> {
        self.left = self.left.checked_sub(1)?;
        if std::mem::replace(&mut self.is_at_value, true) {
            self.rest = skip(self.rest)?;
        }
        Some(())
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = Value<'a>;

    #[inline]
    fn next(&mut self) -> Option<Value<'a>> {
        self.0.advance()?;
        Value::head(self.0.rest)
    }
}

impl<'a> Iterator for Members<'a> {
    type Item = (&'a [u8], Value<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.0.advance()?;
        let key;
        (key, self.0.rest) = sized(self.0.rest)?;
        Some((key, Value::head(self.0.rest)?))
    }
}

#[inline]
fn counted(bytes: &[u8]) -> Option<(u32, &[u8])> {
    bytes.split_first_chunk::<4>().map(|(count, rest)| (u32::from_be_bytes(*count), rest))
}

#[inline]
fn sized(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = counted(bytes)?;
    rest.split_at_checked(len as usize)
}

/// What follows the value that the bytes begin with.
#[inline]
fn skip(bytes: &[u8]) -> Option<&[u8]> {
    let (tag, rest) = bytes.split_first()?;
    match *tag {
        NUMBER | STRING => Some(sized(rest)?.1),
        ARRAY | OBJECT => counted(rest).and_then(|(count, body)| skip_items(body, count, *tag == OBJECT)),
        _ => Some(rest),
    }
}

fn skip_items(body: &[u8], count: u32, has_keys: bool) -> Option<&[u8]> {
    (0..count).try_fold(body, |rest, _| skip(if has_keys { sized(rest)?.1 } else { rest }))
}
