//! Runs the script of an external extension, inside the transaction of its CREATE or ALTER EXTENSION.

use sql_bind::bind::ParamTypes;
use sql_catalog::catalog::{CatalogSnapshot, schema_name};
use sql_catalog::settings::{NoticeLevel, notice_level};
use sql_plan::plan::{self, PlanContext, Plans};
use sql_runtime::access::inner::run_inner;
use sql_runtime::access::{Discard, ExecContext, MayEnd, Steps};
use sql_state::info::effects::SettingChange;
use sql_state::info::{SecurityContext, SessionInfo};
use sql_state::shared::extension_files::Control;
use sql_syntax::alone::runs_alone;
use sql_syntax::{Body, DdlStatement, Fragment, Statement};
use sql_types::quote::quote_identifier;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// The caller has checked that the role may run it. Its settings end with it, and only its warnings reach the client.
pub(super) async fn run(
    script: &str,
    control: &Control,
    schema: Oid,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let text = substituted(script, control, schema, cx)?;
    let statements = sql_syntax::parse(&text).map_err(|error| {
        let start = error.fields().at.unwrap_or_default();
        located(error, &text, start)
    })?;
    let info = Arc::new(session_for(control, schema, cx.info, &catalog));
    let (notices, may_end) = (cx.notices.len(), std::mem::replace(&mut cx.txn.may_end, MayEnd::No));
    cx.txn.steps = Steps::One;
    let ran = run_all(&statements, &PlanContext { catalog, info: info.clone() }, cx).await;
    cx.txn.may_end = may_end;
    cx.info.end_security_context(&info);
    let own = cx.notices.split_off(notices);
    cx.notices.extend(own.into_iter().filter(|it| NoticeLevel::of(it.severity) >= notice_level("warning")));
    ran
}

async fn run_all(statements: &[Statement], start: &PlanContext, cx: &mut ExecContext<'_>) -> Result<()> {
    for statement in statements {
        // The timers that watch a statement advance only when it yields its thread.
        tokio::task::yield_now().await;
        cx.cancel.check()?;
        let info = start.info.current(cx.txn.catalog().snapshot());
        let ran = run_one(statement, start, &mut cx.with_info(&info)).await;
        ran.map_err(|error| located(error, &statement.text, statement.range.start))?;
    }
    Ok(())
}

async fn run_one(statement: &Statement, start: &PlanContext, cx: &mut ExecContext<'_>) -> Result<()> {
    let only_defines = match &statement.body {
        Body::OwnDdl(definition) => !matches!(**definition, DdlStatement::CreateTableAs(_)),
        other => matches!(other, Body::Ddl(_) | Body::Access(_)),
    };
    if only_defines && runs_alone(statement).is_none() {
        // DDL is bound when it runs. A plan that held the newest catalog would make each statement copy that.
        let plan = plan::prepare(start, statement, &[])?;
        cx.txn.start_fresh_statement(cx.node).await?;
        return cx.runner.run_plan(&plan, vec![], cx, &mut Discard).await.map(drop);
    }
    let text = Fragment::from(&statement.text[statement.range.clone()]);
    run_inner(&Plans::default(), &text, ParamTypes::default(), vec![], cx).await.map(drop)
}

fn located(error: SqlError, script: &str, offset: usize) -> SqlError {
    let line = 1 + script.bytes().take(offset).filter(|byte| *byte == b'\n').count();
    error.unplaced().within(format!("extension script, near line {line}"))
}

/// The search path has only the schemas of the extension and of those that it requires, so that the installing role cannot
/// put its own objects first.
fn session_for(
    control: &Control,
    schema: Oid,
    caller: &SessionInfo,
    catalog: &CatalogSnapshot,
) -> SessionInfo {
    let required = control.requires.iter().filter_map(|name| catalog.extension(name)).map(|it| it.schema);
    let schemas = std::iter::once(schema).chain(required.filter(|it| *it != Oid::PG_CATALOG));
    let path =
        String::from_iter(schemas.map(|it| quote_identifier(&schema_name(catalog, it)) + ", ")) + "pg_temp";
    let changes = [("search_path", path), ("check_function_bodies", "off".to_owned())]
        .map(|(name, value)| SettingChange { name: name.to_owned(), value, local: true, resets: false });
    let info = match control.superuser && !caller.superuser {
        true => caller.acting_as(catalog, Oid::BOOTSTRAP_ROLE, SecurityContext::Owner),
        false => caller.clone(),
    };
    SessionInfo { effects: Arc::default(), changed_from: None, ..info }.changed(&changes, catalog)
}

/// Removes the `\echo` lines, and fills in the placeholders.
fn substituted(script: &str, control: &Control, schema: Oid, cx: &ExecContext<'_>) -> Result<String> {
    let catalog = cx.txn.catalog().snapshot();
    let mut names = vec![("@extowner@".to_owned(), cx.info.role_name.to_string())];
    names.extend((!control.relocatable).then(|| ("@extschema@".to_owned(), schema_name(catalog, schema))));
    let required = control.requires.iter().filter_map(|name| catalog.extension(name));
    names.extend(required.map(|it| (format!("@extschema:{}@", it.name), schema_name(catalog, it.schema))));
    let lines = script.split_inclusive('\n').map(|line| if line.starts_with("\\echo") { "\n" } else { line });
    let mut text = String::from_iter(lines);
    for (placeholder, name) in names.iter().filter(|(placeholder, _)| script.contains(placeholder.as_str())) {
        // A placeholder may stand inside quotes or a comment, which such a name could end.
        if name.contains(['"', '$', '\'', '\\', '\n', '\r'])
            || ["@ext", "/*", "*/"].iter().any(|it| name.contains(it))
        {
            let message = format!(
                "invalid character in the name for {placeholder}: must not contain any of \"\"$'\\\", a line break, a comment or a placeholder"
            );
            return Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message));
        }
        text = text.replace(placeholder.as_str(), &quote_identifier(name));
    }
    Ok(text)
}
