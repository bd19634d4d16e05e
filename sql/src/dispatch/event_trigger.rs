//! Runs the event triggers of a DDL statement around it, in its transaction, and those of a login.

use crate::plpgsql;
use sql_catalog::catalog::{CatalogSnapshot, DdlEvent};
use sql_ddl::ddl;
use sql_ddl::ddl::event_trigger::{Report, tag_of};
use sql_plan::plan::DdlPlan;
use sql_runtime::access::{ExecContext, MayEnd, Steps, Variables};
use sql_state::info::SessionInfo;
use sql_state::info::event::FiredEvent;
use sql_syntax::Body;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use sqlparser::ast::Statement as Ast;

/// Runs a statement in a database that has event triggers; its command tag.
pub(super) async fn around(
    statement: &DdlPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<String> {
    let Some(tag) = tag_of(statement) else { return ddl::run_plan(statement, params, cx).await };
    if !DdlEvent::ALL.into_iter().any(|event| {
        event != DdlEvent::Login && !due(event, &tag, cx.txn.catalog().snapshot(), cx.info).is_empty()
    }) {
        return ddl::run_plan(statement, params, cx).await;
    }
    // A job could fail after the triggers' work has been committed.
    if !matches!(&statement.body, Body::Ddl(ast) if matches!(&**ast, Ast::CreateIndex(index) if index.concurrently))
    {
        cx.txn.steps = Steps::One;
    }
    fire(DdlEvent::DdlCommandStart, &tag, FiredEvent { commands: vec![], dropped: None }, cx).await?;
    let report = Report::begin(&statement.body, &tag, cx);
    let done = ddl::run_plan(statement, params, cx).await?;
    // Both are taken before a trigger changes the catalog.
    let (commands, dropped) = (report.commands(cx), report.dropped(cx));
    if !dropped.is_empty() {
        let event = FiredEvent { commands: commands.clone(), dropped: Some((dropped, report.before)) };
        fire(DdlEvent::SqlDrop, &tag, event, cx).await?;
    }
    fire(DdlEvent::DdlCommandEnd, &tag, FiredEvent { commands, dropped: None }, cx).await.map(|()| done)
}

/// The functions of the triggers that an event fires.
pub(crate) fn due(event: DdlEvent, tag: &str, catalog: &CatalogSnapshot, info: &SessionInfo) -> Vec<Oid> {
    let is_on = || info.settings.get("event_triggers").is_none_or(|value| value == "on");
    let triggers =
        catalog.event_triggers().filter(|it| it.runs(event, tag, info.plan_settings().is_replica) && is_on());
    triggers.map(|it| it.function).collect()
}

pub(crate) async fn fire(
    event: DdlEvent,
    tag: &str,
    fired: FiredEvent,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (catalog, info) = (cx.txn.catalog().shared().clone(), cx.info.clone());
    let functions = due(event, tag, &catalog, &info);
    let mut variables = Variables::default();
    variables.add("tg_event", TypeRef::of(Oid::TEXT), Datum::text(event.name()));
    variables.add("tg_tag", TypeRef::of(Oid::TEXT), Datum::text(tag));
    let _inside = info.trigger_depth.events.enter(fired);
    for function in functions {
        let function =
            catalog.function(function).ok_or_else(|| SqlError::internal("trigger without its function"))?;
        // A trigger can neither end the transaction nor leave work for after it.
        let may_end = std::mem::replace(&mut cx.txn.may_end, MayEnd::No);
        let steps = std::mem::replace(&mut cx.txn.steps, Steps::One);
        let run = async |cx: &mut ExecContext<'_>| plpgsql::fire(function.oid, variables.clone(), cx).await;
        let ran = cx.for_function(function, run).await;
        (cx.txn.may_end, cx.txn.steps) = (may_end, steps);
        ran?;
    }
    Ok(())
}
