//! The session's own schema, `pg_temp_n`: made by the first temporary object, found before the search
//! path, and dropped with all it holds when the session ends (`node::temporary`).

use super::names::{parts, qualified, target as permanent_target};
use super::{change, dependency};
use futures::future::BoxFuture;
use sql_bind::bind::Names;
use sql_catalog::catalog::store::descriptor_key;
use sql_catalog::catalog::{Descriptor, SchemaDescriptor};
use sql_catalog::privilege::Object;
use sql_runtime::access::ExecContext;
use sql_syntax::words::{OnCommit, Privileges};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use txn::LockMode;

/// The schema and name of a new relation.
pub(super) async fn target(
    name: &ObjectName,
    is_temporary: bool,
    cx: &mut ExecContext<'_>,
) -> Result<(Oid, String)> {
    let (schema, last) = qualified(parts(name)?, cx)?;
    let own = cx.info.temporary_schema_name();
    let names_own = match &schema {
        Some(schema) => schema == "pg_temp" || *schema == own,
        None => cx.info.search_path.first() == Some(&Oid::PG_TEMP),
    };
    if !is_temporary && !names_own {
        return permanent_target(name, cx);
    }
    if cx.info.security_context.is_restricted() {
        let message = "cannot create temporary table within security-restricted operation";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    if schema.is_some() && !names_own {
        return Err(SqlError::new(
            SqlState::INVALID_TABLE_DEFINITION,
            "cannot create temporary relation in non-temporary schema",
        ));
    }
    Ok((own_schema(cx).await?, last))
}

async fn own_schema(cx: &mut ExecContext<'_>) -> Result<Oid> {
    if let Some(schema) = cx.info.temporary_schema(cx.txn.catalog().snapshot()) {
        // The meta leader may take it for an orphan if the session has just moved.
        let key = descriptor_key(cx.info.database, schema).into();
        change::lock(cx, &key, LockMode::KeyShare).await?;
        change::require_seen(cx, &key).await?;
        return Ok(schema);
    }
    require_temporary(cx)?;
    let oid = cx.node.next_oid().await?;
    let schema = SchemaDescriptor {
        oid,
        database: cx.info.database,
        name: cx.info.temporary_schema_name(),
        owner: Oid::BOOTSTRAP_ROLE,
        ..Default::default()
    };
    change::create(cx, Descriptor::Schema(schema)).await?;
    Ok(oid)
}

/// Fails with 42501 without TEMPORARY on the database.
fn require_temporary(cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let object = catalog.get(cx.info.database).and_then(|database| Object::of(database));
    if object
        .is_none_or(|o| o.effective_privileges(catalog, cx.info.role).held.contains(Privileges::TEMPORARY))
    {
        return Ok(());
    }
    let message =
        format!("permission denied to create temporary tables in database \"{}\"", cx.info.database_name);
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// DISCARD TEMP: the schema goes with all it holds.
pub fn discard<'a>(cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let catalog = cx.txn.catalog().snapshot();
        let Some(schema) = cx.info.temporary_schema(catalog) else { return Ok(()) };
        let all = dependency::all_of(catalog, &[dependency::Object::Whole(schema)]);
        // A read-only transaction may do this too: poolers reset sessions whatever their settings are.
        let options = cx.txn.options();
        cx.txn.set_options(txn::TxnOptions { access: txn::Access::ReadWrite, ..options })?;
        let removed = super::drop::remove(all, cx).await;
        cx.txn.set_options(options).and(removed)
    })
}

/// Runs the ON COMMIT actions of temporary tables: deletes their rows or drops them.
pub fn at_commit<'a>(cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let catalog = cx.txn.catalog().snapshot();
        let Some(schema) = cx.info.temporary_schema(catalog) else { return Ok(()) };
        if !cx.txn.catalog().changes().is_empty() {
            reject_lasting_users(schema, cx)?;
        }
        let tables = catalog.relations_in(schema).filter_map(|d| match &**d {
            Descriptor::Table(table) => Some((table.oid, table.on_commit)),
            _ => None,
        });
        let mut tables: Vec<(Oid, OnCommit)> =
            tables.filter(|(_, what)| *what != OnCommit::PreserveRows).collect();
        // A table that goes takes those below it along.
        tables.sort_by_key(|(_, what)| *what == OnCommit::Drop);
        for (table, what) in tables {
            match what {
                OnCommit::Drop => {
                    let all =
                        dependency::all_of(cx.txn.catalog().snapshot(), &[dependency::Object::Whole(table)]);
                    Box::pin(super::drop::remove(all, cx)).await?;
                }
                _ => {
                    reject_preserved_references(table, cx)?;
                    let codec = super::rewrite::codec(cx, table)?;
                    // All rows are of this transaction: most often they are still with it.
                    cx.txn.open(cx.node).forget_writes(&codec.storage_span());
                    if !Box::pin(super::rewrite::is_empty(cx, &codec)).await? {
                        Box::pin(super::truncate::empty(cx, table)).await?;
                    }
                }
            }
        }
        Ok(())
    })
}

/// Reports 0A000 for a permanent object that uses a function, type or sequence of the session: nobody would drop it along with
/// them.
fn reject_lasting_users(schema: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let others = catalog
        .relations_in(schema)
        .filter(|found| matches!(***found, Descriptor::Composite(_) | Descriptor::Sequence(_)));
    let own = catalog.functions_in(schema).chain(catalog.types_in(schema)).chain(others);
    let own: Vec<_> = own.map(|found| dependency::Object::Whole(found.oid())).collect();
    let lasts =
        |user: &dependency::Object| catalog.get(user.home()).and_then(|home| home.schema()) != Some(schema);
    let Some(user) = dependency::all_of(catalog, &own).into_iter().map(|found| found.object).find(lasts)
    else {
        return Ok(());
    };
    let user = dependency::describe(&Names { catalog, session: cx.info }, user);
    Err(SqlError::not_built("a permanent object that depends on a temporary one")
        .with_detail(format!("This concerns {user}.")))
}

/// Reports 0A000 for a table that is emptied while one that refers to it keeps its rows.
fn reject_preserved_references(table: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let mut children = cx.txn.catalog().snapshot().referencing(table);
    match children.any(|child| child.on_commit == OnCommit::PreserveRows) {
        true => Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "unsupported ON COMMIT and foreign key combination",
        )),
        false => Ok(()),
    }
}
