//! Aggregates that keep every row: string_agg, array_agg, json_object_agg and similar ones.

use super::AggregateState;
use crate::{KernelContext, args, json, xml};
use sql_types::memory::{self, bytes_of};
use sql_types::types::sql_json::{Keys, Nulls};
use sql_types::types::{ArrayDim, ArrayValue, Datum, range};
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;

/// string_agg over text or bytea: the first row's delimiter is not used.
#[derive(Default)]
pub(super) struct StringAgg {
    /// What is collected; `None` before the first value.
    all: Option<Vec<u8>>,
    /// The first row's delimiter, for a merge.
    first: Vec<u8>,
    binary: bool,
}

/// The bytes of a text or bytea; none for NULL.
fn raw(value: &Datum) -> Result<&[u8]> {
    match value {
        Datum::Null => Ok(&[]),
        Datum::Bytes(bytes) => Ok(bytes),
        other => args::text(other).map(str::as_bytes),
    }
}

impl AggregateState for StringAgg {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let [value, delimiter] = args else {
            return Err(SqlError::internal("string_agg takes two arguments"));
        };
        if value.is_null() {
            return Ok(());
        }
        self.binary = matches!(value, Datum::Bytes(_));
        match &mut self.all {
            None => {
                self.first = raw(delimiter)?.to_vec();
                self.all = Some(raw(value)?.to_vec());
            }
            Some(all) => {
                let (delimiter, value) = (raw(delimiter)?, raw(value)?);
                let _memory =
                    memory::reserve_growth(all.len() + delimiter.len() + value.len(), all.capacity())?;
                all.extend_from_slice(delimiter);
                all.extend_from_slice(value);
            }
        }
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        let _memory = memory::reserve(self.bytes())?;
        Ok(match &self.all {
            None => Datum::Null,
            Some(all) if self.binary => Datum::Bytes(bytes::Bytes::copy_from_slice(all)),
            Some(all) => Datum::text(String::from_utf8_lossy(all)),
        })
    }

    fn bytes(&self) -> usize {
        self.all.as_ref().map_or(0, Vec::len)
    }
}

/// What a list of rows becomes.
#[derive(Clone, Copy)]
pub(super) enum ListResult {
    Array,
    /// Arrays become one with a dimension more.
    Nested,
    Multirange,
    JsonObject,
    JsonbObject,
    /// An array of the result's type, `json` or `jsonb`, without nulls.
    StrictJson,
    /// An object of the result's type.
    CheckedObject(Nulls, Keys),
    Xml,
}

/// array_agg, json_object_agg and similar aggregates: every row is kept.
pub(super) struct List {
    result: ListResult,
    rows: Vec<Datum>,
    bytes: usize,
}

/// Whether an array can appear beside the first one; 22004 or 2202E when it cannot.
fn fits(first: Option<&Datum>, next: &Datum) -> Result<()> {
    let wrong = |message: &str| Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    match (first, next) {
        (_, Datum::Array(next)) if next.dims.is_empty() => wrong("cannot accumulate empty arrays"),
        (Some(Datum::Array(first)), Datum::Array(next)) if first.dims != next.dims => {
            wrong("cannot accumulate arrays of different dimensionality")
        }
        (_, Datum::Array(_)) => Ok(()),
        _ => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "cannot accumulate null arrays")),
    }
}

/// Arrays of equal dimensions as one with a dimension more.
pub fn nest(rows: &[Datum]) -> Result<Datum> {
    rows.iter().try_for_each(|row| fits(rows.first(), row))?;
    nested(rows)
}

fn nested(rows: &[Datum]) -> Result<Datum> {
    let arrays = rows.iter().map(args::array).collect::<Result<Vec<_>>>()?;
    let Some(first) = arrays.first() else { return Ok(Datum::Null) };
    let mut dims = first.dims.clone();
    dims.insert(0, ArrayDim { len: arrays.len() as i32, lower: 1 });
    let items = arrays.iter().flat_map(|array| array.items.iter().cloned()).collect();
    Ok(Datum::Array(Arc::new(ArrayValue { element: first.element, dims, items })))
}

/// Ranges, or multiranges, as one multirange; nulls are left out.
fn multirange(cx: &KernelContext<'_>, rows: &[Datum]) -> Datum {
    let mut ranges = Vec::new();
    let mut take = |value: &Datum| {
        if let Datum::Range(range) = value {
            ranges.push((**range).clone());
        }
    };
    if rows.iter().all(Datum::is_null) {
        return Datum::Null;
    }
    for row in rows {
        match row {
            Datum::Array(all) => all.items.iter().for_each(&mut take),
            one => take(one),
        }
    }
    range::normalize(cx.result, ranges)
}

impl AggregateState for List {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        if matches!(self.result, ListResult::Nested) {
            fits(self.rows.first(), &args[0])?;
        }
        for value in args {
            self.bytes += bytes_of(value);
            self.rows.push(value.clone());
        }
        Ok(())
    }

    fn finish(&self, cx: &KernelContext<'_>) -> Result<Datum> {
        if self.rows.is_empty() {
            return Ok(Datum::Null);
        }
        match self.result {
            ListResult::Array => Ok(Datum::array(cx.arg_type(0), self.rows.clone())),
            ListResult::Nested => nested(&self.rows),
            ListResult::Multirange => Ok(multirange(cx, &self.rows)),
            ListResult::JsonObject => json::object(cx, &self.rows, false),
            ListResult::JsonbObject => json::object(cx, &self.rows, true),
            ListResult::StrictJson => json::standard::array_aggregate(cx, &self.rows),
            ListResult::CheckedObject(nulls, keys) => {
                json::standard::object_aggregate(cx, &self.rows, nulls, keys)
            }
            ListResult::Xml => xml::concat(&self.rows),
        }
    }

    fn bytes(&self) -> usize {
        self.bytes
    }
}

pub(super) fn list(result: ListResult) -> List {
    List { result, rows: Vec::new(), bytes: 0 }
}
