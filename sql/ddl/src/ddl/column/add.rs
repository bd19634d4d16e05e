//! ADD COLUMN. Existing rows show the default's current value, stored once beside the column, as long as it is the same for
//! every row; else every row is rewritten.

use super::definition::{Definition, handed_down, push, settle_generated};
use super::neutral_text;
use crate::ddl::binding::{bind_default, check_constants};
use crate::ddl::names::fold;
use crate::ddl::partition_tree::{self, rejected, unfit};
use crate::ddl::table::set_layout;
use crate::ddl::{change, composite, constraint, inherit, rewrite, row_value};
use sql_catalog::catalog::{Column, Descriptor, SequenceDescriptor, TableDescriptor};
use sql_catalog::ir::Rewrite;
use sql_plan::expr::{EvalContext, compile};
use sql_plan::plan::{self, ColumnSource, PlanContext};
use sql_plan::table::contains_nulls;
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ColumnDef;

pub(in crate::ddl) async fn add(
    cx: &mut ExecContext<'_>,
    table: TableDescriptor,
    if_not_exists: bool,
    column: &ColumnDef,
    only: bool,
) -> Result<()> {
    if table.partition.is_some() {
        return Err(unfit("cannot add column to a partition"));
    }
    let name = fold(&column.name);
    if table.column_named(&name).is_some() {
        let message = format!("column \"{name}\" of relation \"{}\" already exists", table.name);
        if if_not_exists {
            cx.notice(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("{message}, skipping")));
            return Ok(());
        }
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    let (oid, at) = (table.oid, table.columns.len());
    let mut definition = Definition::of(table);
    definition.add_column(column, cx).await?;
    super::not_null::declare(cx, &mut definition)?;
    let Definition { mut table, constraints, sequences, .. } = definition;
    settle_generated(&mut table, at, cx)?;
    match partition_tree::has_children(cx, oid) {
        true if only => return Err(rejected("column must be added to child tables too")),
        true if table.columns[at].identity.is_some() && !super::identity::reaches_partitions(cx, &table) => {
            return Err(rejected("cannot recursively add identity column to table that has child tables"));
        }
        _ => {}
    }
    let handed = handed_down(cx, &table, &table.columns[at])?;
    fill(cx, table, sequences).await?;
    hand_down(cx, oid, &handed).await?;
    constraint::add_all(cx, oid, &constraints).await
}

/// Gives the tables below one its new column, unless they have one of that name.
async fn hand_down(cx: &mut ExecContext<'_>, parent: Oid, column: &Column) -> Result<()> {
    let mut open: Vec<Oid> = partition_tree::children(cx, parent).into_iter().rev().collect();
    while let Some(child) = open.pop() {
        let mut table = partition_tree::take(cx, child).await?;
        if let Some(own) = table.column_named(&column.name) {
            inherit::require_same_type(cx, &table, own, column.ty)?;
            let message =
                format!("merging definition of column \"{}\" for child \"{}\"", own.name, table.name);
            cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
            // The column is inherited from now on: a transaction that waited to change it must notice.
            change::replace(cx, Descriptor::Table(table)).await?;
            if column.not_null && cx.info.behavior().has_not_null_constraints {
                super::not_null::inherit(cx, child, &column.name).await?;
            }
            continue;
        }
        let own_row = sql_types::oid::derived::row_type(child);
        composite::reject_column(cx.txn.catalog().snapshot(), &column.name, column.ty, own_row)?;
        push(&mut table, column.clone())?;
        fill(cx, table, vec![]).await?;
        open.extend(partition_tree::children(cx, child).into_iter().rev());
    }
    Ok(())
}

/// Writes a table whose last column is new, and gives its rows their values in it.
async fn fill(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    sequences: Vec<SequenceDescriptor>,
) -> Result<()> {
    let (oid, at) = (table.oid, table.columns.len() - 1);
    let old = rewrite::codec(cx, oid)?;
    let added = table.columns[at].clone();
    if let Some(default) = added.default.as_ref().filter(|_| sequences.is_empty()) {
        check_constants(cx, default, None)?;
    }
    if added.is_computed_on_read {
        set_layout(&mut table);
        change::replace(cx, Descriptor::Table(table.clone())).await?;
        return if added.not_null { rewrite::reject_nulls(cx, &table, at).await } else { Ok(()) };
    }
    let is_empty = rewrite::is_empty(cx, &old).await?;
    let missing = match is_empty {
        true => Missing::Same(None),
        false => missing(cx, &added, !sequences.is_empty() || added.identity.is_some())?,
    };
    if added.default.is_some() || !matches!(missing, Missing::Same(None)) {
        composite::reject_rewrite(cx.txn.catalog().snapshot(), &table)?;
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
        let of_domain = || plans.catalog.domain(added.ty.oid)?.default.as_ref();
        let value =
            match (plan::source_of_column(&plans, oid, at)?, added.default.as_ref().or_else(of_domain)) {
                (ColumnSource::Steps(_), Some(text)) => row_value::stored(cx, text, &table, added.ty),
                (source, _) => source.into(),
            };
        rewrite::rewrite_rows(cx, &old, table, &[(at, value)]).await?;
    }
    Ok(())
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
        // A domain has a default and constraints of its own.
        None if is_domain => return Ok(Missing::Own),
        None => return Ok(Missing::Same(None)),
    };
    let expr = bind_default(cx, text, column.ty)?;
    if !expr.properties(None).allows(Rewrite::Move) {
        return Ok(Missing::Own);
    }
    let value = compile(&expr, &|_| None)?.eval(&EvalContext { call: cx.call(), params: &[] }, &[])?;
    neutral_text(cx, column.ty, &value).map(Missing::Same)
}
