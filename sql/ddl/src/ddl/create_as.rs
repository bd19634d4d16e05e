//! Tables that a query fills: CREATE TABLE AS, SELECT INTO, materialized views and their REFRESH.

use super::binding::with_binder;
use super::names::{find, no_relation};
use super::table::{check_options, new_table, persistence, set_layout};
use super::tablespace::assign;
use super::{change, temporary, truncate, view};
use sql_bind::bind::{BindContext, ParamTypes, bind_stored, bind_unread, rebind_stored};
use sql_catalog::catalog::{Descriptor, MaterializedView, StoredQuery, TableDescriptor, schema_name};
use sql_catalog::ir::{
    ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, InsertSource, Modify, ModifyKind, Query,
    rewrite,
};
use sql_catalog::privilege::need;
use sql_plan::plan::{Around, CostClass, Locks, ModifyPlan, Plan, PlanContext, PlanKind, plan_modify};
use sql_runtime::access::{ExecContext, RowSink};
use sql_syntax::ddl::CreateTableAs;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use std::sync::Arc;
use txn::TableMode;

pub(super) async fn create(
    create: &CreateTableAs,
    params: ParamTypes,
    values: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<String> {
    let without_rows = if create.materialized { "CREATE MATERIALIZED VIEW" } else { "CREATE TABLE AS" };
    let (schema, name) = temporary::target(&create.name, create.temporary, cx).await?;
    if create.if_not_exists
        && let Some(existing) = cx.txn.catalog().snapshot().relation(schema, &name)
    {
        super::extension::member::reject_foreign(existing.oid(), cx)?;
        let message = format!("relation \"{name}\" already exists, skipping");
        cx.notice(SqlError::new(SqlState::DUPLICATE_TABLE, message));
        return Ok(without_rows.to_owned());
    }
    let (query, stored) = bound(create, params, values, cx)?;
    if create.materialized && view::reads_temporary(cx, &stored) {
        let message = "materialized views must not use temporary tables or views";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    check_options(&create.options)?;
    let columns = view::columns(cx, &query, &create.columns, "too many column names were specified")?;
    columns.iter().try_for_each(|column| super::binding::require_usage(cx, column.ty.oid))?;
    let is_temporary = cx.info.temporary_schema(cx.txn.catalog().snapshot()) == Some(schema);
    if !is_temporary && create.on_commit != sql_syntax::words::OnCommit::PreserveRows {
        let message = "ON COMMIT can only be used on temporary tables";
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    let persistence = persistence(is_temporary, create.unlogged);
    let populated = create.with_data;
    let mut table = TableDescriptor {
        columns,
        options: create.options.clone(),
        on_commit: create.on_commit,
        materialized: create.materialized.then_some(MaterializedView { query: stored, populated }),
        ..new_table(cx, schema, name, persistence, create.using).await?
    };
    set_layout(&mut table);
    assign::new_table(cx, &mut table, create.tablespace.as_deref()).await?;
    let oid = table.oid;
    change::create(cx, Descriptor::Table(table.clone())).await?;
    if !create.with_data {
        return Ok(without_rows.to_owned());
    }
    // A new replication slot finds the earlier writers by this lock.
    change::lock_table(cx, &table, TableMode::RowExclusive).await?;
    let rows = match create.materialized {
        true => cx.for_owner(cx.info.role, async |cx| fill(cx, oid, query).await).await?,
        false => fill(cx, oid, query).await?,
    };
    Ok(format!("SELECT {rows}"))
}

/// Binds the query, with constants in the places of its parameters or of a function's variables.
fn bound(
    create: &CreateTableAs,
    mut params: ParamTypes,
    values: &[Datum],
    cx: &ExecContext<'_>,
) -> Result<(Query, StoredQuery)> {
    let (catalog, bind) =
        (cx.txn.catalog().snapshot(), if create.with_data { bind_stored } else { bind_unread });
    let mut bind_cx =
        BindContext { catalog, search_path: &cx.info.search_path, session: cx.info, params: &mut params };
    let (mut query, stored) = bind(&mut bind_cx, &create.query)?;
    rewrite::query(&mut query, 0, &mut |expr, _| {
        let ExprKind::Param(n) = expr.kind else { return Ok(()) };
        let missing = || SqlError::new(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter ${n}"));
        expr.kind = ExprKind::Const(values.get(usize::from(n) - 1).ok_or_else(missing)?.clone());
        if create.materialized {
            let message = "materialized views may not be defined using bound parameters";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(())
    })?;
    if create.materialized {
        view::for_view(cx, (query, stored))
    } else {
        view::for_storage(cx, (query, stored))
    }
}

/// REFRESH MATERIALIZED VIEW: the rows come into fresh storage, and take the old ones' place at commit. They are what the
/// view's owner sees, whoever refreshes it.
pub(super) async fn refresh(
    name: &ObjectName,
    concurrently: bool,
    with_data: bool,
    cx: &mut ExecContext<'_>,
) -> Result<&'static str> {
    let found = find(name, cx)?.ok_or_else(|| no_relation(name, cx))?;
    let materialized = match &*found {
        Descriptor::Table(table) => table.materialized.clone().map(|m| (table.clone(), m)),
        _ => None,
    };
    let Some((mut table, mut materialized)) = materialized else {
        let message = format!("\"{}\" is not a materialized view", found.name());
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    };
    change::require_maintainer(cx, "materialized view", &table.name, &table)?;
    let (oid, owner, stored) = (table.oid, table.owner, materialized.query.clone());
    if concurrently {
        reject_concurrently(cx, &table, materialized.populated, with_data)?;
        // Readers are not blocked, so the rows are replaced as a writer would replace them.
        change::lock_table(cx, &table, TableMode::Exclusive).await?;
        cx.txn.start_fresh_statement(cx.node).await?;
        delete_all(cx, &table).await?;
        cx.txn.start_fresh_statement(cx.node).await?;
    } else {
        truncate::empty(cx, oid).await?;
        table = super::index::current(cx, oid)?;
        materialized.populated = with_data;
        table.materialized = Some(materialized);
        change::replace(cx, Descriptor::Table(table)).await?;
    }
    if with_data {
        let work = async |cx: &mut ExecContext<'_>| {
            let query = with_binder(cx, |bind_cx| rebind_stored(bind_cx, &stored))?;
            fill(cx, oid, query).await
        };
        cx.for_owner(owner, work).await?;
    }
    Ok("REFRESH MATERIALIZED VIEW")
}

fn reject_concurrently(
    cx: &ExecContext<'_>,
    table: &TableDescriptor,
    populated: bool,
    with_data: bool,
) -> Result<()> {
    if !with_data {
        let message = "REFRESH options CONCURRENTLY and WITH NO DATA cannot be used together";
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    if !populated {
        let message = "CONCURRENTLY cannot be used when the materialized view is not populated";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let catalog = cx.txn.catalog().snapshot();
    let fits = |i: &sql_catalog::catalog::IndexDescriptor| {
        i.is_valid() && i.unique && i.predicate.is_none() && i.columns.iter().all(|c| c.expr.is_none())
    };
    if !catalog.indexes_of(table.oid).any(fits) {
        let schema = schema_name(catalog, table.schema);
        let message = format!("cannot refresh materialized view \"{schema}.{}\" concurrently", table.name);
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(
            "Create a unique index with no WHERE clause on one or more columns of the materialized view.",
        ));
    }
    Ok(())
}

/// Inserts the rows of a query into a table; their number.
async fn fill(cx: &mut ExecContext<'_>, table: Oid, mut query: Query) -> Result<u64> {
    let catalog = cx.txn.catalog().shared().clone();
    let target =
        catalog.get(table).cloned().ok_or_else(|| SqlError::internal("table vanished during DDL"))?;
    let Descriptor::Table(descriptor) = &*target else { return Err(SqlError::internal("not a table")) };
    need::check_query(&catalog, descriptor.owner, &query)?;
    sql_bind::bind::virtuals::expand_query(&mut query, &catalog)?;
    let kind = ModifyKind::Insert {
        columns: descriptor.columns.iter().map(|c| c.number).collect(),
        source: InsertSource::Query(Box::new(query)),
        on_conflict: None,
        overriding: None,
    };
    modify(cx, target, kind, Query::default()).await
}

async fn delete_all(cx: &mut ExecContext<'_>, table: &TableDescriptor) -> Result<u64> {
    let target = Arc::new(Descriptor::Table(table.clone()));
    let columns =
        table.live_columns().map(|c| FromColumn { name: c.name.clone(), ty: c.ty, number: c.number });
    let kind = FromKind::Table(target.clone());
    let ranges = vec![FromEntry { kind, alias: table.name.clone(), columns: columns.collect() }];
    let query = Query { ranges, from: vec![FromItem::Range(FromIndex(0))], ..Query::default() };
    modify(cx, target, ModifyKind::Delete, query).await
}

async fn modify(
    cx: &mut ExecContext<'_>,
    table: Arc<Descriptor>,
    kind: ModifyKind,
    query: Query,
) -> Result<u64> {
    let catalog = cx.txn.catalog().shared().clone();
    let modify =
        Modify { table, kind, query, returning: vec![], row_checks: vec![], uses: vec![], current_of: None };
    let plans = PlanContext { catalog, info: cx.info.clone() };
    let (plan, _) = sql_types::interrupt::abortable(|| plan_modify(&plans, &modify, Around::default()))?;
    run(cx, plan).await
}

/// Carries out a change without RETURNING; the number of rows.
pub(super) async fn run(cx: &mut ExecContext<'_>, plan: ModifyPlan) -> Result<u64> {
    let (catalog, role) = (cx.txn.catalog().shared().clone(), cx.info.role);
    let kind = PlanKind::Modify(Box::new(plan));
    let plan = Plan {
        params: vec![],
        columns: None,
        kind,
        catalog,
        role,
        locks: Locks::default(),
        cost_class: CostClass::Any,
        follower_safe: None,
        shows_snapshot: false,
        only_reads: false,
    };
    let done = cx.runner.run_plan(&Arc::new(plan), vec![], cx, &mut Nothing).await;
    let tag = done.map_err(|error| cx.txn.restart.passed_on(error))?;
    // The tag ends with the number of rows.
    Ok(tag.rsplit(' ').next().and_then(|n| n.parse().ok()).unwrap_or(0))
}

/// A change without RETURNING has no rows to give.
struct Nothing;

impl RowSink for Nothing {
    fn row(&mut self, _row: &[Datum]) -> Result<()> {
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}
