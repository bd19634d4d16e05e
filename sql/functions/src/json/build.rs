//! SQL values as JSON: `to_json`, the builders, the aggregates' results.

use super::{stored, text_of};
use crate::AggregateState;
use crate::args::{self, array, boolean, invalid, text};
use crate::{KernelContext, Table, hstore};
use sql_types::types::format::{DateStyle, OutputFormat};
use sql_types::types::json::{self, Json};
use sql_types::types::{ArrayValue, Datum, Io, Numeric, jsonb, range};
use sql_types::{Oid, Result, SqlError, SqlState, memory};

/// A SQL value as JSON, as `to_jsonb` makes it.
pub(super) fn to_tree(cx: &KernelContext<'_>, ty: Oid, value: &Datum) -> Result<Json> {
    let io = cx.io();
    Ok(match value {
        Datum::Null => Json::Null,
        Datum::Bool(value) => Json::Bool(*value),
        Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_) if !matches!(ty, Oid::MONEY | Oid::XID8) => {
            Json::Number(Numeric::from_i64(args::integer(value)?))
        }
        Datum::Numeric(number) if number.is_finite() => Json::Number(number.clone()),
        Datum::Float4(_) | Datum::Float8(_) => {
            let shown = io.to_text(ty, value).unwrap_or_default();
            match Numeric::parse(&shown) {
                Ok(number) if number.is_finite() => Json::Number(number),
                _ => Json::String(shown),
            }
        }
        Datum::Text(text) if ty == Oid::JSON => jsonb::canonical(json::parse(text)?)?,
        // Types of extensions that have a cast to json go by it.
        value if ty == Oid::HSTORE => jsonb::canonical(json::parse(text(&hstore::to_json(value, false))?)?)?,
        Datum::Bytes(bytes) if ty == Oid::JSONB => jsonb::decode(bytes),
        Datum::Array(array) if !range::is_multirange(ty) => nested(cx, array, 0, &mut array.items.iter())?,
        Datum::Record(fields) => {
            let member = |(at, (ty, value)): (usize, &(Oid, Datum))| {
                Ok((fields.name(at).to_string(), to_tree(cx, *ty, value)?))
            };
            Json::Object(jsonb::sort_members(fields.iter().enumerate().map(member).collect::<Result<_>>()?))
        }
        Datum::Date(_) | Datum::Timestamp(_) => Json::String(iso(cx, ty, value)),
        _ => Json::String(io.try_to_text(ty, value)?.unwrap_or_default()),
    })
}

/// An array's dimension as a JSON array of the next one.
fn nested(
    cx: &KernelContext<'_>,
    array: &ArrayValue,
    depth: usize,
    items: &mut std::slice::Iter<'_, Datum>,
) -> Result<Json> {
    let mut out = Vec::new();
    for _ in 0..array.dims.get(depth).map_or(0, |dim| dim.len) {
        if depth + 1 < array.dims.len() {
            out.push(nested(cx, array, depth + 1, items)?);
        } else if let Some(item) = items.next() {
            memory::check()?;
            out.push(to_tree(cx, cx.io().base_of(array.element), item)?);
        }
    }
    Ok(Json::Array(out))
}

/// Dates and timestamps in ISO 8601 with a `T`, whatever the session's DateStyle.
pub(crate) fn iso(cx: &KernelContext<'_>, ty: Oid, value: &Datum) -> String {
    let fmt = OutputFormat { date_style: DateStyle::Iso, ..cx.fmt.clone() };
    let shown = Io::new(&fmt).to_text(ty, value).unwrap_or_default();
    let mut shown = shown.replacen(' ', "T", usize::from(matches!(value, Datum::Timestamp(_))));
    // A whole-hour offset is written with its minutes.
    let before_era = shown.trim_end_matches(" BC").as_bytes();
    if ty == Oid::TIMESTAMPTZ && matches!(before_era, [.., b'+' | b'-', _, _]) {
        shown.insert_str(before_era.len(), ":00");
    }
    shown
}

/// What is between the members of the outermost value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    Plain,
    Lines,
}

impl Layout {
    fn comma(self) -> &'static [u8] {
        if self == Layout::Lines { b",\n " } else { b"," }
    }
}

/// A SQL value as JSON text, as `to_json` writes it.
fn write(cx: &KernelContext<'_>, ty: Oid, value: &Datum, layout: Layout, out: &mut Vec<u8>) -> Result<()> {
    match value {
        Datum::Text(text) if ty == Oid::JSON => out.extend_from_slice(text.as_bytes()),
        value if ty == Oid::HSTORE && !value.is_null() => {
            out.extend_from_slice(text(&hstore::to_json(value, false))?.as_bytes());
        }
        Datum::Bytes(bytes) if ty == Oid::JSONB => jsonb::print(&jsonb::decode(bytes), out),
        Datum::Float4(_) | Datum::Float8(_) | Datum::Numeric(_) => {
            let shown = cx.io().to_text(ty, value).unwrap_or_default();
            let number = shown.bytes().any(|b| b.is_ascii_digit());
            if number { out.extend_from_slice(shown.as_bytes()) } else { json::quote(&shown, out) }
        }
        Datum::Array(array) if !range::is_multirange(ty) => {
            write_nested(cx, array, 0, &mut array.items.iter(), layout, out)?;
        }
        Datum::Record(fields) => {
            out.push(b'{');
            for (at, (ty, value)) in fields.iter().enumerate() {
                if at > 0 {
                    out.extend_from_slice(layout.comma());
                }
                json::quote(&fields.name(at), out);
                out.push(b':');
                write(cx, *ty, value, Layout::Plain, out)?;
            }
            out.push(b'}');
        }
        value => jsonb::print(&to_tree(cx, ty, value)?, out),
    }
    Ok(())
}

fn write_nested(
    cx: &KernelContext<'_>,
    array: &ArrayValue,
    depth: usize,
    items: &mut std::slice::Iter<'_, Datum>,
    layout: Layout,
    out: &mut Vec<u8>,
) -> Result<()> {
    out.push(b'[');
    for at in 0..array.dims.get(depth).map_or(0, |dim| dim.len) {
        if at > 0 {
            out.extend_from_slice(layout.comma());
        }
        if depth + 1 < array.dims.len() {
            write_nested(cx, array, depth + 1, items, Layout::Plain, out)?;
        } else if let Some(item) = items.next() {
            let _memory = memory::reserve_growth(out.len() + memory::bytes_of(item), out.capacity())?;
            write(cx, cx.io().base_of(array.element), item, Layout::Plain, out)?;
        }
    }
    out.push(b']');
    Ok(())
}

/// The state of json_agg and jsonb_agg, which is their result so far.
pub(crate) struct JsonAgg {
    is_binary: bool,
    count: u32,
    out: Vec<u8>,
}

impl JsonAgg {
    pub(crate) fn new(is_binary: bool) -> JsonAgg {
        JsonAgg { is_binary, count: 0, out: vec![] }
    }
}

impl AggregateState for JsonAgg {
    fn accumulate(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let (ty, row) = (cx.arg_type(0), &args[0]);
        let _memory = memory::reserve_growth(self.out.len() + memory::bytes_of(row), self.out.capacity())?;
        if self.is_binary {
            jsonb::push_element(&mut self.out, self.count, &to_tree(cx, ty, row)?)?;
        } else {
            let separator = match row {
                _ if self.count == 0 => "[",
                // Rows and arrays appear in lines of their own.
                Datum::Array(_) | Datum::Record(_) => ", \n ",
                _ => ", ",
            };
            self.out.extend_from_slice(separator.as_bytes());
            write(cx, ty, row, Layout::Plain, &mut self.out)?;
        }
        self.count += 1;
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        let copies = if self.is_binary { 1 } else { 2 };
        let _memory = memory::reserve(copies * self.out.len())?;
        Ok(match self.count {
            0 => Datum::Null,
            _ if self.is_binary => Datum::Bytes(self.out.clone().into()),
            _ => text_of([&self.out[..], b"]"].concat()),
        })
    }

    fn bytes(&self) -> usize {
        self.out.len()
    }
}

/// Returns an array of rows of the first argument's type, as json_agg or jsonb_agg writes it.
pub(super) fn list(cx: &KernelContext<'_>, rows: &[Datum], binary: bool) -> Result<Datum> {
    if rows.is_empty() {
        return if binary { stored(&Json::Array(vec![])) } else { Ok(Datum::text("[]")) };
    }
    let mut array = JsonAgg::new(binary);
    rows.chunks(1).try_for_each(|row| array.accumulate(cx, row))?;
    array.finish(cx)
}

/// json_object_agg and jsonb_object_agg over collected (key, value) pairs.
pub(crate) fn object(cx: &KernelContext<'_>, rows: &[Datum], binary: bool) -> Result<Datum> {
    let types = [cx.arg_type(0), cx.arg_type(1)];
    build_object(cx, rows, &|at| types[at % 2], binary, "{ ", " }", "field name must not be null")
}

fn build_object(
    cx: &KernelContext<'_>,
    values: &[Datum],
    ty: &dyn Fn(usize) -> Oid,
    binary: bool,
    open: &str,
    close: &str,
    null_key: &str,
) -> Result<Datum> {
    let mut out = open.as_bytes().to_vec();
    let mut members = Vec::new();
    for (at, pair) in values.chunks(2).enumerate() {
        memory::check()?;
        let [key, value] = pair else {
            return Err(invalid("argument list must have even number of elements"));
        };
        if key.is_null() {
            return Err(invalid(null_key));
        }
        let key = key_text(cx, ty(at * 2), key)?;
        if binary {
            members.push((key, to_tree(cx, ty(at * 2 + 1), value)?));
            continue;
        }
        if at > 0 {
            out.extend_from_slice(b", ");
        }
        json::quote(&key, &mut out);
        out.extend_from_slice(b" : ");
        write(cx, ty(at * 2 + 1), value, Layout::Plain, &mut out)?;
    }
    if binary {
        return stored(&Json::Object(jsonb::sort_members(members)));
    }
    out.extend_from_slice(close.as_bytes());
    Ok(text_of(out))
}

/// A value that is not null as the key of a member.
pub(super) fn key_text(cx: &KernelContext<'_>, ty: Oid, key: &Datum) -> Result<String> {
    if matches!(key, Datum::Array(_) | Datum::Record(_)) || matches!(ty, Oid::JSON | Oid::JSONB) {
        return Err(invalid("key value must be scalar, not array, composite, or json"));
    }
    Ok(match key {
        Datum::Bool(value) => value.to_string(),
        Datum::Date(_) | Datum::Timestamp(_) => iso(cx, ty, key),
        _ => cx.io().try_to_text(ty, key)?.unwrap_or_default(),
    })
}

pub(super) fn builder_object(cx: &KernelContext<'_>, args: &[Datum], binary: bool) -> Result<Datum> {
    if !args.len().is_multiple_of(2) {
        let name = if binary { "jsonb_build_object()" } else { "json_build_object()" };
        return Err(invalid("argument list must have even number of elements")
            .with_hint(format!("The arguments of {name} must consist of alternating keys and values.")));
    }
    if let Some(at) = args.iter().step_by(2).position(Datum::is_null) {
        let number = at * 2 + 1;
        let message = match binary {
            true => format!("argument {number}: key must not be null"),
            false => format!("argument {number} cannot be null"),
        };
        let error = invalid(message);
        return Err(if binary { error } else { error.with_hint("Object keys should be text.") });
    }
    build_object(cx, args, &|at| cx.arg_type(at), binary, "{", "}", "key must not be null")
}

pub(super) fn builder_array(cx: &KernelContext<'_>, args: &[Datum], binary: bool) -> Result<Datum> {
    if binary {
        let items = args.iter().enumerate().map(|(at, value)| to_tree(cx, cx.arg_type(at), value));
        return stored(&Json::Array(items.collect::<Result<_>>()?));
    }
    let mut out = vec![b'['];
    for (at, value) in args.iter().enumerate() {
        if at > 0 {
            out.extend_from_slice(b", ");
        }
        write(cx, cx.arg_type(at), value, Layout::Plain, &mut out)?;
    }
    out.push(b']');
    Ok(text_of(out))
}

/// A value on one line, or with its outermost members on lines of their own.
pub(super) fn to_json(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let lines = args.get(1).map(boolean).transpose()?.unwrap_or(false);
    let mut out = Vec::new();
    write(cx, cx.arg_type(0), &args[0], if lines { Layout::Lines } else { Layout::Plain }, &mut out)?;
    Ok(text_of(out))
}

/// The keys and values of `json_object`: one alternating list, pairs, or two lists.
fn text_pairs(args: &[Datum]) -> Result<Vec<(String, Option<String>)>> {
    let wrong = |message: &str| SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message);
    let owned =
        |value: &Datum| if value.is_null() { Ok(None) } else { text(value).map(|t| Some(t.to_owned())) };
    let first = array(&args[0])?;
    let pairs: Vec<(&Datum, &Datum)> = match args.get(1) {
        Some(second) => {
            let second = array(second)?;
            if first.dims.len() > 1 || first.dims.len() != second.dims.len() {
                return Err(wrong("wrong number of array subscripts"));
            }
            if first.items.len() != second.items.len() {
                return Err(wrong("mismatched array dimensions"));
            }
            return first
                .items
                .iter()
                .zip(&second.items)
                .map(|(key, value)| Ok((object_key(owned(key)?)?, owned(value)?)))
                .collect();
        }
        None => match first.dims[..] {
            [] => Vec::new(),
            [one] if one.len % 2 != 0 => return Err(wrong("array must have even number of elements")),
            [_] => first.items.chunks(2).map(|pair| (&pair[0], &pair[1])).collect(),
            [_, two] if two.len != 2 => return Err(wrong("array must have two columns")),
            [_, _] => first.items.chunks(2).map(|pair| (&pair[0], &pair[1])).collect(),
            _ => return Err(wrong("wrong number of array subscripts")),
        },
    };
    pairs.into_iter().map(|(key, value)| Ok((object_key(owned(key)?)?, owned(value)?))).collect()
}

fn object_key(key: Option<String>) -> Result<String> {
    key.ok_or_else(null_key)
}

pub(super) fn null_key() -> SqlError {
    SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed for object key")
}

fn json_object(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut out = vec![b'{'];
    for (at, (key, value)) in text_pairs(args)?.into_iter().enumerate() {
        if at > 0 {
            out.extend_from_slice(b", ");
        }
        json::quote(&key, &mut out);
        out.extend_from_slice(b" : ");
        match value {
            Some(value) => json::quote(&value, &mut out),
            None => out.extend_from_slice(b"null"),
        }
    }
    out.push(b'}');
    Ok(text_of(out))
}

fn jsonb_object(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let member = |(key, value): (String, Option<String>)| (key, value.map_or(Json::Null, Json::String));
    stored(&Json::Object(jsonb::sort_members(text_pairs(args)?.into_iter().map(member).collect())))
}

pub(super) const TABLE: Table = &[
    ("array_to_json", to_json),
    ("array_to_json_pretty", to_json),
    ("row_to_json", to_json),
    ("row_to_json_pretty", to_json),
    ("json_object", json_object),
    ("json_object_two_arg", json_object),
    ("jsonb_object", jsonb_object),
    ("jsonb_object_two_arg", jsonb_object),
    ("to_json", to_json),
    ("to_jsonb", |cx, args| stored(&to_tree(cx, cx.arg_type(0), &args[0])?)),
    ("json_build_object", |cx, args| builder_object(cx, args, false)),
    ("json_build_object_noargs", |_, _| Ok(Datum::text("{}"))),
    ("jsonb_build_object", |cx, args| builder_object(cx, args, true)),
    ("jsonb_build_object_noargs", |_, _| stored(&Json::Object(Vec::new()))),
    ("json_build_array", |cx, args| builder_array(cx, args, false)),
    ("json_build_array_noargs", |_, _| Ok(Datum::text("[]"))),
    ("jsonb_build_array", |cx, args| builder_array(cx, args, true)),
    ("jsonb_build_array_noargs", |_, _| stored(&Json::Array(Vec::new()))),
];
