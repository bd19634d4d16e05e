//! CREATE and DROP TRIGGER. `relation`: which relation takes which. `cloned`: the copies that partitions have.

pub(super) mod cloned;
mod relation;

use super::binding::with_binder;
use super::names::{self, display, fold};
use super::stored::stored_trigger_when;
use super::{builtin, change, function};
use sql_bind::bind;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor, Trigger, TriggerConstraint};
use sql_catalog::ir::{ExprKind, FromIndex};
use sql_catalog::privilege;
use sql_catalog::privilege::need::require_execute;
use sql_exec::write::builtin_trigger;
use sql_plan::plan::trigger_condition;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{CreateTrigger, RoutineName};
use sql_syntax::words::{Fires, Privileges, TriggerEvent, TriggerTiming};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident, ObjectName};
use txn::TableMode;

pub(super) async fn create(create: &CreateTrigger, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut table = relation::for_new(create, cx)?;
    let (role, catalog) = (cx.info.role, cx.txn.catalog().snapshot());
    relation::require_trigger(catalog, role, &table)?;
    relation::reject_misplaced(create, catalog, &table)?;
    change::lock_table(cx, &table, TableMode::ShareRowExclusive).await?;
    let function = function_of(&create.function, cx)?;
    let column = |name: &Ident| super::index::column_number(&table, &fold(name));
    let columns = create.columns.iter().map(column).collect::<Result<_>>()?;
    reject_tables(create)?;
    let constraint = match &create.constraint {
        Some((deferral, referenced)) => {
            let referenced = referenced.as_ref().map(|name| names::table(name, cx)).transpose()?;
            if let Some(other) = &referenced {
                let catalog = cx.txn.catalog().snapshot();
                privilege::Object::table(other).require(catalog, role, Privileges::TRIGGER, &other.name)?;
            }
            let referenced = referenced.map(|table| table.oid);
            Some(TriggerConstraint { oid: cx.node.next_oid().await?, deferral: *deferral, referenced })
        }
        None => None,
    };
    let mut trigger = Trigger {
        oid: cx.node.next_oid().await?,
        name: fold(&create.name),
        function,
        timing: create.timing,
        each_row: create.each_row,
        events: create.events.clone(),
        columns,
        condition: create
            .condition
            .as_ref()
            .map(|when| stored_trigger_when(cx, when.to_string(), &table))
            .transpose()?,
        args: create.args.clone(),
        disabled: false,
        constraint,
        old_table: create.old_table.as_ref().map(fold),
        new_table: create.new_table.as_ref().map(fold),
        fires: Fires::Origin,
        comment: None,
        parent: Oid::NONE,
    };
    if let Some((stored_text, written)) = trigger.condition.as_ref().zip(create.condition.as_ref()) {
        with_binder(cx, |bind_cx| bind::check_trigger_schemas(bind_cx, &written.to_string(), &table))?;
        let catalog = cx.txn.catalog().snapshot();
        let check = |text: &str, tree: &Expr| check_condition(&trigger, &table, (text, tree), catalog, role);
        // Only what was written has places in the statement.
        sql_syntax::expression(stored_text).and_then(|tree| check(stored_text, &tree)).map_err(|fault| {
            match check("", written) {
                Err(placed) if placed.code() == fault.code() => placed,
                _ => fault.unplaced(),
            }
        })?;
    }
    cloned::reject_new(&table, &trigger, create.or_replace)?;
    let oid = table.oid;
    match table.triggers.iter_mut().find(|known| known.name == trigger.name) {
        Some(known) if create.or_replace && known.constraint.is_some() => {
            let message =
                format!("trigger \"{}\" for relation \"{}\" is a constraint trigger", known.name, table.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        Some(known) if create.or_replace => {
            trigger.oid = known.oid;
            *known = trigger;
        }
        Some(known) => {
            let message =
                format!("trigger \"{}\" for relation \"{}\" already exists", known.name, table.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        None => table.triggers.push(trigger),
    }
    change::replace_relation(cx, table).await?;
    cloned::spread(cx, oid, &fold(&create.name), create.or_replace).await
}

fn function_of(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Oid> {
    let own = function::find(name, Some(&[]), cx)?.map(|function| (function.oid, function.returns.oid));
    let builtin = builtin::function(&RoutineName { name: name.clone(), args: Some(vec![]) }, cx)?;
    let (function, returns) = own.or(builtin.map(|row| (row.oid, row.ret))).ok_or_else(|| {
        SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function {}() does not exist", display(name)))
    })?;
    require_execute(cx.txn.catalog().snapshot(), cx.info.role, function)?;
    if returns != Oid::TRIGGER {
        let message = format!("function {} must return type trigger", display(name));
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    if function < Oid::FIRST_USER && !builtin_trigger::exists(function) {
        return Err(SqlError::not_built(format!("a trigger with the function {}", display(name))));
    }
    Ok(function)
}

/// Rejects REFERENCING where PostgreSQL does.
fn reject_tables(create: &CreateTrigger) -> Result<()> {
    let (old, new) = (create.old_table.as_ref().map(fold), create.new_table.as_ref().map(fold));
    if old.is_none() && new.is_none() {
        return Ok(());
    }
    let has = |event| create.events.contains(&event);
    let wrong = |message: &str| Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    let unbuilt = |message: &str| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    if create.timing != TriggerTiming::After {
        return wrong("transition table name can only be specified for an AFTER trigger");
    }
    if has(TriggerEvent::Truncate) {
        return unbuilt("TRUNCATE triggers with transition tables are not supported");
    }
    if create.events.len() > 1 {
        return unbuilt("transition tables cannot be specified for triggers with more than one event");
    }
    if !create.columns.is_empty() {
        return unbuilt("transition tables cannot be specified for triggers with column lists");
    }
    if new.is_some() && has(TriggerEvent::Delete) {
        return wrong("NEW TABLE can only be specified for an INSERT or UPDATE trigger");
    }
    if old.is_some() && has(TriggerEvent::Insert) {
        return wrong("OLD TABLE can only be specified for a DELETE or UPDATE trigger");
    }
    if old == new {
        return wrong("OLD TABLE name and NEW TABLE name cannot be the same");
    }
    Ok(())
}

/// The detail for a column, or the whole row, with a value that is computed only after the triggers BEFORE.
fn generated_in(table: &TableDescriptor, number: i16) -> Option<String> {
    let mut generated = table.live_columns().filter(|column| column.generated.is_some());
    match number {
        0 => generated
            .next()
            .map(|_| "A whole-row reference is used and the table contains generated columns.".to_owned()),
        _ => generated
            .find(|it| it.number == number)
            .map(|it| format!("Column \"{}\" is a generated column.", it.name)),
    }
}

/// Whether a WHEN can be evaluated for every change that the trigger runs at.
fn check_condition(
    trigger: &Trigger,
    table: &TableDescriptor,
    (text, condition): (&str, &Expr),
    catalog: &CatalogSnapshot,
    role: Oid,
) -> Result<()> {
    let query = bind::trigger_condition(catalog, table, text, condition, role)?;
    let mut fault = None;
    for target in &query.targets {
        target.expr.walk(&mut |e| {
            let ExprKind::Column(column) = &e.kind else { return };
            let event = |event| trigger.events.contains(&event);
            let mut code = SqlState::INVALID_OBJECT_DEFINITION;
            let mut detail = None;
            let message = match column.range {
                _ if !trigger.each_row => "statement trigger's WHEN condition cannot reference column values",
                FromIndex(0) if event(TriggerEvent::Insert) => {
                    "INSERT trigger's WHEN condition cannot reference OLD values"
                }
                FromIndex(1) if event(TriggerEvent::Delete) => {
                    "DELETE trigger's WHEN condition cannot reference NEW values"
                }
                FromIndex(1) if column.column < 0 && trigger.timing == TriggerTiming::Before => {
                    code = SqlState::FEATURE_NOT_SUPPORTED;
                    "BEFORE trigger's WHEN condition cannot reference NEW system columns"
                }
                FromIndex(1) if trigger.timing == TriggerTiming::Before => {
                    let Some(generated) = generated_in(table, column.column) else { return };
                    detail = Some(generated);
                    "BEFORE trigger's WHEN condition cannot reference NEW generated columns"
                }
                _ => return,
            };
            let error = SqlError::new(code, message);
            let error = detail.into_iter().fold(error, SqlError::with_detail);
            fault.get_or_insert(e.at.into_iter().fold(error, SqlError::at));
        });
    }
    match fault {
        Some(fault) => Err(fault),
        None => trigger_condition(catalog, table, query).map(|_| ()),
    }
}

pub(super) async fn drop(
    name: &Ident,
    table: &ObjectName,
    if_exists: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let name = fold(name);
    if names::unless_missing(names::relation(table, cx), if_exists, cx)?.is_none() {
        return Ok(());
    }
    let mut table = relation::named(table, cx)?;
    change::require_owner(cx, "relation", &table.name, table.owner)?;
    change::exclude_users(cx, &table).await?;
    cloned::drop_copies(cx, &table, &name).await?;
    let before = table.triggers.len();
    table.triggers.retain(|trigger| trigger.name != name);
    if table.triggers.len() == before {
        let message = format!("trigger \"{name}\" for table \"{}\" does not exist", table.name);
        if !if_exists {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        }
        let message = format!("trigger \"{name}\" for relation \"{}\" does not exist, skipping", table.name);
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
        return Ok(());
    }
    change::replace_relation(cx, table).await
}
