//! Converts the saga tables of older builds, in two steps. `start::sagas` runs them.
//!
//! 1. `protect` revokes other roles' privileges on the tables. Older builds can use the result, so it runs at once.
//! 2. `complete` gives each saga a descriptor in the schema `pg_saga`, and each role its own idempotency keys. It waits until
//!    all nodes know descriptors of sagas. Until then sagas start and run, but their definitions cannot change.

use super::functions::Statements;
use super::store::{Fields, SAGAS_VIEW, VISIBLE_SAGAS_VIEW, define_all, run_query};
use futures::future::BoxFuture;
use sql_catalog::catalog::feature::SAGA_OBJECTS;
use sql_catalog::catalog::sagas::{is_protected, is_upgraded};
use sql_ddl::ddl;
use sql_runtime::access::{ExecContext, Steps};
use sql_types::{Oid, Result, SqlError, SqlState};

pub(super) const OLD_STATEMENTS: Statements = Statements {
    current: "SELECT id FROM pg_saga.definition WHERE name = $1 AND is_current",
    start: "INSERT INTO pg_saga.saga (definition, name, idempotency_key, args, role, state, next_run, deadline, started)
        VALUES ($1, $2, $3, $4::jsonb, $5, 'running', $6, $7, $6)
        ON CONFLICT (name, idempotency_key) DO NOTHING RETURNING id, role",
    started: "SELECT id, role FROM pg_saga.saga WHERE name = $1 AND idempotency_key = $2",
};

const CHANGES: [&str; 4] = [
    "ALTER TABLE pg_saga.definition ADD scope oid NOT NULL DEFAULT 0,
        DROP CONSTRAINT definition_name_version_key, ADD UNIQUE (name, scope, version)",
    "ALTER TABLE pg_saga.saga ADD scope oid NOT NULL DEFAULT 0, ADD schemaname text NOT NULL DEFAULT 'pg_saga',
        DROP CONSTRAINT saga_name_idempotency_key_key, ADD UNIQUE (name, idempotency_key, scope, role)",
    VISIBLE_SAGAS_VIEW,
    SAGAS_VIEW,
];

/// The old tables cannot hold one key for two roles.
pub(super) fn key_of_other_role() -> SqlError {
    SqlError::new(SqlState::UNIQUE_VIOLATION, "another role has used this idempotency key")
        .with_hint("Each role has its own keys once all nodes are upgraded.")
}

/// The first step, unless it is done.
pub(crate) async fn protect(cx: &mut ExecContext<'_>) -> Result<()> {
    if is_protected(cx.txn.catalog().snapshot()) {
        return Ok(());
    }
    for protected in ddl::saga::protect(cx).await? {
        let (database, object) = (&*cx.info.database_name, protected.object.name());
        for role in &protected.revoked {
            let role = cx.txn.catalog().snapshot().role_by_oid(*role).map_or("PUBLIC", |role| &role.name);
            tracing::warn!(database, object, role, "the upgrade revokes privileges in pg_saga");
        }
        for name in protected.dropped.iter().map(String::as_str) {
            tracing::warn!(
                database,
                object,
                name,
                "the upgrade drops a trigger on, or a foreign key to, pg_saga"
            );
        }
    }
    Ok(())
}

/// Both steps, unless they are done. 55000 while a node runs an older build.
pub(crate) fn complete<'c>(cx: &'c mut ExecContext<'_>) -> BoxFuture<'c, Result<()>> {
    // Boxed, because it runs statements and a statement runs it.
    Box::pin(async move {
        if is_upgraded(cx.txn.catalog().snapshot()) {
            return Ok(());
        }
        cx.node.options.requirements.require(&SAGA_OBJECTS)?;
        let server = cx.info.as_server();
        let cx = &mut cx.with_info(&server);
        // The new keys must exist at the commit, and not be left to a job.
        cx.txn.steps = Steps::One;
        ddl::saga::lock_schema(cx).await?;
        protect(cx).await?;
        define_all(&CHANGES, cx).await?;
        add_descriptors(cx).await
    })
}

async fn add_descriptors(cx: &mut ExecContext<'_>) -> Result<()> {
    let select = "SELECT name, owner FROM pg_saga.definition WHERE is_current ORDER BY id";
    for row in run_query(select, &[], cx).await?.rows {
        let mut row = Fields::of(row);
        let (name, owner) = (row.required_text()?, Oid(row.required_number()?));
        // Only superusers could replace the saga of a dropped role.
        let owner =
            cx.txn.catalog().snapshot().role_by_oid(owner).map_or(Oid::BOOTSTRAP_ROLE, |role| role.oid);
        ddl::saga::add(&name, None, owner, cx).await?;
    }
    Ok(())
}
