//! The item methods that convert between numbers, strings and booleans. All their errors are soft.

use super::engine::{Failure, Found};
use crate::KernelContext;
use sql_types::types::json::Json;
use sql_types::types::jsonpath::Method;
use sql_types::types::{Datum, Numeric, TypeRef, typmod_in};
use sql_types::{Oid, SqlError, SqlState};

fn wrong(message: String) -> Failure {
    Failure::Soft(SqlError::new(SqlState::NON_NUMERIC_SQL_JSON_ITEM, message))
}

fn not_applicable(method: &str, to: &str) -> Failure {
    wrong(format!("jsonpath item method .{method}() can only be applied to {to}"))
}

fn invalid(text: &str, method: &str, ty: &str) -> Failure {
    wrong(format!("argument \"{text}\" of jsonpath item method .{method}() is invalid for type {ty}"))
}

/// The text of a string or a number. `item` is `None` for a date or time.
fn text_of(item: Option<&Json>, method: &str) -> Found<String> {
    match item {
        Some(Json::String(text)) => Ok(text.clone()),
        Some(Json::Number(number)) => Ok(number.to_string()),
        _ => Err(not_applicable(method, "a string or numeric value")),
    }
}

/// `.integer()` and `.bigint()`: a number is rounded, a string has to be whole.
pub(super) fn integer(cx: &KernelContext<'_>, method: Method, item: Option<&Json>) -> Found<Json> {
    let text = text_of(item, method.name())?;
    let whole =
        if let Some(Json::Number(number)) = item { number.round(0).to_string() } else { text.clone() };
    let ty = if method == Method::Integer { Oid::INT4 } else { Oid::INT8 };
    let value = cx.io().input(TypeRef::of(ty), &whole).and_then(|value| crate::args::integer(&value));
    let value = value.map_err(|_| invalid(&text, method.name(), method.name()))?;
    Ok(Json::Number(Numeric::from_i64(value)))
}

pub(super) fn boolean(cx: &KernelContext<'_>, item: Option<&Json>) -> Found<Json> {
    let (text, ty) = match item {
        Some(Json::Bool(value)) => return Ok(Json::Bool(*value)),
        Some(Json::Number(number)) => (number.to_string(), Oid::INT4),
        Some(Json::String(text)) => (text.clone(), Oid::BOOL),
        _ => return Err(not_applicable("boolean", "a boolean, string, or numeric value")),
    };
    match cx.io().input(TypeRef::of(ty), &text) {
        Ok(Datum::Int4(number)) => Ok(Json::Bool(number != 0)),
        Ok(Datum::Bool(value)) if text.trim() == text => Ok(Json::Bool(value)),
        _ => Err(invalid(&text, "boolean", "boolean")),
    }
}

/// A date or time already has its text for a value.
pub(super) fn string(item: &Json) -> Found<Json> {
    match item {
        Json::String(_) => Ok(item.clone()),
        Json::Number(_) | Json::Bool(_) => Ok(Json::String(crate::json::printed(item))),
        _ => Err(not_applicable("string", "a boolean, string, numeric, or datetime value")),
    }
}

/// `.number()` and `.decimal()`.
pub(super) fn number(method: &str, item: Option<&Json>, modifiers: &[Numeric]) -> Found<Json> {
    let text = text_of(item, method)?;
    let number = Numeric::parse(&text).map_err(|_| invalid(&text, method, "numeric"))?;
    if !number.is_finite() {
        return Err(wrong(format!("NaN or Infinity is not allowed for jsonpath item method .{method}()")));
    }
    if modifiers.is_empty() {
        return Ok(Json::Number(number));
    }
    let modifiers = modifiers.iter().zip(["precision", "scale"]).map(|(modifier, what)| {
        modifier.to_i64().and_then(|it| i32::try_from(it).ok()).ok_or_else(|| {
            wrong(format!("{what} of jsonpath item method .{method}() is out of range for type integer"))
        })
    });
    let typmod = typmod_in(Oid::NUMERIC, &modifiers.collect::<Found<Vec<_>>>()?).map_err(Failure::Soft)?;
    number.apply_typmod(typmod).map(Json::Number).map_err(|_| invalid(&text, method, "numeric"))
}
