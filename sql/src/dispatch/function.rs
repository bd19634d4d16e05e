//! Calling user-defined functions.

use sql_bind::bind::Names;
use sql_catalog::catalog::sequence_of;
use sql_catalog::privilege::need::require_sequence;
use sql_ddl::jobs;
use sql_functions::set::Rows as Values;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{CallPlan, Plan};
use sql_runtime::access::instrument::Measured;
use sql_runtime::access::{ExecContext, MayEnd, Progress, Returned, RowSink, inner, large_object};
use sql_runtime::resources::{RowStore, StoreReader};
use sql_syntax::words::Privileges;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::{advice, commit_mark, plpgsql, replication, saga};

pub(super) async fn run(
    plan: &Plan,
    call: &CallPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let info = cx.info.clone();
    let eval = EvalContext { call: CallContext::new(&info, &plan.catalog), params };
    if let Some(filter) = &call.filter
        && !matches!(filter.eval(&eval, &[])?, Datum::Bool(true))
    {
        return Ok(Progress::Done("SELECT 0".to_owned()));
    }
    let args = call.args.iter().map(|arg| arg.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
    let since = cx.now_if_measured();
    for value in call_function(call.function, &call.types, args, cx).await? {
        sink.row(&[value?])?;
    }
    cx.measure(call, Oid::NONE, since, Measured { loops: 1, rows: 1, ..Measured::default() });
    Ok(Progress::Done("SELECT 1".to_owned()))
}

/// Runs a function for arguments of its declared types: one result, unless it returns a set. `types` are the arguments', which
/// a polymorphic function goes by.
pub(crate) async fn call_function(
    function: Oid,
    types: &[Oid],
    args: Vec<Datum>,
    cx: &mut ExecContext<'_>,
) -> Result<Values> {
    sql_types::stack::check_call()?;
    // An advisory lock that an earlier call has requested may be what protects this one.
    cx.info.settle().await?;
    check_dry_run(function, &args, cx)?;
    if function == Oid::PG_SEQUENCE_LAST_VALUE {
        return last_value(&args, cx).await.map(one);
    }
    if function == Oid::RUN_QUERY {
        let [Datum::Text(query)] = &args[..] else { return Err(SqlError::internal("no query to run")) };
        return Box::pin(inner::queried(query, cx)).await.map(all);
    }
    if function.emits_message() {
        return Box::pin(sql_runtime::capture::emit_message(&args, cx)).await.map(one);
    }
    if function.folds_query() {
        return Box::pin(fold_query(&args, cx)).await.map(one);
    }
    if function == Oid::PG_COMMIT_MARK {
        return Box::pin(commit_mark::mark(&args, cx)).await.map(one);
    }
    if function == commit_mark::RESOLVE {
        return Box::pin(commit_mark::resolve(&args, cx)).await.map(one);
    }
    if function.is_of_large_objects() {
        return Box::pin(large_object::call(function, args, cx)).await.map(one);
    }
    if function.controls_jobs() {
        return Box::pin(jobs::control(function, &args, cx)).await.map(one);
    }
    if function.administers_cluster() {
        return Box::pin(super::admin::call(function, &args, cx)).await.map(one);
    }
    if function.uses_slots() {
        return replication::functions::call(function, &args, cx).await.map(stored);
    }
    if function.uses_origins() {
        return sql_runtime::access::subscription::call(function, &args, cx).await.map(all);
    }
    if function.considers_indexes() {
        return advice::call(function, &args, cx).map(all);
    }
    if function.restores_statistics() {
        return Box::pin(super::statistics::restore(function, types, &args, cx)).await.map(one);
    }
    if function.splits_range() {
        let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
        return Box::pin(cx.node.pg_split_range(names, types, &args)).await.map(one);
    }
    if function < Oid::FIRST_USER {
        return saga::call_function(function, args, cx).await.map(one);
    }
    let catalog = cx.txn.catalog().shared().clone();
    let function = catalog.function(function).ok_or_else(|| {
        let message = format!("cache lookup failed for function {}", function.0);
        SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
    })?;
    if function.strict && args.iter().any(Datum::is_null) {
        return Ok(if function.returns_set { all(vec![]) } else { one(Datum::Null) });
    }
    if let Some(result) = function.constructor_of {
        let kernel =
            Registry::get().range_constructor(&function.body).and_then(|own| sql_functions::scalar(own.oid));
        let kernel = kernel.ok_or_else(|| SqlError::internal("a constructor without a kernel"))?;
        return kernel(&cx.call().kernel(&[], result), &args).map(one);
    }
    let may_end = cx.txn.may_end;
    // The caller's context must be restored.
    if !function.is_procedure || function.has_own_session() {
        cx.txn.may_end = MayEnd::No;
    }
    let run = async |cx: &mut ExecContext<'_>| {
        let body = plpgsql::Body::of(function, types, &args, cx)?;
        plpgsql::call(body, cx).await
    };
    let returned = cx.for_function(function, run).await;
    cx.txn.may_end = may_end;
    match returned? {
        Returned::Value(value) => Ok(one(value)),
        Returned::Set(values) => Ok(stored(values)),
        Returned::Nothing => Ok(one(Datum::Null)),
        Returned::Record(_) => Err(SqlError::internal("a record instead of a value")),
    }
}

/// Runs `ts_rewrite` with a query, `query_to_xml` or `table_to_xml`, which differ in their arguments.
async fn fold_query(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let catalog = cx.txn.catalog().shared().clone();
    let (query, table) = match args {
        _ if args.iter().any(Datum::is_null) => return Ok(Datum::Null),
        [query, Datum::Text(rules)] => {
            return sql_functions::rewrite_by_rules(query, &inner::queried(rules, cx).await?);
        }
        [Datum::Oid(table), ..] => {
            let names = Names { catalog: &catalog, session: cx.info };
            let (shown, (_, name)) =
                names.relation_shown(*table).zip(names.relation(*table)).ok_or_else(|| {
                    SqlError::new(
                        SqlState::UNDEFINED_TABLE,
                        format!("relation with OID {table} does not exist"),
                    )
                })?;
            (format!("SELECT * FROM {shown}"), Some(name.to_owned()))
        }
        _ => (sql_functions::args::text(&args[0])?.to_owned(), None),
    };
    let rows = inner::queried(&query, cx).await?;
    sql_functions::rows_to_xml(&cx.call().kernel(&[], Oid::XML), &rows, table.as_deref(), &args[1..])
}

/// A dry run of the HTTP API refuses the functions whose changes a rollback does not undo.
fn check_dry_run(function: Oid, args: &[Datum], cx: &ExecContext<'_>) -> Result<()> {
    let outlasts_rollback = (function.administers_cluster() && function != Oid::PG_CLUSTER_STATUS)
        || function.controls_jobs()
        || function.uses_slots()
        || (function.emits_message() && matches!(args.first(), Some(Datum::Bool(false))))
        || function.splits_range()
        || function.restores_statistics()
        || function == commit_mark::RESOLVE;
    if outlasts_rollback && cx.info.settings.get("phantomdb.dry_run").is_some_and(|value| value == "on") {
        let name = Registry::get().proc(function).map_or("", |row| row.name);
        let message = format!("{name}() cannot run in a dry run, because a rollback does not undo it");
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    Ok(())
}

fn one(value: Datum) -> Values {
    Box::new(std::iter::once(Ok(value)))
}

fn stored(values: RowStore) -> Values {
    let mut values = StoreReader::new(values);
    Box::new(std::iter::from_fn(move || values.next_row().map(|row| row?.first().cloned()).transpose()))
}

fn all(values: Vec<Datum>) -> Values {
    Box::new(values.into_iter().map(Ok))
}

/// `pg_sequence_last_value(regclass)`: null before the first `nextval`.
async fn last_value(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let Some(Datum::Oid(oid)) = args.first() else { return Ok(Datum::Null) };
    let catalog = cx.txn.catalog().shared().clone();
    let sequence = sequence_of(&catalog, *oid)?;
    let reads = Privileges::SELECT.with(Privileges::USAGE);
    require_sequence(&catalog, cx.info.role, sequence, reads)?;
    let view = cx.txn.view(cx.node);
    let state = cx.node.sequences.state(&view, sequence).await?;
    Ok(if state.called { Datum::Int8(state.last) } else { Datum::Null })
}
