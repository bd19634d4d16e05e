//! Statements without a plan: changes of the catalog, sagas' definitions and DO.

use crate::exec::access::ExecContext;
use crate::log::audit::Entry;
use crate::parse::{Body, Definition, Statement};
use crate::{Result, ddl, plpgsql, saga};

/// Runs one; its command tag.
pub(super) async fn run(statement: &Statement, cx: &mut ExecContext<'_>) -> Result<String> {
    if let Body::Definition(definition) = &statement.body
        && let Definition::Do(text) = &**definition
    {
        let body = plpgsql::Body::of_block(text, cx)?;
        return plpgsql::call(body, cx).await.map(|_| "DO".into());
    }
    if let Body::Session(statement) = &statement.body {
        return Box::pin(super::utility::run(statement, cx)).await.map(str::to_owned);
    }
    let entry = Entry::begin(statement, cx.info);
    let ran = define(statement, cx).await;
    if let Some(entry) = entry {
        cx.txn.audit.add(entry, &ran);
    }
    ran
}

async fn define(statement: &Statement, cx: &mut ExecContext<'_>) -> Result<String> {
    let Body::Definition(definition) = &statement.body else { return ddl::run(statement, cx).await };
    let tag = match &**definition {
        Definition::CreateSaga(create) => saga::create(create, cx).await.map(|()| "CREATE SAGA")?,
        Definition::DropSaga { name, if_exists } => {
            saga::drop_saga(name, *if_exists, cx).await.map(|()| "DROP SAGA")?
        }
        _ => return ddl::run(statement, cx).await,
    };
    Ok(tag.into())
}
