//! Columns of a table that may hold rows: adding and dropping them, another type, default, identity.

use super::binding::bind_default;
use super::dependency::Object;
use super::names::{self, fold};
use super::table::{Definition, add_column, owned_sequence, set_layout, settle_generated};
use super::{change, composite, constraint, drop as dropping, retype, rewrite, sequence, stored};
use crate::catalog::{Column, Descriptor, Identity, SequenceDescriptor, TableDescriptor};
use crate::exec::access::ExecContext;
use crate::expr::{EvalContext, compile};
use crate::ir::{Expr, ExprKind};
use crate::parse::definition::{AlterAction, SequenceOption};
use crate::plan::{self, PlanContext};
use crate::registry::{Registry, Volatility};
use crate::table::contains_nulls;
use crate::types::{self, Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ColumnDef;

pub(super) fn no_column(table: &TableDescriptor, name: &str) -> SqlError {
    let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
}

/// ADD COLUMN. Existing rows show the default's value of now, stored once beside the column, as long
/// as it is the same for every row; else every row is written again.
pub(super) async fn add(
    cx: &mut ExecContext<'_>,
    table: TableDescriptor,
    if_not_exists: bool,
    column: &ColumnDef,
) -> Result<()> {
    let name = fold(&column.name);
    if table.column_named(&name).is_some() {
        let message = format!("column \"{name}\" of relation \"{}\" already exists", table.name);
        if if_not_exists {
            cx.notice(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("{message}, skipping")));
            return Ok(());
        }
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    let old = rewrite::codec(cx, table.oid)?;
    let oid = table.oid;
    let mut definition = Definition { table, constraints: vec![], sequences: vec![] };
    add_column(&mut definition, column, cx).await?;
    let Definition { mut table, constraints, sequences } = definition;
    let at = table.columns.len() - 1;
    settle_generated(&mut table, at, cx)?;
    let added = table.columns[at].clone();
    let is_empty = rewrite::is_empty(cx, &old).await?;
    let missing = match is_empty {
        true => Missing::Same(None),
        false => missing(cx, &added, !sequences.is_empty())?,
    };
    if !matches!(missing, Missing::Same(None)) {
        composite::refuse_rewrite(cx.txn.catalog().snapshot(), &table)?;
    }
    set_layout(&mut table);
    match &missing {
        Missing::Same(None) if !is_empty && added.not_null => {
            return Err(contains_nulls(&table, at));
        }
        Missing::Same(value) => table.columns[at].missing.clone_from(value),
        Missing::Own => {}
    }
    change::replace(cx, Descriptor::Table(table.clone())).await?;
    for new in sequences {
        change::create(cx, Descriptor::Sequence(new)).await?;
    }
    if let Missing::Own = missing {
        let plans = PlanContext { catalog: cx.txn.catalog().shared().clone(), info: cx.info.clone() };
        let source = plan::source_of_column(&plans, oid, at)?;
        rewrite::rewrite_rows(cx, &old, table, &[(at, source.into())]).await?;
    }
    constraint::add_all(cx, oid, &constraints).await
}

/// What rows that are older than a column show in it.
enum Missing {
    /// The same in every row; `None`: null.
    Same(Option<String>),
    /// A value of its own in each.
    Own,
}

fn missing(cx: &ExecContext<'_>, column: &Column, has_sequence: bool) -> Result<Missing> {
    if has_sequence || column.generated.is_some() {
        return Ok(Missing::Own);
    }
    let is_domain = cx.txn.catalog().snapshot().domain(column.ty.oid).is_some();
    let text = match &column.default {
        Some(text) => text.as_str(),
        // A domain has a default and conditions of its own.
        None if is_domain => return Ok(Missing::Own),
        None => return Ok(Missing::Same(None)),
    };
    let expr = bind_default(cx, text, column.ty)?;
    if is_volatile(&expr) {
        return Ok(Missing::Own);
    }
    let value = compile(&expr, &|_| None)?.eval(&EvalContext { call: cx.call(), params: &[] }, &[])?;
    neutral_text(cx, column.ty, &value).map(Missing::Same)
}

/// A value as descriptors keep it, in the neutral format that reading it back uses; `None`: null.
pub(super) fn neutral_text(cx: &ExecContext<'_>, ty: TypeRef, value: &Datum) -> Result<Option<String>> {
    if value.is_null() {
        return Ok(None);
    }
    let mut out = vec![];
    types::output(cx.txn.catalog().snapshot().base_type(ty).oid, value, &Default::default(), &mut out);
    String::from_utf8(out).map(Some).map_err(|_| SqlError::internal("value with invalid text"))
}

fn is_volatile(expr: &Expr) -> bool {
    let mut volatile = false;
    expr.walk(&mut |e| {
        if let ExprKind::Call { function, .. } = &e.kind {
            let row = Registry::get().proc(*function);
            volatile |= row.is_none_or(|p| p.volatility == Volatility::Volatile);
        }
    });
    volatile
}

/// DROP COLUMN, with the indexes and constraints over it.
pub(super) async fn drop(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let Some(column) = table.column_named(name) else {
        return names::missing(no_column(table, name), if_exists, cx);
    };
    dropping::with_dependents(&[Object::Column(table.oid, column.number)], cascade, cx).await
}

/// ALTER COLUMN.
pub(super) async fn alter(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    name: &str,
    action: &AlterAction,
) -> Result<()> {
    let column = table.column_named(name).ok_or_else(|| no_column(&table, name))?;
    let (at, ty) = (column.number as usize - 1, column.ty);
    match action {
        AlterAction::SetType { ty, collation, using, .. } => {
            let using = using.as_ref().map(ToString::to_string);
            return retype::alter(cx, table, at, (ty, collation.as_ref()), using).await;
        }
        AlterAction::NotNull { on: true, .. } => {
            rewrite::refuse_nulls(cx, &table, at).await?;
            table.columns[at].not_null = true;
        }
        AlterAction::NotNull { on: false, .. } => {
            allow_nulls(cx, &table, at)?;
            table.columns[at].not_null = false;
        }
        AlterAction::Default { value, .. } => {
            refuse_default(&table, at, value.is_some())?;
            table.columns[at].default =
                value.as_ref().map(|value| stored::default_text(cx, value, ty)).transpose()?.flatten();
        }
        AlterAction::AddIdentity { always, options, .. } => {
            return add_identity(cx, table, at, *always, options).await;
        }
        AlterAction::SetIdentity { always, options, .. } => {
            return set_identity(cx, table, at, *always, options).await;
        }
        AlterAction::DropIdentity { if_exists, .. } => return drop_identity(cx, table, at, *if_exists).await,
        AlterAction::DropExpression { if_exists, .. } => {
            if table.columns[at].generated.take().is_none() {
                let message = format!(
                    "column \"{name}\" of relation \"{}\" is not a stored generated column",
                    table.name
                );
                return names::missing(unfit(message), *if_exists, cx);
            }
        }
        _ => return Err(SqlError::internal("not an action on a column")),
    }
    change::replace(cx, Descriptor::Table(table)).await
}

/// 55000 for a column that is not of the kind that a statement means.
fn unfit(message: String) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

fn allow_nulls(cx: &ExecContext<'_>, table: &TableDescriptor, at: usize) -> Result<()> {
    let column = &table.columns[at];
    let mut keys = cx.txn.catalog().snapshot().indexes_of(table.oid).filter(|index| index.primary);
    if keys.any(|key| key.columns.iter().any(|c| c.column == column.number)) {
        let message = format!("column \"{}\" is in a primary key", column.name);
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    if column.identity.is_some() {
        let message =
            format!("column \"{}\" of relation \"{}\" is an identity column", column.name, table.name);
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    Ok(())
}

fn refuse_default(table: &TableDescriptor, at: usize, set: bool) -> Result<()> {
    let column = &table.columns[at];
    let (what, hint) = match (column.identity, &column.generated) {
        (Some(_), _) => ("an identity column", "Use ALTER TABLE ... ALTER COLUMN ... DROP IDENTITY instead."),
        (_, Some(_)) => {
            ("a generated column", "Use ALTER TABLE ... ALTER COLUMN ... DROP EXPRESSION instead.")
        }
        _ => return Ok(()),
    };
    let message = format!("column \"{}\" of relation \"{}\" is {what}", column.name, table.name);
    let error = SqlError::new(SqlState::SYNTAX_ERROR, message);
    Err(if set { error } else { error.with_hint(hint) })
}

/// The sequence of a column, when the column owns one.
pub(super) fn sequence_of(cx: &ExecContext<'_>, table: Oid, column: i16) -> Option<SequenceDescriptor> {
    cx.txn.catalog().snapshot().sequence_of_column(table, column).cloned()
}

async fn add_identity(
    cx: &mut ExecContext<'_>,
    table: TableDescriptor,
    at: usize,
    always: bool,
    options: &[SequenceOption],
) -> Result<()> {
    let column = &table.columns[at];
    let on = format!("column \"{}\" of relation \"{}\"", column.name, table.name);
    let refused = |message| Err(unfit(message));
    if !column.not_null {
        return refused(format!("{on} must be declared NOT NULL before identity can be added"));
    }
    if column.identity.is_some() {
        return refused(format!("{on} is already an identity column"));
    }
    if !matches!(column.ty.oid, Oid::INT2 | Oid::INT4 | Oid::INT8) {
        let message = "identity column type must be smallint, integer, or bigint";
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    if column.default.is_some() {
        return refused(format!("{on} already has a default value"));
    }
    let (number, ty) = (column.number, column.ty.oid);
    let mut definition = Definition { table, constraints: vec![], sequences: vec![] };
    definition.table.columns[at].identity = Some(identity(always));
    owned_sequence(&mut definition, number, ty, options, cx).await?;
    change::replace(cx, Descriptor::Table(definition.table)).await?;
    for sequence in definition.sequences {
        change::create(cx, Descriptor::Sequence(sequence)).await?;
    }
    Ok(())
}

fn identity(always: bool) -> Identity {
    if always { Identity::Always } else { Identity::ByDefault }
}

async fn set_identity(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    at: usize,
    always: Option<bool>,
    options: &[SequenceOption],
) -> Result<()> {
    let column = &mut table.columns[at];
    if column.identity.is_none() {
        let message =
            format!("column \"{}\" of relation \"{}\" is not an identity column", column.name, table.name);
        return Err(unfit(message));
    }
    let (oid, number) = (table.oid, column.number);
    if let Some(always) = always {
        column.identity = Some(identity(always));
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    match sequence_of(cx, oid, number) {
        Some(found) if !options.is_empty() => sequence::alter(found, options, cx).await,
        _ => Ok(()),
    }
}

async fn drop_identity(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    at: usize,
    if_exists: bool,
) -> Result<()> {
    let column = &mut table.columns[at];
    if column.identity.take().is_none() {
        let message =
            format!("column \"{}\" of relation \"{}\" is not an identity column", column.name, table.name);
        return names::missing(unfit(message), if_exists, cx);
    }
    let (oid, number) = (table.oid, column.number);
    change::replace(cx, Descriptor::Table(table)).await?;
    match sequence_of(cx, oid, number) {
        Some(sequence) => dropping::with_dependents(&[Object::Whole(sequence.oid)], true, cx).await,
        None => Ok(()),
    }
}
