//! Converts the saga tables of 0.1.0. Each saga gets a descriptor in the schema `pg_saga`, and each role its own idempotency keys.
//! Later releases up to a1e1434e need only a new view behind `pg_sagas`.

use super::saga_privileges::protect;
use crate::ddl::{change, saga};
use sql_bind::bind::ParamTypes;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::catalog::sagas::{self, SAGAS_VIEW, VISIBLE_SAGAS_VIEW};
use sql_plan::plan::Plans;
use sql_runtime::access::{ExecContext, StatementResult, run_inner};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};

const CHANGES: [&str; 4] = [
    "ALTER TABLE pg_saga.definition ADD scope oid NOT NULL DEFAULT 0,
        DROP CONSTRAINT definition_name_version_key, ADD UNIQUE (name, scope, version)",
    "ALTER TABLE pg_saga.saga ADD scope oid NOT NULL DEFAULT 0, ADD schemaname text NOT NULL DEFAULT 'pg_saga',
        DROP CONSTRAINT saga_name_idempotency_key_key, ADD UNIQUE (name, idempotency_key, scope, role)",
    VISIBLE_SAGAS_VIEW,
    SAGAS_VIEW,
];

pub(super) async fn migrate(cx: &mut ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    if !catalog.has_unmigrated_sagas() {
        return Ok(());
    }
    let changes = protect(&catalog);
    for protected in &changes {
        change::write(cx, protected.object.clone()).await?;
    }
    for statement in CHANGES {
        run(statement, cx).await?;
    }
    for row in run("SELECT name, owner FROM pg_saga.definition WHERE is_current ORDER BY id", cx).await?.rows
    {
        let [Datum::Text(name), Datum::Oid(owner)] = &row[..] else {
            return Err(SqlError::internal("a saga without a name or an owner"));
        };
        // Only superusers could replace the saga of a dropped role.
        let owner = catalog.role_by_oid(*owner).map_or(Oid::BOOTSTRAP_ROLE, |role| role.oid);
        saga::add(name, None, owner, cx).await?;
    }
    for protected in &changes {
        let (database, object) = (&*cx.info.database_name, protected.object.name());
        for role in &protected.revoked {
            let role = catalog.role_by_oid(*role).map_or("PUBLIC", |role| &role.name);
            tracing::warn!(database, object, role, "the migration revokes privileges in pg_saga");
        }
        for name in protected.dropped.iter().map(String::as_str) {
            tracing::warn!(
                database,
                object,
                name,
                "the migration drops a trigger on, or a foreign key to, pg_saga"
            );
        }
    }
    Ok(())
}

/// Whether `pg_sagas` shows the errors of steps that have since succeeded or been skipped.
pub(super) fn has_old_view(catalog: &CatalogSnapshot) -> bool {
    let is_old = |text: &str| !text.contains("skipped");
    !catalog.has_unmigrated_sagas()
        && sagas::view(catalog, "pg_sagas")
            .is_some_and(|view| view.stored_queries().iter().any(|it| is_old(&it.text)))
}

pub(super) async fn replace_view(cx: &mut ExecContext<'_>) -> Result<()> {
    if has_old_view(cx.txn.catalog().snapshot()) {
        run(SAGAS_VIEW, cx).await?;
    }
    Ok(())
}

async fn run(statement: &str, cx: &mut ExecContext<'_>) -> Result<StatementResult> {
    run_inner(&Plans::default(), &statement.into(), ParamTypes::default(), vec![], cx).await
}
