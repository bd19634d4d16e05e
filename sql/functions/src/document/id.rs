//! The `_id` of a document as the text of its row's primary key. The texts sort as the values do, so the primary key serves
//! ranges and sorts. The client libraries compute the same texts.
//!
//! | `_id` | text |
//! |---|---|
//! | 64-bit integer | U+0001, then the integer + 10^19 in 20 digits |
//! | string | itself |
//! | UUID | U+10FFFF, then its 36 characters |

use super::typed::is_uuid;
use crate::args::invalid;
use sql_types::Result;
use sql_types::types::Numeric;
use sql_types::types::json::Json;

const INTEGER: char = '\u{1}';
pub(super) const UUID: char = char::MAX;
const OFFSET: i128 = 10_i128.pow(19);

pub(super) fn of_integer(id: i64) -> String {
    format!("{INTEGER}{:020}", i128::from(id) + OFFSET)
}

/// Fails with 22023 for a value that cannot be an `_id`.
pub(super) fn to_text(id: Json) -> Result<String> {
    let text = match id {
        Json::String(text) if is_typed(&text) => {
            return Err(invalid("this string is reserved for the \"_id\" of an integer or a UUID"));
        }
        Json::String(text) => Some(text),
        Json::Number(number) if number.trunc(0).compare(&number).is_eq() => number.to_i64().map(of_integer),
        Json::Object(members) => match &members[..] {
            [(key, Json::String(text))] if key == "$uuid" && is_uuid(text.as_bytes()) => {
                Some(format!("{UUID}{text}"))
            }
            _ => None,
        },
        _ => None,
    };
    text.ok_or_else(|| invalid("the \"_id\" of a document must be a string, a 64-bit integer or a UUID"))
}

/// The integer or UUID that a text stands for, unless it is a string.
pub(super) fn typed(text: &str) -> Option<Json> {
    if let Some(uuid) = text.strip_prefix(UUID).filter(|uuid| is_uuid(uuid.as_bytes())) {
        return Some(Json::Object(vec![("$uuid".to_owned(), Json::String(uuid.to_owned()))]));
    }
    let id = i64::try_from(text.strip_prefix(INTEGER)?.parse::<i128>().ok()?.checked_sub(OFFSET)?).ok()?;
    (of_integer(id) == text).then(|| Json::Number(Numeric::from_i64(id)))
}

/// Whether the text stands for an integer or a UUID.
fn is_typed(text: &str) -> bool {
    typed(text).is_some()
}
