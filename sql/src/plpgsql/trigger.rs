//! The function of a trigger, with the variables that it is given.

use super::{Body, call};
use sql_plan::expr::routine::{Typed, shape_of};
use sql_runtime::access::{ExecContext, Record, Returned, Variables};
use sql_types::types::{Datum, RowShape};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

pub(crate) async fn fire(function: Oid, variables: Variables, cx: &mut ExecContext<'_>) -> Result<Returned> {
    let function = cx.txn.catalog().snapshot().function(function);
    let function = function.ok_or_else(|| SqlError::internal("trigger without its function"))?;
    let mut body = Body::of(function, &[], &[], cx)?;
    let (program, frame) = (&body.routine.program, &mut body.machine.frame);
    let slot_of = |name: &str| program.variables[..program.found].iter().position(|given| given.name == name);
    for (name, record) in variables.records {
        let Some(slot) = slot_of(name) else { continue };
        let shape = shape(&record, cx);
        frame.values[slot] = if record.is_null { Datum::Null } else { shape.row(record.values) };
        frame.types[slot] = Typed::record(record.ty, Some(shape));
    }
    for (name, ty, value) in variables.values {
        match slot_of(&name) {
            Some(slot) => (frame.values[slot], frame.types[slot]) = (value, Typed::plain(ty)),
            None => {
                frame.tables.push((name.to_string(), frame.values.len()));
                frame.values.push(value);
                frame.types.push(Typed::plain(ty));
            }
        }
    }
    call(body, cx).await
}

/// The fields of its row type, unless that has changed since the row was read.
fn shape(record: &Record, cx: &ExecContext<'_>) -> Arc<RowShape> {
    let fields = || record.fields.iter().map(|(name, ty)| (name.as_str(), *ty));
    let is_its = |shape: &Arc<RowShape>| {
        let own = shape.names.iter().zip(&shape.fields).map(|(name, field)| (name.as_str(), field.base.oid));
        own.eq(fields().map(|(name, ty)| (name, ty.oid)))
    };
    cx.txn.catalog().snapshot().row_shape(record.ty).filter(is_its).unwrap_or_else(|| shape_of(fields()))
}
