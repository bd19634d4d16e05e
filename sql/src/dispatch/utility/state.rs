//! PREPARE, DEALLOCATE, LISTEN, UNLISTEN, DISCARD and RESET ALL in a function. The session is busy meanwhile, and follows when
//! the calling statement ends.

use sql_catalog::settings::{SettingSource, Settings};
use sql_ddl::ddl;
use sql_plan::plan::prepare::resolve_type;
use sql_plan::plan::{self, PlanContext};
use sql_runtime::access::ExecContext;
use sql_state::info::SessionInfo;
use sql_state::info::effects::{Effect, SettingChange};
use sql_state::info::objects::StatementEntry;
use sql_state::shared::notification::check_channel;
use sql_syntax::{Discard, SessionStatement, Statement};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::DataType;
use std::sync::Arc;

/// Runs the statement, and returns its command tag.
pub(super) async fn change(statement: &SessionStatement, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    let info = cx.info;
    match statement {
        SessionStatement::Reset { name: None } => {
            reset_all(info);
            Ok("RESET")
        }
        SessionStatement::Prepare { name, types, statement } => {
            let tag = unrestricted("PREPARE", info)?;
            info.objects.prepare(name, analysed(statement, types, cx)?).map(|()| tag)
        }
        SessionStatement::Deallocate { name } => {
            let tag = unrestricted("DEALLOCATE", info)?;
            info.objects.deallocate(name.as_deref()).map(|()| tag)
        }
        SessionStatement::Listen(channel) => {
            check_channel(channel)?;
            unrestricted("LISTEN", info)
                .inspect(|_| info.effects.request(Effect::Listen(channel.as_str().into())))
        }
        SessionStatement::Unlisten(channel) => {
            let effect = Effect::Unlisten(channel.as_deref().map(Arc::from));
            unrestricted("UNLISTEN", info).inspect(|_| info.effects.request(effect))
        }
        SessionStatement::Discard(Discard::Plans) => unrestricted("DISCARD", info),
        SessionStatement::Discard(Discard::Temp) => {
            let tag = unrestricted("DISCARD", info)?;
            ddl::discard_temporary(cx).await.map(|()| tag)
        }
        SessionStatement::Discard(Discard::All) => Err(SqlError::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            "DISCARD ALL cannot be executed from a function",
        )),
        _ => Err(SqlError::not_built("this statement in a function")),
    }
}

/// Returns the tag, or 42501 during maintenance: an owner's code must leave nothing behind in another role's session.
fn unrestricted(tag: &'static str, info: &SessionInfo) -> Result<&'static str> {
    if !info.security_context.is_restricted() {
        return Ok(tag);
    }
    let message = format!("cannot execute {tag} within security-restricted operation");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

fn analysed(statement: &Statement, types: &[DataType], cx: &ExecContext<'_>) -> Result<StatementEntry> {
    let cx = PlanContext { catalog: cx.txn.catalog().shared().clone(), info: cx.info.clone() };
    let declared = types.iter().map(|ty| resolve_type(&cx.catalog, &cx.info, ty).map(|ty| ty.oid));
    let plan = plan::prepare(&cx, statement, &declared.collect::<Result<Vec<_>>>()?)?;
    Ok(StatementEntry {
        text: statement.text.clone(),
        range: statement.range.clone(),
        is_historical: statement.as_of.is_some(),
        columns: plan.columns.as_deref().map(Arc::from),
        params: plan.params.as_slice().into(),
        from_sql: true,
        uses: Arc::default(),
        since: cx.info.statement_start,
        used_before: 0,
    })
}

/// Resets each setting that SET can change, except the roles and the isolation level.
fn reset_all(info: &SessionInfo) {
    for (name, present) in info.settings.all_chosen() {
        let stays = matches!(name.as_str(), "role" | "session_authorization" | "transaction_isolation");
        let value = info.origins.reset_value_of(name, info.postgres_version());
        let shown = Settings::preview(name, value, SettingSource::Session { superuser: true });
        if !stays && shown.is_ok_and(|shown| shown != *present) {
            let change =
                SettingChange { name: name.clone(), value: value.to_owned(), local: false, resets: true };
            info.effects.request(Effect::Setting(change));
        }
    }
}
