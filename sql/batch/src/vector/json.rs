//! Operators of jsonb and filters of documents, over the bytes of a column.

use super::Line;
use super::input::Input;
use datafusion::arrow::array::{ArrayRef, BinaryViewBuilder};
use sql_functions::document::{Compiled, Filter};
use sql_types::types::Datum;
use sql_types::types::jsonb::{self, Value};
use std::sync::Arc;

pub(super) const SAFE: &[Line] = &[
    ("jsonb_contains", |input| {
        let operand = Value::of(input.constant_bytes(1)?);
        tested(input, |value| jsonb::contains(value, operand).ok())
    }),
    ("jsonb_exists", |input| {
        let key = input.constant_text(1)?.as_bytes();
        tested(input, |value| Some(jsonb::has_key(value, key)))
    }),
    ("jsonb_object_field", member),
    ("jsonb_object_field_text", member_text),
];

pub(super) const FALLIBLE: &[Line] = &[("doc_match", |input| {
    let filter = Filter::of(&Datum::Bytes(input.constant_bytes(1)?.to_vec().into())).ok()?;
    tested(input, |document| filter.matches(document).ok())
})];

/// A row may take long, so each one checks for a cancel.
fn tested(input: &Input<'_>, test: impl Fn(Value<'_>) -> Option<bool>) -> Option<ArrayRef> {
    let values = input.bytes(0)?;
    input.tested(|row| input.cancel.check().ok().and_then(|()| test(Value::of(values.value(row)))))
}

fn member(input: &Input<'_>) -> Option<ArrayRef> {
    let (values, key) = (input.bytes(0)?, input.constant_text(1)?.as_bytes());
    let (mut builder, mut stored) = (BinaryViewBuilder::with_capacity(input.rows), vec![]);
    for value in values {
        stored.clear();
        let found =
            value.and_then(|value| Value::of(value).member(key)).map(|found| found.write(&mut stored));
        builder.append_option(found.map(|()| &stored));
    }
    Some(Arc::new(builder.finish()))
}

fn member_text(input: &Input<'_>) -> Option<ArrayRef> {
    let (values, key, mut buffer) = (input.bytes(0)?, input.constant_text(1)?.as_bytes(), vec![]);
    input.built(|row, builder| {
        builder.append_option(
            Value::of(values.value(row)).member(key).and_then(|found| found.shown(&mut buffer)),
        );
        Some(())
    })
}
