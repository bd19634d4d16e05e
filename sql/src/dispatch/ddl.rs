//! Statements without a plan: changes of the catalog, sagas' definitions and DO.

use sql_ddl::ddl;
use sql_plan::plan::DdlPlan;
use sql_runtime::access::ExecContext;
use sql_state::log::audit::Entry;
use sql_syntax::access::{AccessStatement, Grant, Targets};
use sql_syntax::ddl::{CommentOn, ObjectKind};
use sql_syntax::words;
use sql_syntax::{Body, DdlStatement};
use sql_types::Result;
use sql_types::types::Datum;

use crate::{plpgsql, saga};

/// Runs one; its command tag.
pub(super) async fn run(statement: &DdlPlan, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<String> {
    if let Body::OwnDdl(definition) = &statement.body
        && let DdlStatement::Do(text) = &**definition
    {
        ddl::require_language(words::FunctionLanguage::PlPgSql, cx)?;
        let body = plpgsql::Body::of_block(text, cx)?;
        return plpgsql::call(body, cx).await.map(|_| "DO".into());
    }
    if let Body::Session(statement) = &statement.body {
        return Box::pin(super::utility::run(statement, cx)).await.map(str::to_owned);
    }
    let entry = Entry::begin(statement, cx.info);
    let ran = define(statement, params, cx).await;
    if let Some(entry) = entry {
        cx.txn.audit.add(entry, &ran);
    }
    ran
}

async fn define(statement: &DdlPlan, params: &[Datum], cx: &mut ExecContext<'_>) -> Result<String> {
    // As in PostgreSQL, it fires no event trigger.
    if let Some(write) = &statement.catalog_write {
        return ddl::write_catalog(write, params, cx).await;
    }
    if let Some(tag) = ddl::event_trigger::tag_of(statement) {
        cx.txn.check_writable(format_args!("{tag}"))?;
    }
    if names_saga(&statement.body) {
        cx.txn.catalog().snapshot().reject_unmigrated_sagas()?;
    }
    if let Body::OwnDdl(definition) = &statement.body
        && let DdlStatement::CreateSaga(create) = &**definition
    {
        return saga::create(create, cx).await.map(|()| "CREATE SAGA".into());
    }
    if cx.txn.catalog().snapshot().event_triggers().next().is_some() {
        return Box::pin(super::event_trigger::around(statement, params, cx)).await;
    }
    ddl::run_plan(statement, params, cx).await
}

fn names_saga(body: &Body) -> bool {
    match body {
        Body::OwnDdl(definition) => match &**definition {
            DdlStatement::Drop { kind, .. }
            | DdlStatement::Alter { kind, .. }
            | DdlStatement::Comment { on: CommentOn::Object { kind, .. }, .. } => *kind == ObjectKind::Saga,
            other => matches!(other, DdlStatement::CreateSaga(_)),
        },
        Body::Access(access) => match &**access {
            AccessStatement::Grant(Grant {
                targets: Targets::Named { kind, .. } | Targets::AllInSchemas { kind, .. },
                ..
            }) => *kind == words::ObjectKind::Saga,
            _ => false,
        },
        _ => false,
    }
}
