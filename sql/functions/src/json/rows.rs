//! json and jsonb values as rows: elements, members, and records of named columns.

use super::path::{Zone, query};
use super::{as_text, printed, stored, tree};
use crate::args::invalid;
use crate::set::{Rows, SetTable, rows};
use crate::{KernelContext, Table};
use smol_str::SmolStr;
use sql_types::types::json::{self, Json, Parts};
use sql_types::types::{
    ArrayDim, ArrayValue, Coercion, Datum, Record, RowShape, TypeRef, apply_typmod, jsonb,
};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// A value of either type: json keeps the text of each part.
enum JsonSource<'v> {
    Text(&'v str),
    Tree(Json),
}

enum Shape<'v> {
    Object(Vec<(String, JsonSource<'v>)>),
    Array(Vec<JsonSource<'v>>),
    Scalar,
}

impl<'v> JsonSource<'v> {
    fn of(value: &'v Datum) -> Result<JsonSource<'v>> {
        match value {
            Datum::Text(text) => Ok(JsonSource::Text(text)),
            other => tree(other).map(JsonSource::Tree),
        }
    }

    fn shape(self) -> Result<Shape<'v>> {
        Ok(match self {
            JsonSource::Text(text) => match json::parts(text)? {
                Parts::Object(members) => Shape::Object(
                    members.into_iter().map(|(key, value)| (key, JsonSource::Text(value))).collect(),
                ),
                Parts::Array(items) => Shape::Array(items.into_iter().map(JsonSource::Text).collect()),
                Parts::Scalar => Shape::Scalar,
            },
            JsonSource::Tree(Json::Object(members)) => Shape::Object(
                members.into_iter().map(|(key, value)| (key, JsonSource::Tree(value))).collect(),
            ),
            JsonSource::Tree(Json::Array(items)) => {
                Shape::Array(items.into_iter().map(JsonSource::Tree).collect())
            }
            JsonSource::Tree(_) => Shape::Scalar,
        })
    }

    /// The value as its own type.
    fn datum(&self) -> Result<Datum> {
        match self {
            JsonSource::Text(text) => Ok(Datum::text(text)),
            JsonSource::Tree(value) => stored(value),
        }
    }

    /// As `->>` shows it: a string without quotes, null as NULL.
    fn text(&self) -> Result<Datum> {
        match self {
            JsonSource::Text(text) => Ok(match json::parse(text)? {
                Json::Null => Datum::Null,
                Json::String(text) => Datum::text(text),
                _ => Datum::text(text),
            }),
            JsonSource::Tree(value) => Ok(as_text(value)),
        }
    }

    fn is_string(&self) -> Result<bool> {
        Ok(match self {
            JsonSource::Text(text) => matches!(json::parse(text)?, Json::String(_)),
            JsonSource::Tree(value) => matches!(value, Json::String(_)),
        })
    }

    fn is_null(&self) -> bool {
        match self {
            JsonSource::Text(text) => *text == "null",
            JsonSource::Tree(value) => matches!(value, Json::Null),
        }
    }
}

fn elements(args: &[Datum], name: &str, as_text: bool) -> Result<Rows> {
    let binary = matches!(args[0], Datum::Bytes(_));
    let items = match (JsonSource::of(&args[0])?.shape()?, binary) {
        (Shape::Array(items), _) => items,
        (Shape::Scalar, true) => return Err(invalid("cannot extract elements from a scalar")),
        (Shape::Object(_), true) => return Err(invalid("cannot extract elements from an object")),
        (Shape::Scalar, false) => return Err(invalid(format!("cannot call {name} on a scalar"))),
        (Shape::Object(_), false) => return Err(invalid(format!("cannot call {name} on a non-array"))),
    };
    let values = items.iter().map(|item| if as_text { item.text() } else { item.datum() });
    Ok(rows(values.collect::<Result<_>>()?))
}

fn each(args: &[Datum], name: &str, as_text: bool) -> Result<Rows> {
    let binary = matches!(args[0], Datum::Bytes(_));
    let members = match (JsonSource::of(&args[0])?.shape()?, binary) {
        (Shape::Object(members), _) => members,
        (_, true) => return Err(invalid(format!("cannot call {name} on a non-object"))),
        (Shape::Array(_), false) => return Err(invalid("cannot deconstruct an array as an object")),
        (Shape::Scalar, false) => return Err(invalid("cannot deconstruct a scalar")),
    };
    let ty = match (as_text, binary) {
        (true, _) => Oid::TEXT,
        (_, true) => Oid::JSONB,
        _ => Oid::JSON,
    };
    let row = |(key, value): &(String, JsonSource<'_>)| {
        let value = if as_text { value.text()? } else { value.datum()? };
        Ok(Datum::record(vec![(Oid::TEXT, Datum::text(key)), (ty, value)]))
    };
    Ok(rows(members.iter().map(row).collect::<Result<_>>()?))
}

fn object_keys(args: &[Datum], name: &str) -> Result<Rows> {
    match JsonSource::of(&args[0])?.shape()? {
        Shape::Object(members) => Ok(rows(members.iter().map(|(key, _)| Datum::text(key)).collect())),
        Shape::Array(_) => Err(invalid(format!("cannot call {name} on an array"))),
        Shape::Scalar => Err(invalid(format!("cannot call {name} on a scalar"))),
    }
}

/// A JSON value as one of a SQL type: json types keep it, arrays take its elements, others read its text. A row has the
/// fields of `old` that the value lacks.
fn value_of(
    cx: &KernelContext<'_>,
    ty: TypeRef,
    value: JsonSource<'_>,
    old: Option<&Record>,
) -> Result<Datum> {
    let read = match (ty.oid, &value) {
        (_, value) if value.is_null() => return cx.io().null(ty),
        (Oid::JSON, JsonSource::Text(text)) => Datum::text(text),
        (Oid::JSON, JsonSource::Tree(tree)) => Datum::text(printed(tree)),
        (Oid::JSONB, JsonSource::Tree(tree)) => stored(tree)?,
        (Oid::JSONB, JsonSource::Text(text)) => stored(&jsonb::canonical(json::parse(text)?)?)?,
        _ => {
            if let (Some(element), Shape::Array(items)) = (cx.io().array_element(ty.oid), shape_of(&value)?) {
                return array_of(cx, TypeRef::of(element).with_typmod(ty.typmod), items);
            }
            // A domain looks at what its base type has read.
            if let Some(base) = cx.caller.domain_base(ty.oid)
                && (cx.io().array_element(base.oid).is_some() || cx.caller.row_shape(base.oid).is_some())
            {
                let read = value_of(cx, base, value, old)?;
                return cx.caller.check_domain(ty.oid, &read).map(|()| read);
            }
            match (cx.caller.row_shape(ty.oid), value.text()?) {
                // A row type's own text format does as well.
                (Some(shape), _) if !value.is_string()? => {
                    let columns = fields(&shape);
                    return match value.shape()? {
                        Shape::Object(members) => record(cx, &columns, members, old),
                        other => Err(no_object(&other, "populate_composite")),
                    };
                }
                (_, Datum::Text(text)) => return cx.io().input(ty, &text),
                (_, other) => other,
            }
        }
    };
    apply_typmod(ty, read, Coercion::Assignment)
}

/// A JSON array or object as a value of an array type or a row type.
pub(super) fn container(cx: &KernelContext<'_>, ty: TypeRef, value: Json) -> Result<Datum> {
    value_of(cx, ty, JsonSource::Tree(value), None)
}

fn shape_of<'v>(value: &JsonSource<'v>) -> Result<Shape<'v>> {
    match value {
        JsonSource::Text(text) => JsonSource::Text(text).shape(),
        JsonSource::Tree(tree) => JsonSource::Tree(tree.clone()).shape(),
    }
}

/// JSON arrays inside each other become dimensions: all of a level must have one length.
fn array_of(cx: &KernelContext<'_>, element: TypeRef, items: Vec<JsonSource<'_>>) -> Result<Datum> {
    let (mut dims, mut values) = (smallvec::SmallVec::<ArrayDim, 1>::new(), Vec::new());
    flatten(cx, element, items, 0, &mut dims, &mut values)?;
    if values.is_empty() {
        dims.clear();
    }
    Ok(Datum::Array(Arc::new(ArrayValue {
        element: cx.io().value_element(element.oid),
        dims,
        items: values,
    })))
}

fn flatten(
    cx: &KernelContext<'_>,
    element: TypeRef,
    items: Vec<JsonSource<'_>>,
    depth: usize,
    dims: &mut smallvec::SmallVec<ArrayDim, 1>,
    values: &mut Vec<Datum>,
) -> Result<()> {
    let malformed = |detail: &str| {
        SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "malformed JSON array").with_detail(detail)
    };
    let len = items.len() as i32;
    match dims.get(depth) {
        None => dims.push(ArrayDim { len, lower: 1 }),
        Some(dim) if dim.len != len => {
            return Err(malformed("Multidimensional arrays must have sub-arrays with matching dimensions."));
        }
        Some(_) => {}
    }
    for item in items {
        match shape_of(&item)? {
            Shape::Array(inner) if !matches!(element.oid, Oid::JSON | Oid::JSONB) => {
                flatten(cx, element, inner, depth + 1, dims, values)?;
            }
            _ if dims.len() > depth + 1 => {
                return Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "expected JSON array"));
            }
            _ => values.push(value_of(cx, element, item, None)?),
        }
    }
    Ok(())
}

/// An object's members as named columns; others are left out, missing ones are those of `base`, or null.
fn record(
    cx: &KernelContext<'_>,
    columns: &[Column],
    members: Vec<(String, JsonSource<'_>)>,
    base: Option<&Record>,
) -> Result<Datum> {
    let mut members: Vec<(String, Option<JsonSource<'_>>)> =
        members.into_iter().map(|(k, v)| (k, Some(v))).collect();
    filled(cx, columns, base, |name, ty| {
        // The last of equal keys counts.
        let found = members.iter_mut().rev().find(|(key, _)| key == name);
        let old = || base_of(&base?.get(columns.iter().position(|(own, _)| own == name)?)?.1);
        found.and_then(|(_, value)| value.take()).map(|value| value_of(cx, ty, value, old()))
    })
}

/// A row of the values that there are; others are those of `base`, or null.
fn filled(
    cx: &KernelContext<'_>,
    columns: &[Column],
    base: Option<&Record>,
    mut value: impl FnMut(&str, TypeRef) -> Option<Result<Datum>>,
) -> Result<Datum> {
    let field = |(at, (name, ty)): (usize, &Column)| {
        let value = match (value(name, *ty), base) {
            (Some(value), _) => value?,
            (None, Some(base)) => base.get(at).map_or(Datum::Null, |(_, value)| value.clone()),
            (None, None) => cx.io().null(*ty)?,
        };
        Ok((cx.caller.domain_base(ty.oid).unwrap_or(*ty).oid, value))
    };
    let fields = columns.iter().enumerate().map(field).collect::<Result<_>>()?;
    let names = columns.iter().map(|(name, _)| name.clone()).collect();
    Ok(Datum::Record(Arc::new(Record { fields, names: Some(names) })))
}

type Column = (SmolStr, TypeRef);

fn fields(shape: &RowShape) -> Vec<Column> {
    shape.names.iter().cloned().zip(shape.fields.iter().map(|field| field.ty)).collect()
}

/// The columns that FROM names.
fn named(cx: &KernelContext<'_>) -> Vec<Column> {
    cx.columns.iter().map(|(name, ty)| (SmolStr::new(name), *ty)).collect()
}

fn no_object(shape: &Shape<'_>, name: &str) -> SqlError {
    let what = if matches!(shape, Shape::Array(_)) { "an array" } else { "a scalar" };
    invalid(format!("cannot call {name} on {what}"))
}

/// The columns that `json_populate_record` and its like fill: those of the row type, of the row given, or
/// those that FROM names.
fn to_populate(cx: &KernelContext<'_>, base: &Datum, name: &str) -> Result<Vec<Column>> {
    if let Some(shape) = cx.caller.row_shape(cx.arg_type(0)) {
        return Ok(fields(&shape));
    }
    match base {
        Datum::Record(row) => {
            let field = |(at, (ty, _)): (usize, &(Oid, Datum))| (row.name(at), TypeRef::of(*ty));
            Ok(row.iter().enumerate().map(field).collect())
        }
        _ if cx.arg_type(0) != Oid::RECORD => {
            let message = format!("first argument of {name} must be a row type");
            Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message))
        }
        _ if cx.columns.is_empty() => Err(no_row_type(name)),
        _ => Ok(named(cx)),
    }
}

fn no_row_type(name: &str) -> SqlError {
    SqlError::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!("could not determine row type for result of {name}"),
    )
    .with_hint("Provide a non-null record argument, or call the function in the FROM clause using a column definition list.")
}

fn base_of(value: &Datum) -> Option<&Record> {
    match value {
        Datum::Record(row) => Some(row),
        _ => None,
    }
}

/// A row of the type of `base` with the values that there are, as `json_populate_record` makes it.
pub(crate) fn populated(
    cx: &KernelContext<'_>,
    base: &Datum,
    name: &str,
    value: impl FnMut(&str, TypeRef) -> Option<Result<Datum>>,
) -> Result<Datum> {
    filled(cx, &to_populate(cx, base, name)?, base_of(base), value)
}

/// `json_populate_record(row, json)`: the row with the values that the object has.
fn populate(cx: &KernelContext<'_>, args: &[Datum], name: &str) -> Result<Datum> {
    let columns = to_populate(cx, &args[0], name)?;
    if args[1].is_null() {
        return Ok(args[0].clone());
    }
    match JsonSource::of(&args[1])?.shape()? {
        Shape::Object(members) => record(cx, &columns, members, base_of(&args[0])),
        other => Err(no_object(&other, "populate_composite")),
    }
}

fn can_populate(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    const NAME: &str = "jsonb_populate_record";
    to_populate(cx, &args[0], NAME)?;
    match populate(cx, args, NAME) {
        Err(error) if !error.is_of_input() => Err(error),
        result => Ok(Datum::Bool(result.is_ok())),
    }
}

fn populate_all(cx: &KernelContext<'_>, args: &[Datum], name: &str) -> Result<Rows> {
    let columns = to_populate(cx, &args[0], name)?;
    if args[1].is_null() {
        return Ok(rows(vec![]));
    }
    objects(cx, &args[1], &columns, base_of(&args[0]), name)
}

fn to_record(cx: &KernelContext<'_>, args: &[Datum], name: &str) -> Result<Rows> {
    if cx.columns.is_empty() {
        return Err(no_row_type(name));
    }
    match JsonSource::of(&args[0])?.shape()? {
        Shape::Object(members) => Ok(rows(vec![record(cx, &named(cx), members, None)?])),
        other => Err(no_object(&other, name)),
    }
}

fn to_recordset(cx: &KernelContext<'_>, args: &[Datum], name: &str) -> Result<Rows> {
    objects(cx, &args[0], &named(cx), None, name)
}

/// The objects of an array as rows.
fn objects(
    cx: &KernelContext<'_>,
    value: &Datum,
    columns: &[Column],
    base: Option<&Record>,
    name: &str,
) -> Result<Rows> {
    let items = match JsonSource::of(value)?.shape()? {
        Shape::Array(items) => items,
        _ if name.starts_with("jsonb") => return Err(invalid(format!("cannot call {name} on a non-array"))),
        Shape::Object(_) => return Err(invalid(format!("cannot call {name} on an object"))),
        Shape::Scalar => return Err(invalid(format!("cannot call {name} on a scalar"))),
    };
    let row = |item: JsonSource<'_>| match item.shape()? {
        Shape::Object(members) => record(cx, columns, members, base),
        _ => Err(invalid(format!("argument of {name} must be an array of objects"))),
    };
    Ok(rows(items.into_iter().map(row).collect::<Result<_>>()?))
}

pub(super) const TABLE: Table = &[
    ("json_populate_record", |cx, args| populate(cx, args, "json_populate_record")),
    ("jsonb_populate_record_valid", can_populate),
    ("jsonb_populate_record", |cx, args| populate(cx, args, "jsonb_populate_record")),
];

pub(crate) const SETS: SetTable = &[
    // In FROM, where they may get their columns from.
    ("json_populate_record", |cx, args| Ok(rows(vec![populate(cx, args, "json_populate_record")?]))),
    ("jsonb_populate_record", |cx, args| Ok(rows(vec![populate(cx, args, "jsonb_populate_record")?]))),
    ("json_populate_recordset", |cx, args| populate_all(cx, args, "json_populate_recordset")),
    ("jsonb_populate_recordset", |cx, args| populate_all(cx, args, "jsonb_populate_recordset")),
    ("json_array_elements", |_, args| elements(args, "json_array_elements", false)),
    ("json_array_elements_text", |_, args| elements(args, "json_array_elements_text", true)),
    ("jsonb_array_elements", |_, args| elements(args, "jsonb_array_elements", false)),
    ("jsonb_array_elements_text", |_, args| elements(args, "jsonb_array_elements_text", true)),
    ("json_each", |_, args| each(args, "json_each", false)),
    ("json_each_text", |_, args| each(args, "json_each_text", true)),
    ("jsonb_each", |_, args| each(args, "jsonb_each", false)),
    ("jsonb_each_text", |_, args| each(args, "jsonb_each_text", true)),
    ("json_object_keys", |_, args| object_keys(args, "json_object_keys")),
    ("jsonb_object_keys", |_, args| object_keys(args, "jsonb_object_keys")),
    ("json_to_record", |cx, args| to_record(cx, args, "json_to_record")),
    ("jsonb_to_record", |cx, args| to_record(cx, args, "jsonb_to_record")),
    ("json_to_recordset", |cx, args| to_recordset(cx, args, "json_to_recordset")),
    ("jsonb_to_recordset", |cx, args| to_recordset(cx, args, "jsonb_to_recordset")),
    ("jsonb_path_query", |cx, args| query(cx, Zone::Rejected, args).map(rows)),
    ("jsonb_path_query_tz", |cx, args| query(cx, Zone::Session, args).map(rows)),
];
