//! The built-in trigger functions: `tsvector_update_trigger`, its variant with a column of configurations,
//! `suppress_redundant_updates_trigger`, and `doc_stamp` of collections.

use sql_catalog::catalog::Trigger;
use sql_functions::args::{bytes, int8, integer_range, invalid, text};
use sql_functions::document::{self, collection};
use sql_plan::expr::CallContext;
use sql_runtime::access::{ExecContext, Record, Returned, Variables};
use sql_syntax::words::TriggerTiming;
use sql_types::types::{self, Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

const SUPPRESS_REDUNDANT_UPDATES: Oid = Oid(1291);
const TSVECTOR_UPDATE: Oid = Oid(3752);
const TSVECTOR_UPDATE_COLUMN: Oid = Oid(3753);
/// `to_tsvector(regconfig, text)`.
const TO_TSVECTOR: Oid = Oid(3745);

pub fn exists(function: Oid) -> bool {
    matches!(
        function,
        SUPPRESS_REDUNDANT_UPDATES | TSVECTOR_UPDATE | TSVECTOR_UPDATE_COLUMN | document::STAMP
    )
}

/// The text columns of a trigger that maintains a `tsvector`. It acts on an UPDATE only if that sets one of them.
pub(super) fn text_columns(trigger: &Trigger) -> Option<&[String]> {
    let has_vector = matches!(trigger.function, TSVECTOR_UPDATE | TSVECTOR_UPDATE_COLUMN);
    trigger.args.get(2..).filter(|names| has_vector && !names.is_empty())
}

pub(super) fn run(trigger: &Trigger, variables: Variables, cx: &ExecContext<'_>) -> Result<Returned> {
    let call = &cx.call();
    let mut rows = variables.records.into_iter().filter(|(_, row)| !row.is_null).collect::<Vec<_>>();
    let mut take = |wanted| rows.iter().position(|(name, _)| *name == wanted).map(|at| rows.remove(at).1);
    let (old, new) = (take("old"), take("new"));
    let is_before_row = trigger.each_row && trigger.timing == TriggerTiming::Before;
    match (trigger.function, old, new.filter(|_| is_before_row)) {
        (SUPPRESS_REDUNDANT_UPDATES, Some(old), Some(new)) => {
            let is_redundant = (0..new.values.len()).all(|at| is_same(&old, &new, at));
            Ok(if is_redundant { Returned::Nothing } else { Returned::Record(new) })
        }
        (SUPPRESS_REDUNDANT_UPDATES, ..) => {
            let message = "suppress_redundant_updates_trigger: must be called before update of each row";
            Err(SqlError::new(SqlState::TRIGGER_PROTOCOL_VIOLATED, message))
        }
        (document::STAMP, old, Some(new)) => stamp(old.as_ref(), new, cx).map(Returned::Record),
        (document::STAMP, ..) => {
            let message = "doc_stamp: must be called before insert or update of each row";
            Err(SqlError::new(SqlState::TRIGGER_PROTOCOL_VIOLATED, message))
        }
        (_, _, Some(new)) => update_vector(trigger, new, call).map(Returned::Record),
        _ => Err(SqlError::internal(
            "tsvector_update_trigger: must be fired BEFORE INSERT or UPDATE of each row",
        )),
    }
}

/// By the bytes of the values, so that 1.0 is not 1.00.
fn is_same(old: &Record, new: &Record, column: usize) -> bool {
    let bytes = |row: &Record| {
        let (mut out, value) = (vec![], &row.values[column]);
        (!value.is_null()).then(|| types::send(row.fields[column].1.oid, value, &mut out)).map(|()| out)
    };
    bytes(old) == bytes(new)
}

/// The position of a column that has to be of one of some types. `what` is how errors call it.
fn column(
    row: &Record,
    name: &str,
    (what, shown): (&str, &str),
    types: &[Oid],
    call: &CallContext<'_>,
) -> Result<usize> {
    let missing = || SqlError::new(SqlState::UNDEFINED_COLUMN, format!("{what} \"{name}\" does not exist"));
    let at = row.fields.iter().position(|(own, _)| own == name).ok_or_else(missing)?;
    if types.contains(&call.catalog.base_type(row.fields[at].1).oid) {
        return Ok(at);
    }
    Err(SqlError::new(SqlState::DATATYPE_MISMATCH, format!("column \"{name}\" is not of {shown} type")))
}

/// Gives a row and its document the same `_id`, and counts its versions.
fn stamp(old: Option<&Record>, mut new: Record, cx: &ExecContext<'_>) -> Result<Record> {
    let call = &cx.call();
    let id = column(&new, "_id", ("column", "text"), &[Oid::TEXT], call)?;
    let doc = column(&new, "doc", ("column", "jsonb"), &[Oid::JSONB], call)?;
    let version = column(&new, "version", ("column", "bigint"), &[Oid::INT8], call)?;
    let own = if new.values[doc].is_null() { None } else { collection::id_of(bytes(&new.values[doc])?)? };
    let (own, given) = (own.map(Datum::text), Some(new.values[id].clone()).filter(|id| !id.is_null()));
    if let Some(old) = old {
        if own.iter().chain(&given).any(|id_now| text(id_now).ok() != text(&old.values[id]).ok()) {
            return Err(invalid("the \"_id\" of a document cannot be changed"));
        }
        let next = int8(&old.values[version]).unwrap_or(0).checked_add(1);
        new.values[version] = Datum::Int8(next.ok_or_else(|| integer_range("bigint"))?);
    } else {
        let generated = || Datum::text(collection::new_id(call.session.statement_start));
        new.values[id] = given.or_else(|| own.clone()).unwrap_or_else(generated);
        new.values[version] = Datum::Int8(int8(&new.values[version]).unwrap_or(1));
    }
    if own.is_none() && !new.values[doc].is_null() && !new.values[id].is_null() {
        new.values[doc] =
            Datum::Bytes(collection::with_id(bytes(&new.values[doc])?, text(&new.values[id])?)?.into());
    }
    Ok(new)
}

fn update_vector(trigger: &Trigger, mut new: Record, call: &CallContext<'_>) -> Result<Record> {
    let [vector, config, sources @ ..] = &trigger.args[..] else { return Err(wrong_arguments()) };
    let vector = column(&new, vector, ("tsvector column", "tsvector"), &[Oid::TSVECTOR], call)?;
    let config = configuration(trigger, config, &new, call)?;
    let source = |name: &String| {
        column(&new, name, ("column", "a character"), &[Oid::TEXT, Oid::VARCHAR, Oid::CITEXT], call)
    };
    let sources = sources.iter().map(source).collect::<Result<Vec<_>>>()?;
    if sources.is_empty() {
        return Err(wrong_arguments());
    }
    let texts: Vec<String> =
        sources.iter().filter_map(|at| call.io().to_text(Oid::TEXT, &new.values[*at])).collect();
    let kernel =
        sql_functions::scalar(TO_TSVECTOR).ok_or_else(|| SqlError::internal("no kernel of to_tsvector"))?;
    new.values[vector] = kernel(
        &call.kernel(&[Oid::REGCONFIG, Oid::TEXT], Oid::TSVECTOR),
        &[config, Datum::text(texts.join(" "))],
    )?;
    Ok(new)
}

fn wrong_arguments() -> SqlError {
    SqlError::internal(
        "tsvector_update_trigger: arguments must be tsvector_field, ts_config, text_field1, ...)",
    )
}

/// `name` is that of a configuration, or of the column that has one.
fn configuration(trigger: &Trigger, name: &str, row: &Record, call: &CallContext<'_>) -> Result<Datum> {
    if trigger.function == TSVECTOR_UPDATE_COLUMN {
        let value =
            &row.values[column(row, name, ("configuration column", "regconfig"), &[Oid::REGCONFIG], call)?];
        let message = || format!("configuration column \"{name}\" must not be null");
        return if value.is_null() {
            Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message()))
        } else {
            Ok(value.clone())
        };
    }
    // The result must not depend on the search path.
    if !name.contains('.') {
        let message = format!("text search configuration name \"{name}\" must be schema-qualified");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    call.io().input(TypeRef::of(Oid::REGCONFIG), name)
}
