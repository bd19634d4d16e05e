//! CREATE and ALTER SEQUENCE, and the sequences of serial and identity columns.

use super::binding::resolve_type;
use super::names::{self, parts};
use super::{change, temporary};
use sql_catalog::catalog::sequences::{Given, Purpose, bounds, invalid, type_bounds};
use sql_catalog::catalog::{Descriptor, SequenceDescriptor, SequencePosition};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::SequenceOption;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Expr, ObjectName, SequenceOptions, UnaryOperator, Value};

const OTHER_SCHEMA: &str = "sequence must be in same schema as table it is linked to";

pub(super) async fn create(
    name: &ObjectName,
    (is_temporary, unlogged): (bool, bool),
    if_not_exists: bool,
    options: &[SequenceOption],
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    let (schema, name) = temporary::target(name, is_temporary, cx).await?;
    if if_not_exists && let Some(existing) = cx.txn.catalog().snapshot().relation(schema, &name) {
        super::extension::member::reject_foreign(existing.oid(), cx)?;
        let message = format!("relation \"{name}\" already exists, skipping");
        cx.notice(SqlError::new(SqlState::DUPLICATE_TABLE, message));
        return Ok("CREATE SEQUENCE");
    }
    let mut sequence = SequenceDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name,
        schema,
        owner: cx.info.role,
        temporary: cx.info.temporary_schema(cx.txn.catalog().snapshot()) == Some(schema),
        unlogged,
        ..of_type(Oid::INT8)
    };
    apply(&mut sequence, options, Purpose::New, cx).await?;
    change::create(cx, Descriptor::Sequence(sequence)).await?;
    Ok("CREATE SEQUENCE")
}

/// ALTER SEQUENCE, and the options of an identity column.
pub(super) async fn alter(
    mut sequence: SequenceDescriptor,
    options: &[SequenceOption],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    // A new owner leaves the count alone: others may go on counting.
    if options.iter().any(|option| !matches!(option, SequenceOption::OwnedBy(_))) {
        change::lock_sequence(cx, &sequence).await?;
        // The sequence continues from its current value, with the new options.
        let view = cx.node.db.view(cx.node.db.snapshot_ts());
        let now = cx.node.sequences.state(&view, &sequence).await?;
        let state = cx.node.next_oid().await?;
        sequence.position = Some(SequencePosition { state, last: now.last, called: now.called });
    }
    apply(&mut sequence, options, Purpose::Change, cx).await?;
    change::replace(cx, Descriptor::Sequence(sequence)).await
}

/// `OWNED BY table.column`.
fn owner_column(
    name: &ObjectName,
    sequence: &SequenceDescriptor,
    cx: &ExecContext<'_>,
) -> Result<(Oid, i16)> {
    let mut all = parts(name)?;
    if all.len() < 2 {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "invalid OWNED BY option")
            .with_hint("Specify OWNED BY table.column or OWNED BY NONE."));
    }
    let column = all.pop().unwrap_or_default();
    let mut table = name.clone();
    table.0.pop();
    let table = names::table(&table, cx)?;
    let rejected = |message| Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    if table.owner != sequence.owner {
        return rejected("sequence must have same owner as table it is linked to");
    }
    if table.schema != sequence.schema {
        return rejected(OTHER_SCHEMA);
    }
    let column = table.column_named(&column).ok_or_else(|| {
        SqlError::new(
            SqlState::UNDEFINED_COLUMN,
            format!("column \"{column}\" of relation \"{}\" does not exist", table.name),
        )
    })?;
    Ok((table.oid, column.number))
}

/// `SEQUENCE NAME [schema.]name`.
fn name_in_schema(name: &ObjectName, sequence: &SequenceDescriptor, cx: &ExecContext<'_>) -> Result<String> {
    let mut all = parts(name)?;
    if let [.., schema, _] = &all[..]
        && !(sequence.temporary && schema == "pg_temp")
        && names::schema_named(schema, cx)? != sequence.schema
    {
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, OTHER_SCHEMA));
    }
    Ok(all.pop().unwrap_or_default())
}

/// An ascending sequence with the defaults of its type.
pub(super) fn of_type(ty: Oid) -> SequenceDescriptor {
    SequenceDescriptor {
        ty,
        start: 1,
        increment: 1,
        min: 1,
        max: type_bounds(ty).1,
        cache: 1,
        ..Default::default()
    }
}

/// Applies options in PostgreSQL's order: type, increment, bounds, start, restart; checks them against
/// each other.
pub(super) async fn apply(
    sequence: &mut SequenceDescriptor,
    options: &[SequenceOption],
    purpose: Purpose,
    cx: &ExecContext<'_>,
) -> Result<()> {
    let mut given = Given::default();
    for option in options {
        match option {
            SequenceOption::As(ty) => given.ty = Some(resolve_type(cx, ty)?.oid),
            SequenceOption::IncrementBy(value) => sequence.increment = *value,
            SequenceOption::MinValue(value) => given.min = Some(*value),
            SequenceOption::MaxValue(value) => given.max = Some(*value),
            SequenceOption::StartWith(value) => given.start = Some(*value),
            SequenceOption::Restart(value) => given.restart = Some(*value),
            SequenceOption::Cache(value) => sequence.cache = *value,
            SequenceOption::Cycle(cycle) => sequence.cycle = *cycle,
            SequenceOption::OwnedBy(owner) => {
                sequence.owned_by = owner.as_ref().map(|o| owner_column(o, sequence, cx)).transpose()?;
            }
            SequenceOption::Name(name) => sequence.name = name_in_schema(name, sequence, cx)?,
            SequenceOption::Logged(logged) => sequence.unlogged = !logged && !sequence.temporary,
        }
    }
    if sequence.increment == 0 {
        return Err(invalid("INCREMENT must not be zero".into()));
    }
    bounds(sequence, &given, purpose)?;
    start(sequence, &given, purpose)?;
    if sequence.cache <= 0 {
        return Err(invalid(format!("CACHE ({}) must be greater than zero", sequence.cache)));
    }
    Ok(())
}

fn start(sequence: &mut SequenceDescriptor, given: &Given, purpose: Purpose) -> Result<()> {
    match given.start {
        Some(start) => sequence.start = start,
        None if purpose == Purpose::New => {
            sequence.start = if sequence.increment > 0 { sequence.min } else { sequence.max };
        }
        None => {}
    }
    check_inside(sequence, sequence.start, "START")?;
    if let (Some(restart), Some(position)) = (given.restart, &mut sequence.position) {
        position.last = restart.unwrap_or(sequence.start);
        position.called = false;
    }
    match sequence.position {
        Some(position) => check_inside(sequence, position.last, "RESTART"),
        None => Ok(()),
    }
}

fn check_inside(sequence: &SequenceDescriptor, value: i64, word: &str) -> Result<()> {
    let (min, max) = (sequence.min, sequence.max);
    if value < min {
        return Err(invalid(format!("{word} value ({value}) cannot be less than MINVALUE ({min})")));
    }
    if value > max {
        return Err(invalid(format!("{word} value ({value}) cannot be greater than MAXVALUE ({max})")));
    }
    Ok(())
}

/// The options of a column's definition, which the sqlparser crate reads.
pub(super) fn of_column(options: &[SequenceOptions]) -> Result<Vec<SequenceOption>> {
    let option = |option: &SequenceOptions| {
        Ok(match option {
            SequenceOptions::IncrementBy(value, _) => SequenceOption::IncrementBy(integer(value)?),
            SequenceOptions::MinValue(value) => {
                SequenceOption::MinValue(value.as_ref().map(integer).transpose()?)
            }
            SequenceOptions::MaxValue(value) => {
                SequenceOption::MaxValue(value.as_ref().map(integer).transpose()?)
            }
            SequenceOptions::StartWith(value, _) => SequenceOption::StartWith(integer(value)?),
            SequenceOptions::Cache(value) => SequenceOption::Cache(integer(value)?),
            // The sqlparser crate says whether NO precedes the word.
            SequenceOptions::Cycle(no) => SequenceOption::Cycle(!*no),
            SequenceOptions::DataType(_) | SequenceOptions::OwnedBy(_) => {
                return Err(SqlError::internal("an option that `syntax::identity` does not read"));
            }
        })
    };
    options.iter().map(option).collect()
}

/// A signed integer literal.
fn integer(expr: &Expr) -> Result<i64> {
    let parse = |text: String| {
        text.parse().map_err(|_| {
            SqlError::new(
                SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                format!("value \"{text}\" is out of range for type bigint"),
            )
        })
    };
    match expr {
        Expr::Value(value) => match &value.value {
            Value::Number(text, _) => parse(text.clone()),
            _ => Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"{expr}\""))),
        },
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => parse(format!("-{expr}")),
        Expr::UnaryOp { op: UnaryOperator::Plus, expr } => integer(expr),
        _ => Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error at or near \"{expr}\""))),
    }
}
