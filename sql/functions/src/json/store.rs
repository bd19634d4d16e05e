//! Assignment through jsonb subscripts: `SET j['a'][0] = …`. Missing containers on the path are created.

use super::{stored, tree};
use crate::KernelContext;
use crate::args::{invalid, text};
use sql_types::types::json::Json;
use sql_types::types::{Datum, jsonb};
use sql_types::{Result, SqlError, SqlState};

/// Maximum number of elements of an array, as in PostgreSQL.
const MAX_ELEMENTS: usize = 33_554_431;

/// See `ir::JSONB_STORE` for the arguments; the letter `i` says that the first step is a number.
pub(super) fn store(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let [container, value, _, shape, Datum::Array(path)] = args else {
        return Err(SqlError::internal("arguments of an assignment to an element"));
    };
    let step = |step: &Datum| match step {
        Datum::Null => Err(SqlError::new(
            SqlState::NULL_VALUE_NOT_ALLOWED,
            "jsonb subscript in assignment must not be null",
        )),
        step => text(step).map(str::to_owned),
    };
    let path = path.items.iter().map(step).collect::<Result<Vec<_>>>()?;
    let value = if value.is_null() { Json::Null } else { tree(value)? };
    let container = match container {
        Datum::Null if text(shape)? == "i" => Json::Array(Vec::new()),
        Datum::Null => Json::Object(Vec::new()),
        container => tree(container)?,
    };
    stored(&put(Some(container), &path, 0, value)?)
}

fn put(place: Option<Json>, path: &[String], level: usize, value: Json) -> Result<Json> {
    let Some(step) = path.get(level) else { return Ok(value) };
    match place {
        Some(Json::Object(members)) => member(members, step, path, level, value),
        Some(Json::Array(mut items)) => {
            let position: i32 = step.parse().map_err(|_| {
                let message = format!("path element at position {} is not an integer: \"{step}\"", level + 1);
                SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
            })?;
            let at = if position < 0 { items.len() as i64 + i64::from(position) } else { position.into() };
            let at = usize::try_from(at).map_err(|_| {
                invalid(format!("path element at position {} is out of range: {position}", level + 1))
            })?;
            if at >= items.len() {
                fill(&mut items, at)?;
                items.push(put(None, path, level + 1, value)?);
            } else {
                let before = std::mem::replace(&mut items[at], Json::Null);
                items[at] = put(Some(before), path, level + 1, value)?;
            }
            Ok(Json::Array(items))
        }
        Some(_) => Err(invalid("cannot replace existing key")
            .with_detail("The path assumes key is a composite object, but it is a scalar value.")),
        // A number makes an array of what is missing, a name an object.
        None => match step.parse::<i32>() {
            Ok(position) => {
                let mut items = Vec::new();
                fill(&mut items, usize::try_from(position).unwrap_or_default())?;
                items.push(put(None, path, level + 1, value)?);
                Ok(Json::Array(items))
            }
            Err(_) => member(Vec::new(), step, path, level, value),
        },
    }
}

/// Nulls up to the place of an element that comes next.
fn fill(items: &mut Vec<Json>, place: usize) -> Result<()> {
    if place >= MAX_ELEMENTS {
        let message = format!("number of jsonb array elements exceeds the maximum allowed ({MAX_ELEMENTS})");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let _memory = sql_types::memory::reserve(place * size_of::<Json>())?;
    items.resize(place, Json::Null);
    Ok(())
}

fn member(
    mut members: Vec<(String, Json)>,
    key: &str,
    path: &[String],
    level: usize,
    value: Json,
) -> Result<Json> {
    match members.iter().position(|(own, _)| own == key) {
        Some(at) => {
            let before = std::mem::replace(&mut members[at].1, Json::Null);
            members[at].1 = put(Some(before), path, level + 1, value)?;
        }
        None => {
            members.push((key.to_owned(), put(None, path, level + 1, value)?));
            members = jsonb::sort_members(members);
        }
    }
    Ok(Json::Object(members))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_far_behind_the_end_is_rejected() {
        for place in [Some(Json::Array(Vec::new())), None] {
            let error = put(place, &["2000000000".to_owned()], 0, Json::Null).unwrap_err();
            assert_eq!(error.code(), SqlState::PROGRAM_LIMIT_EXCEEDED);
        }
    }
}
