//! Sort keys of rows, of arrays of rows and of `jsonb`: the same value, with a key in place of each text.

use super::key_of;
use crate::KernelContext;
use crate::args::{array, invalid, oid};
use sql_types::types::json::Json;
use sql_types::types::record::{NESTED_END, NESTED_START};
use sql_types::types::{ArrayValue, Datum, jsonb};
use sql_types::{Oid, Result};
use std::sync::Arc;

type Field = (Oid, Datum);

/// `row_collation_key(value, collations)` of a row or an array of rows. `collations` has an entry for each field: its collation,
/// `Oid::NONE` to leave it as it is, or the entries of its own fields between `NESTED_START` and `NESTED_END`. If it is empty, all
/// texts in the value have the default collation.
pub(super) fn row_key(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    match &array(&args[1])?.items[..] {
        [] => Ok(Datum::record(vec![keyed(cx, cx.arg_type(0), &args[0], Oid::DEFAULT_COLLATION)?])),
        collations => with_field_keys(cx, &args[0], collations),
    }
}

/// `collation_key_with_value(value, collations)`: a row of the value's key and the value. `collations` is the entry of one field.
pub(super) fn key_with_value(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let key = field_key(cx, cx.arg_type(0), &args[0], &array(&args[1])?.items)?;
    Ok(Datum::record(vec![key, (cx.arg_type(0), args[0].clone())]))
}

/// The key of a value by its entry among the collations of `row_key`.
pub(crate) fn field_key(cx: &KernelContext<'_>, ty: Oid, value: &Datum, entry: &[Datum]) -> Result<Field> {
    match entry {
        [] | [Datum::Oid(Oid::NONE)] => Ok((ty, value.clone())),
        [collation] => keyed(cx, ty, value, oid(collation)?),
        [_, nested @ .., _] => {
            let ty = if is_row(cx, cx.io().base_of(ty)) { Oid::RECORD } else { Oid::RECORD_ARRAY };
            Ok((ty, with_field_keys(cx, value, nested)?))
        }
    }
}

fn with_field_keys(cx: &KernelContext<'_>, value: &Datum, mut collations: &[Datum]) -> Result<Datum> {
    match value {
        Datum::Record(row) => {
            let fields = row.iter().map(|(ty, value)| field_key(cx, *ty, value, take_entry(&mut collations)));
            Ok(Datum::record(fields.collect::<Result<_>>()?))
        }
        Datum::Array(rows) => {
            let items =
                rows.items.iter().map(|row| with_field_keys(cx, row, collations)).collect::<Result<_>>()?;
            Ok(Datum::Array(Arc::new(ArrayValue { element: Oid::RECORD, dims: rows.dims.clone(), items })))
        }
        Datum::Null => Ok(Datum::Null),
        _ => Err(invalid("the collations do not match the fields of the row")),
    }
}

/// Removes the entry of the next field.
fn take_entry<'c>(collations: &mut &'c [Datum]) -> &'c [Datum] {
    let mut depth = 0_isize;
    let last = collations.iter().position(|item| {
        match item {
            Datum::Oid(NESTED_START) => depth += 1,
            Datum::Oid(NESTED_END) => depth -= 1,
            _ => {}
        }
        depth == 0
    });
    let (entry, rest) = collations.split_at(last.map_or(0, |last| last + 1));
    *collations = rest;
    entry
}

/// A value that sorts bytewise as `value` does under a collation, and its type.
pub(crate) fn keyed(cx: &KernelContext<'_>, ty: Oid, value: &Datum, collation: Oid) -> Result<Field> {
    let io = cx.io();
    let ty = io.base_of(ty);
    // A name has collation C, unless it is given another one.
    let is_text = |ty: Oid| match ty {
        Oid::NAME => collation != Oid::DEFAULT_COLLATION,
        _ => matches!(ty, Oid::TEXT | Oid::VARCHAR | Oid::BPCHAR | Oid::CITEXT | Oid::UNKNOWN),
    };
    if is_text(io.array_element(ty).map_or(ty, |element| io.base_of(element))) {
        return Ok((
            Oid::BYTEA,
            if value.is_null() { Datum::Null } else { key_of(cx, ty, value, collation)? },
        ));
    }
    Ok(match value {
        Datum::Bytes(document) if ty == Oid::JSONB => {
            let mut fields = vec![];
            push_document(cx, &jsonb::decode(document), &mut fields)?;
            (Oid::RECORD, Datum::record(fields))
        }
        Datum::Null if ty == Oid::JSONB => (Oid::RECORD, Datum::Null),
        Datum::Record(row) => {
            let fields = row.iter().map(|(ty, value)| keyed(cx, *ty, value, collation));
            (Oid::RECORD, Datum::record(fields.collect::<Result<_>>()?))
        }
        Datum::Array(array) if array.element == Oid::JSONB || is_row(cx, array.element) => {
            let items = array.items.iter().map(|item| Ok(keyed(cx, array.element, item, collation)?.1));
            let (items, dims) = (items.collect::<Result<_>>()?, array.dims.clone());
            (Oid::RECORD_ARRAY, Datum::Array(Arc::new(ArrayValue { element: Oid::RECORD, dims, items })))
        }
        other => (ty, other.clone()),
    })
}

pub(super) fn is_row(cx: &KernelContext<'_>, ty: Oid) -> bool {
    ty == Oid::RECORD || cx.caller.row_shape(ty).is_some()
}

/// Fields that compare as `jsonb::compare` does, for which a scalar at the top lies between arrays of no and of one element.
fn push_document(cx: &KernelContext<'_>, document: &Json, fields: &mut Vec<Field>) -> Result<()> {
    let is_first = matches!(document, Json::Array(items) if items.is_empty());
    fields.push((Oid::BOOL, Datum::Bool(!is_first)));
    push_json(cx, document, fields)
}

fn push_json(cx: &KernelContext<'_>, value: &Json, fields: &mut Vec<Field>) -> Result<()> {
    let number = |number: usize| (Oid::INT8, Datum::Int8(number as i64));
    let string = |text: &str| keyed(cx, Oid::TEXT, &Datum::text(text), Oid::DEFAULT_COLLATION);
    match value {
        Json::Null => fields.push(number(0)),
        Json::String(text) => fields.extend([number(1), string(text)?]),
        Json::Number(value) => fields.extend([number(2), (Oid::NUMERIC, Datum::Numeric(value.clone()))]),
        Json::Bool(value) => fields.extend([number(3), number(usize::from(*value))]),
        Json::Array(items) => {
            fields.extend([number(4), number(items.len())]);
            items.iter().try_for_each(|item| push_json(cx, item, fields))?;
        }
        Json::Object(pairs) => {
            fields.extend([number(5), number(pairs.len())]);
            for (key, value) in pairs {
                fields.push(string(key)?);
                push_json(cx, value, fields)?;
            }
        }
    }
    Ok(())
}
