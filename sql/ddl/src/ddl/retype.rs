//! ALTER COLUMN TYPE. A large table, or one with active writers, gets a shadow table, which a job fills beside its readers and
//! writers (`table::shadow_table`, `jobs`). Otherwise, and in a partition tree, the rows are rewritten at once.

use super::binding::{self, bind_default, bind_text, usable_type};
use super::column::{position, reject_system, sequence_of};
use super::dependency;
use super::names::fold;
use super::partition_tree::{self, Inheritable, rejected};
use super::row_value::{self, RowValue};
use super::table::set_layout;
use super::volatility::stored_may_change;
use super::{
    change, check, composite, exclusion, foreign_key, index, online, partition, rewrite, sequence, stored,
    unique_key,
};
use sql_bind::bind::{Names, TextKind, bind_stored_expr, same_expr, stored_mentions};
use sql_catalog::catalog::{Bindings, CheckConstraint, Descriptor, ShadowTableDescriptor, TableDescriptor};
use sql_catalog::ir::Expr;
use sql_plan::expr::compile;
use sql_plan::plan::ColumnSource;
use sql_plan::table::{ShadowTable, TableCodec};
use sql_runtime::access::{ExecContext, Steps};
use sql_syntax::ddl::{AlterAction, SequenceOption};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{DataType, ObjectName};

/// Another type for one column: by the assignment cast, or by USING.
struct ColumnChange<'a> {
    name: String,
    ty: &'a DataType,
    collation: Option<&'a ObjectName>,
    using: Option<String>,
}

/// The changes of types among the actions of one statement, in a table and all below it. They happen together: each USING
/// sees the row as it was, and the rows are written once.
pub(super) async fn alter(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    actions: &[&AlterAction],
    only: bool,
) -> Result<()> {
    let relations = partition_tree::relations(cx, table.oid, false);
    let mut changes: Vec<ColumnChange<'_>> = vec![];
    for action in actions {
        let AlterAction::SetType { column, ty, collation, using } = action else { continue };
        let (name, mut using) = (fold(column), using.as_ref().map(ToString::to_string));
        reject_system(table, &name, "alter")?;
        if table.columns[position(table, &name)?].generated.is_some() && using.is_some() {
            let message = "cannot specify USING when altering type of generated column";
            return Err(SqlError::new(SqlState::INVALID_COLUMN_DEFINITION, message)
                .with_detail(format!("Column \"{name}\" is a generated column.")));
        }
        reject_column(cx, table, &name, &relations, only)?;
        if changes.iter().any(|known| known.name == name) {
            let message = format!("cannot alter type of column \"{name}\" twice");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if relations.len() > 1 {
            using = using.map(|text| stored::for_children(cx, table, &text)).transpose()?;
        }
        changes.push(ColumnChange { name, ty, collation: collation.as_ref(), using });
    }
    if relations.len() > 1 {
        // No snapshot may see two types in one partition tree.
        cx.txn.steps = Steps::One;
        for relation in &relations {
            partition_tree::take(cx, *relation).await?;
        }
    }
    let mut rewritten = vec![];
    for relation in relations {
        rewritten.push((relation, alter_one(cx, relation, &changes).await?));
    }
    for (relation, columns) in rewritten.into_iter().filter(|(_, columns)| !columns.is_empty()) {
        recheck_rows(cx, relation, &columns).await?;
    }
    Ok(())
}

/// Whether an action drops a column that the USING of another one reads.
pub(super) fn needs_dropped(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    all: &[AlterAction],
    action: &AlterAction,
) -> bool {
    let AlterAction::DropColumn { name, .. } = action else { return false };
    let Some(column) = table.column_named(&fold(name)) else { return false };
    all.iter().any(|other| {
        let AlterAction::SetType { using: Some(using), .. } = other else { return false };
        // The action itself reports the error.
        let Ok(text) = stored::stored_text(cx, using.to_string(), Some(table)) else { return false };
        stored::StoredText::new(&text).reads(cx.txn.catalog().snapshot(), table, column.number)
    })
}

/// Reports 42P16 for a column that has to keep its type for the sake of its partition tree.
fn reject_column(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    relations: &[Oid],
    only: bool,
) -> Result<()> {
    let inheritable = Inheritable::Column(name);
    if !inheritable.providing_parents(cx, table).is_empty() {
        return Err(rejected(format!("cannot alter inherited column \"{name}\"")));
    }
    partition::reject_key_column(cx, table.oid, name, "alter")?;
    if only && relations.len() > 1 {
        return Err(rejected(format!(
            "type of inherited column \"{name}\" must be changed in child tables too"
        )));
    }
    if let Some(relation) = inheritable.first_from_outside(cx, relations) {
        let relation = index::current(cx, relation)?.name;
        return Err(rejected(format!("cannot alter inherited column \"{name}\" of relation \"{relation}\"")));
    }
    relations.iter().try_for_each(|relation| partition::reject_key_column(cx, *relation, name, "alter"))
}

/// The new values of a column.
struct Conversion {
    at: usize,
    /// Their expression as it can be stored.
    text: String,
    /// `Err`: a statement computes them.
    value: std::result::Result<Expr, RowValue>,
    /// Whether each stays the same number.
    is_wider: bool,
}

/// In one table; the positions of the columns whose values have been rewritten.
async fn alter_one(cx: &mut ExecContext<'_>, oid: Oid, changes: &[ColumnChange<'_>]) -> Result<Vec<usize>> {
    let old = rewrite::codec(cx, oid)?;
    let mut table = index::current(cx, oid)?;
    let mut conversions = vec![];
    for change in changes {
        conversions.extend(convert(cx, &old.table, &mut table, change)?);
    }
    for text in table.statistics.iter().flat_map(|statistics| &statistics.expressions) {
        bind_stored_expr(cx.txn.catalog().snapshot(), text, Some(&table), None)?;
    }
    exclusion::follow_types(cx, &old.table, &table).await?;
    if conversions.is_empty() {
        change::exclude_users(cx, &old.table).await?;
        return change::replace(cx, Descriptor::Table(table)).await.map(|()| vec![]);
    }
    let leaves_key = unique_key::detach_inexact_key(cx, &mut table).await?;
    table.layouts.clear();
    set_layout(&mut table);
    keep_implicit_casts(cx, &old.table, &mut table).await?;
    index::add_collation_keys(cx, &old.table, &table).await?;
    if let [Conversion { at, text, value: Ok(expr), is_wider }] = &conversions[..]
        && !leaves_key
        && may_succeed(cx, &old.table, *at, expr, *is_wider)
        && is_same_for_all(cx, &old.table, text, expr, table.columns[*at].ty)
        && has_immutable_checks(cx, &table, *at)
        && (*is_wider || !is_checked_by_vector_index(&old, *at))
        && online::is_busy(cx, &old.table).await?
    {
        let (column, value, merges) = (Some(*at as i16 + 1), text.clone(), !is_wider);
        let shadow_table = ShadowTableDescriptor { oid: Oid::NONE, table, column, value, merges };
        // A check that needs the session's search path means nothing to the writers of others: the change is done at once.
        if ShadowTable::new(&shadow_table, &old.table, cx.txn.catalog().snapshot()).is_ok() {
            return online::succeed(cx, shadow_table).await.map(|()| vec![]);
        }
        table = shadow_table.table;
    }
    change::exclude_users(cx, &old.table).await?;
    let mut values = vec![];
    for Conversion { at, value, .. } in conversions {
        let value = match value {
            Ok(mut expr) => {
                sql_bind::bind::virtuals::expand_row(&mut expr, &old.table, cx.txn.catalog().snapshot())?;
                let slot =
                    |number: i16| usize::try_from(number - 1).ok().filter(|slot| *slot < table.columns.len());
                RowValue::from(ColumnSource::Expr(compile(&expr, &|c| slot(c.column))?))
            }
            Err(statement) => statement,
        };
        values.push((at, value));
    }
    rewrite::rewrite_rows(cx, &old, table, &values).await?;
    Ok(values.into_iter().map(|(at, _)| at).collect())
}

/// Spells out the casts in the checks and indexes that read a retyped column, as PostgreSQL does: `price / 2` remains a division
/// of `numeric` when `price` becomes an integer. For the rows of `old` they mean the same, so their writers may go on.
async fn keep_implicit_casts(
    cx: &mut ExecContext<'_>,
    old: &TableDescriptor,
    new: &mut TableDescriptor,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let retyped = old.columns.iter().zip(&new.columns).filter(|(old, new)| old.ty.oid != new.ty.oid);
    let retyped: Vec<i16> = retyped.map(|(column, _)| column.number).collect();
    let after = new.clone();
    let bind = |text: &str, table: &TableDescriptor| bind_stored_expr(&catalog, text, Some(table), None);
    let respell = |cx: &ExecContext<'_>, text: &mut String| -> Result<bool> {
        if !retyped.iter().any(|column| stored::StoredText::new(text).reads(&catalog, old, *column)) {
            return Ok(false);
        }
        let spelled = stored::stored_text(cx, stored::spelling(cx, old, text), Some(old))?;
        match bind(&spelled, &after) {
            // A check whose functions run statements does not bind this way under either type.
            Err(error) if bind(text, old).is_ok() => return Err(error.unplaced()),
            _ => *text = spelled,
        }
        Ok(true)
    };
    for check in &mut new.checks {
        respell(cx, &mut check.expr)?;
    }
    for mut index in catalog.indexes_of(old.oid).cloned() {
        let mut is_changed = false;
        for text in index.columns.iter_mut().filter_map(|c| c.expr.as_mut()).chain(&mut index.predicate) {
            is_changed |= respell(cx, text)?;
        }
        if is_changed {
            change::replace(cx, Descriptor::Index(index)).await?;
        }
    }
    Ok(())
}

/// Gives a column of `new` its type; `None`: the values that it has in `table` are good as they are.
fn convert(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    new: &mut TableDescriptor,
    change: &ColumnChange<'_>,
) -> Result<Option<Conversion>> {
    let (catalog, name, using) = (cx.txn.catalog().snapshot(), &change.name, change.using.as_deref());
    let at = position(table, name)?;
    let (from, to) =
        (table.columns[at].ty, binding::collated(cx, usable_type(cx, change.ty)?, change.collation)?);
    composite::reject_column(catalog, name, to, sql_types::oid::derived::row_type(table.oid))?;
    composite::reject_rewrite(catalog, table)?;
    reject_users(cx, table, at)?;
    let text = match using {
        Some(using) => stored::stored_text(cx, using.to_owned(), Some(table))?,
        None => format!("\"{}\"", name.replace('"', "\"\"")),
    };
    let value = match bind_text(cx, &text, Some(table), to) {
        Ok(expr) => Ok(expr),
        Err(error) => match row_value::statement(cx, using.unwrap_or(&text), table, to, &error) {
            Some(statement) if using.is_some() => Err(statement),
            _ => return Err(cannot_cast(cx, error, name, to, change.ty, using.is_some())),
        },
    };
    if value.is_ok() {
        super::binding::check_constants(cx, &text, Some(table))?;
    }
    check_default(cx, table, at, to)?;
    let column = &mut new.columns[at];
    (column.ty, column.hints.storage) = (to, None);
    index::reject_type(cx, table, column)?;
    if using.is_none() && holds_all(from, to) {
        return Ok(None);
    }
    column.missing = None;
    Ok(Some(Conversion { at, text, value, is_wider: using.is_none() && widens(from, to) }))
}

/// The valid checks that read one of some columns, or the whole row.
fn checks_over<'t>(
    cx: &ExecContext<'_>,
    table: &'t TableDescriptor,
    columns: &[usize],
) -> Vec<&'t CheckConstraint> {
    let reads = |check: &CheckConstraint| {
        let found =
            stored_mentions(cx.txn.catalog().snapshot(), &check.expr, TextKind::Value(Some(table), None));
        let is_changed =
            |number: i16| number == 0 || columns.iter().any(|at| table.columns[*at].number == number);
        // A check that no longer binds reports that when it is run.
        !found.is_whole || found.columns.iter().any(|used| is_changed(used.column))
    };
    table.checks.iter().filter(|check| !check.not_valid && reads(check)).collect()
}

/// Whether the checks of a column give the same answer to the job and to every writer.
fn has_immutable_checks(cx: &ExecContext<'_>, table: &TableDescriptor, at: usize) -> bool {
    checks_over(cx, table, &[at]).into_iter().all(|check| {
        let bound = bind_stored_expr(cx.txn.catalog().snapshot(), &check.expr, Some(table), None);
        matches!(bound.and_then(|bound| stored_may_change(cx, table, &check.expr, &bound)), Ok(false))
    })
}

/// Whether a partial or expression vector index reads a column. A shadow table would not evaluate it on the new values.
fn is_checked_by_vector_index(codec: &TableCodec, at: usize) -> bool {
    codec.vector_indexes.iter().any(|index| index.columns.contains(&at) && index.write_check().is_some())
}

/// Checks the table's constraints on rows that have new values in some columns.
pub(super) async fn recheck_rows(cx: &mut ExecContext<'_>, oid: Oid, columns: &[usize]) -> Result<()> {
    let table = index::current(cx, oid)?;
    for check in checks_over(cx, &table, columns) {
        check::check_rows(cx, &table, check).await?;
    }
    exclusion::recheck_rows(cx, &table).await?;
    for at in columns {
        let column = &table.columns[*at];
        foreign_key::revalidate_column(cx, oid, column.number).await?;
        widen_sequence(cx, oid, column.number, column.ty.oid).await?;
    }
    Ok(())
}

/// Whether the table's writers can maintain its shadow table: a row's next version depends on that row alone, whoever writes
/// it, and nothing but the row's own keys has to be looked at again.
fn may_succeed(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    at: usize,
    expr: &Expr,
    is_wider: bool,
) -> bool {
    let catalog = cx.txn.catalog().snapshot();
    let is_bound = table.columns[at].identity.is_some()
        || !foreign_key::over(catalog, table.oid, at as i16 + 1).is_empty();
    online::may_succeed(cx, table) && (is_wider || !is_bound) && !sql_bind::bind::may_change(expr)
}

/// Whether the job and every writer compute from `text` what this session computes from `expr`. They inline its functions
/// without this session's search path.
fn is_same_for_all(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    text: &str,
    expr: &Expr,
    to: TypeRef,
) -> bool {
    let neutral = bind_stored_expr(cx.txn.catalog().snapshot(), text, Some(table), Some(to));
    neutral.is_ok_and(|neutral| same_expr(&neutral, expr))
}

/// Whether each value stays the same number.
fn widens(from: TypeRef, to: TypeRef) -> bool {
    const WIDER: [Oid; 3] = [Oid::INT2, Oid::INT4, Oid::INT8];
    let place = |ty: TypeRef| WIDER.iter().position(|oid| *oid == ty.oid);
    place(from).zip(place(to)).is_some_and(|(from, to)| from <= to)
}

/// Reports 42804 for a default that is no value of the new type, which it becomes as an assignment makes it.
fn check_default(cx: &ExecContext<'_>, table: &TableDescriptor, at: usize, to: TypeRef) -> Result<()> {
    const OLD_TYPE: &str = "type of the column";
    let column = &table.columns[at];
    let Some(default) = &column.default else { return Ok(()) };
    let (default, mut bindings) = Bindings::split(default);
    let mut as_before = format!("({default})::\"{OLD_TYPE}\"");
    bindings.objects.push((OLD_TYPE.to_owned(), column.ty.oid));
    bindings.attach_to(&mut as_before);
    bind_default(cx, &as_before, to).map(drop).map_err(|_| {
        let (name, ty) = (&column.name, type_name(cx, to));
        let message = format!("default for column \"{name}\" cannot be cast automatically to type {ty}");
        SqlError::new(SqlState::DATATYPE_MISMATCH, message)
    })
}

/// Whether every value of the one type is, as it is stored, a value of the other. Under another collation the values of
/// expressions may differ: those of indexes and checks.
fn holds_all(from: TypeRef, to: TypeRef) -> bool {
    let text = |ty: TypeRef| matches!(ty.oid, Oid::TEXT | Oid::VARCHAR) && ty.collation == to.collation;
    text(from) && text(to) && (to.typmod < 0 || (from.typmod >= 0 && from.typmod <= to.typmod))
}

fn type_name(cx: &ExecContext<'_>, ty: TypeRef) -> String {
    Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.format_type(ty.oid, -1)
}

fn cannot_cast(
    cx: &ExecContext<'_>,
    error: SqlError,
    column: &str,
    to: TypeRef,
    written: &DataType,
    using: bool,
) -> SqlError {
    if error.code() != SqlState::DATATYPE_MISMATCH {
        return error;
    }
    let ty = type_name(cx, to);
    if using {
        let message = format!(
            "result of USING clause for column \"{column}\" cannot be cast automatically to type {ty}"
        );
        return SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            .with_hint("You might need to add an explicit cast.");
    }
    let message = format!("column \"{column}\" cannot be cast automatically to type {ty}");
    let quoted = sql_types::quote::quote_identifier(column);
    let written = if to.typmod < 0 { ty } else { written.to_string().to_lowercase() };
    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
        .with_hint(format!("You might need to specify \"USING {quoted}::{written}\"."))
}

/// Views, policies, triggers and generated columns are bound to the type that a column has.
fn reject_users(cx: &ExecContext<'_>, table: &TableDescriptor, at: usize) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let (number, name) = (at as i16 + 1, &table.columns[at].name);
    for column in table.live_columns() {
        let Some(text) = &column.generated else { continue };
        if column.number != number && stored::StoredText::new(text).reads(catalog, table, number) {
            let message = "cannot alter type of a column used by a generated column";
            let detail = format!("Column \"{name}\" is used by generated column \"{}\".", column.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
    }
    reject_readers(cx, table.oid, number, name)?;
    reject_triggers(cx, table, number, name)
}

/// Reports 0A000 for a column that a trigger has in its WHEN or its UPDATE OF.
fn reject_triggers(cx: &ExecContext<'_>, table: &TableDescriptor, number: i16, name: &str) -> Result<()> {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let reads = |when: &String| stored::StoredText::of_trigger(when).reads(names.catalog, table, number);
    let mut triggers = table.triggers.iter();
    let Some(trigger) =
        triggers.find(|it| it.columns.contains(&number) || it.condition.as_ref().is_some_and(reads))
    else {
        return Ok(());
    };
    let trigger = dependency::describe(&names, dependency::Object::Trigger(table.oid, trigger.oid));
    let message = "cannot alter type of a column used in a trigger definition";
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_detail(format!("{trigger} depends on column \"{name}\"")))
}

/// Reports 0A000 for a new type of a column or an attribute that a view or a policy reads.
pub(super) fn reject_readers(cx: &ExecContext<'_>, relation: Oid, number: i16, name: &str) -> Result<()> {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    for reader in dependency::readers_of_column(names.catalog, relation, number) {
        let (user, rule) = match reader {
            dependency::Object::Published(..) => ("by a publication WHERE clause", ""),
            dependency::Object::Policy(..) => ("in a policy definition", ""),
            dependency::Object::Whole(oid) if names.catalog.function(oid).is_some() => {
                ("by a function or procedure", "")
            }
            dependency::Object::Whole(oid) if names.catalog.rule(oid).is_some() => ("by a view or rule", ""),
            dependency::Object::Whole(oid)
                if names.catalog.get(oid).is_some_and(|it| !it.stored_queries().is_empty()) =>
            {
                ("by a view or rule", "rule _RETURN on ")
            }
            _ => continue,
        };
        let message = format!("cannot alter type of a column used {user}");
        let detail = format!("{rule}{} depends on column \"{name}\"", dependency::describe(&names, reader));
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
    }
    Ok(())
}

/// The sequence of an identity column has the column's type.
async fn widen_sequence(cx: &mut ExecContext<'_>, table: Oid, column: i16, ty: Oid) -> Result<()> {
    let identity = cx.txn.catalog().snapshot().table(table).and_then(|t| t.column(column)?.identity);
    match identity.and_then(|_| sequence_of(cx, table, column)) {
        Some(sequence) if sequence.ty != ty => {
            let name = match ty {
                Oid::INT2 => DataType::SmallInt(None),
                Oid::INT4 => DataType::Integer(None),
                Oid::INT8 => DataType::BigInt(None),
                _ => {
                    let message = "identity column type must be smallint, integer, or bigint";
                    return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
                }
            };
            sequence::alter(sequence, &[SequenceOption::As(name)], cx).await
        }
        _ => Ok(()),
    }
}
