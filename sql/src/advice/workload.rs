//! The statements that index advice is given for, bound with the caller's privileges.

use cluster::proto::history::{Read, Record, Topic, record};
use sql_bind::bind::{self, BindContext, ParamTypes};
use sql_catalog::ir::{Bound, CastKind, Expr, ExprKind, Query};
use sql_catalog::privilege::need;
use sql_plan::plan::advice::WorkloadStatement;
use sql_runtime::access::ExecContext;
use sql_syntax::{Body, Statement};
use sql_system::system::history::records;
use sql_types::types::now;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::BTreeMap;

const DAY_MICROS: i64 = 24 * 3600 * 1_000_000;
/// Of the history, by their time.
const MAX_STATEMENTS: usize = 200;
/// Types whose constants are written behind their names. A parameter cannot be.
const TYPED_LITERALS: [&str; 5] = ["date", "interval", "time", "timestamp", "timestamptz"];

/// Each statement counts alike.
pub(super) fn of_text(text: &str, cx: &ExecContext<'_>) -> Result<Vec<WorkloadStatement>> {
    let one = |statement: &Statement| {
        Ok(WorkloadStatement {
            bound: bound(statement, &cx.info.search_path, cx)?,
            id: None,
            millis: 1e3,
            rows: 0,
        })
    };
    sql_syntax::parse(text).and_then(|all| all.iter().map(one).collect()).map_err(SqlError::unplaced)
}

/// Those of the last day in this database, as far as the role may see them and they can be bound without their values.
pub(super) fn of_history(cx: &ExecContext<'_>) -> Result<Vec<WorkloadStatement>> {
    let read = |topic: Topic| {
        let read = Read { topic: topic.into(), since: now() - DAY_MICROS, until: i64::MAX, from: 0, step: 0 };
        let is_wanted = move |it: &Record| it.database == cx.info.database.0;
        records(cx.info, read).map(|all| all.map(|(_, record)| record).filter(is_wanted))
    };
    let mut totals = BTreeMap::<i64, (u64, u64)>::new();
    for Record { query_id, body, .. } in read(Topic::Statements)? {
        cx.cancel.check()?;
        if let Some(record::Body::Statement(calls)) = body {
            let (micros, rows) = totals.entry(query_id).or_default();
            (*micros, *rows) = (*micros + calls.micros, *rows + calls.rows);
        }
    }
    let mut found = vec![];
    for Record { query_id, role: runner, body, .. } in read(Topic::Plans)? {
        if let Some(record::Body::Plan(plan)) = body
            && plan.outline.is_some()
            && let Some(total) = totals.remove(&query_id)
        {
            found.push((total, query_id, Oid(runner), plan));
        }
    }
    found.sort_unstable_by_key(|(total, ..)| std::cmp::Reverse(*total));
    let statements =
        found.into_iter().take(MAX_STATEMENTS).filter_map(|((micros, rows), id, runner, plan)| {
            let path: Vec<Oid> = plan.search_path.into_iter().map(Oid).collect();
            let bound = bound(sql_syntax::parse(&with_casts(&plan.query)).ok()?.first()?, &path, cx).ok()?;
            // Planning can call functions, and would run another role's with the caller's privileges.
            let is_safe = runner == cx.info.role || !calls_functions(&bound);
            is_safe.then(|| WorkloadStatement { bound, id: Some(id), millis: micros as f64 / 1e3, rows })
        });
    Ok(statements.collect())
}

fn bound(statement: &Statement, search_path: &[Oid], cx: &ExecContext<'_>) -> Result<Bound> {
    if !matches!(&statement.body, Body::Bindable(tree) if !matches!(**tree, sqlparser::ast::Statement::Call(_)))
    {
        let message = "index advice is given for SELECT, INSERT, UPDATE and DELETE";
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let (catalog, params) = (cx.txn.catalog().snapshot(), &mut ParamTypes::declared(&[]));
    let mut bound =
        bind::bind(&mut BindContext { catalog, search_path, session: cx.info, params }, statement)?;
    need::check(catalog, cx.info.role, &bound)?;
    bind::virtuals::expand(&mut bound, catalog)?;
    Ok(bound)
}

fn calls_functions(bound: &Bound) -> bool {
    let is_call = |e: &Expr| match &e.kind {
        ExprKind::Call { function, .. }
        | ExprKind::SetCall { function, .. }
        | ExprKind::ArrayOp { function, .. } => function.runs_statements(),
        ExprKind::Cast { kind: CastKind::Function(function), .. } => function.runs_statements(),
        ExprKind::Cast { kind: CastKind::Domain(_) | CastKind::ArrayElements(_), .. } => true,
        _ => false,
    };
    let mut calls = false;
    let mut visit = |query: &Query, _| query.for_each_expr(&mut |e| e.walk(&mut |e| calls |= is_call(e)));
    match bound {
        Bound::Query(query) => query.for_each_query(0, &mut visit),
        Bound::Modify(modify) => modify.for_each_query(0, &mut visit),
        // It gets no advice.
        Bound::Rewritten(_) => {}
    }
    calls
}

/// `interval $1` becomes `$1::interval`.
fn with_casts(text: &str) -> String {
    let mut parts = text.split('$');
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (number, rest) = part.split_at(part.find(|c: char| !c.is_ascii_digit()).unwrap_or(part.len()));
        let before = out.trim_end();
        let word = before.rsplit(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
        match TYPED_LITERALS.iter().find(|ty| ty.eq_ignore_ascii_case(word) && !number.is_empty()) {
            Some(ty) => out = format!("{}${number}::{ty}{rest}", &before[..before.len() - word.len()]),
            None => out.extend(["$", part]),
        }
    }
    out
}
