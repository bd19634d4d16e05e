//! REINDEX: the entries are rebuilt, in new storage.

use super::{current, vector};
use crate::ddl::names::{self, parts};
use crate::ddl::tablespace::assign;
use crate::ddl::{change, online, rewrite, truncate};
use futures::future::BoxFuture;
use sql_catalog::catalog::{
    Descriptor, IndexDescriptor, IndexKind, IndexState, TableDescriptor, schema_name,
};
use sql_catalog::privilege::member::has_privileges_of;
use sql_plan::table::for_build;
use sql_runtime::access::{ExecContext, Steps};
use sql_syntax::ddl::Reindexed;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

pub(in crate::ddl) async fn run(
    what: Reindexed,
    name: &ObjectName,
    concurrently: bool,
    tablespace: Option<&str>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    match what {
        Reindexed::System if concurrently => {
            let message = "cannot reindex system catalogs concurrently";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        Reindexed::Database if concurrently => {
            let message = "cannot reindex system catalogs concurrently, skipping all";
            cx.warning(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        _ => {}
    }
    let Named { indexes, partitioned } = named(what, name, concurrently, cx)?;
    if what == Reindexed::Table && indexes.is_empty() && !partitioned {
        let table = parts(name)?.pop().unwrap_or_default();
        let message = format!("table \"{table}\" has no indexes to reindex");
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    }
    if let Some(tablespace) = tablespace {
        move_all(&indexes, what, tablespace, cx).await?;
    }
    for oid in indexes {
        let Some(index) = cx.txn.catalog().snapshot().index(oid).cloned() else { continue };
        // Another job is building it. If that is a REINDEX too, this index is gone when it ends.
        if concurrently && what != Reindexed::Index && index.state == IndexState::WriteOnly {
            let (schema, name) = (schema_name(cx.txn.catalog().snapshot(), index.schema), &index.name);
            let message = format!("cannot reindex invalid index \"{schema}.{name}\" concurrently, skipping");
            cx.warning(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            continue;
        }
        let table = current(cx, index.table)?;
        let index = index.rebuilt(&table, cx.txn.catalog().snapshot());
        if concurrently && what == Reindexed::Index && !index.exclusion.is_empty() {
            let message = "concurrent index creation for exclusion constraints is not supported";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        match concurrently && index.has_entries() && online::may(cx, &table, &index) {
            true => online::rebuild(cx, &table, &index).await?,
            false => rebuild(oid, cx).await?,
        }
    }
    Ok(())
}

/// The option TABLESPACE. Primary keys stay with their tables, which is an error if one is named, and
/// partitioned indexes keep their default for new parts.
async fn move_all(
    indexes: &[Oid],
    what: Reindexed,
    tablespace: &str,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    assign::admit(cx, assign::named(cx, tablespace)?).await?;
    let catalog = cx.txn.catalog().shared().clone();
    for index in indexes.iter().filter_map(|oid| catalog.index(*oid)) {
        let may_move = !index.primary || what == Reindexed::Index;
        if may_move && catalog.table(index.table).is_some_and(|table| table.partitioned.is_none()) {
            assign::move_index(cx, index, tablespace).await?;
        }
    }
    Ok(())
}

/// Rebuilds an index in this transaction.
pub(in crate::ddl) fn rebuild<'a>(oid: Oid, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let Some(old) = cx.txn.catalog().snapshot().index(oid).cloned() else { return Ok(()) };
        let (table, old_format) = (current(cx, old.table)?, old.format);
        let new = for_build(old, &table, cx.txn.catalog().snapshot())?;
        if new.has_entries() && table.partitioned.is_none() {
            return refill(new, table, cx).await;
        }
        let has_segments = new.kind() == IndexKind::Segments;
        // The index of a partitioned table has no entries, but tells the planner which entries its parts have.
        if new.format != old_format && (has_segments || new.has_entries()) {
            change::annotate(cx, Descriptor::Table(table.clone())).await?;
            change::replace(cx, Descriptor::Index(new)).await?;
        }
        if has_segments {
            // This blocks neither readers nor writers.
            change::exclude_ddl(cx, &table).await?;
            vector::build(cx, &table, oid).await?;
        }
        Ok(())
    })
}

/// Writes the entries of an index to new storage, under an exclusive lock on its table.
async fn refill(
    mut index: IndexDescriptor,
    mut table: TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    change::exclude_users(cx, &table).await?;
    let (oid, old) = (index.oid, rewrite::codec(cx, table.oid)?.index_spans(index.oid));
    index.number = table.next_index_number;
    table.next_index_number += 1;
    change::replace(cx, Descriptor::Index(index)).await?;
    change::replace(cx, Descriptor::Table(table.clone())).await?;
    rewrite::fill_index(cx, &table, oid).await?;
    for old in old {
        truncate::drop_storage(cx, old).await?;
    }
    Ok(())
}

struct Named {
    indexes: Vec<Oid>,
    /// They are those of the partitions of what was named.
    partitioned: bool,
}

fn named(what: Reindexed, name: &ObjectName, concurrently: bool, cx: &ExecContext<'_>) -> Result<Named> {
    if !matches!(what, Reindexed::Index | Reindexed::Table) {
        return Ok(Named { indexes: indexes_in(what, name, cx)?, partitioned: false });
    }
    let Some(found) = names::find(name, cx)? else {
        if concurrently && cx.info.superuser && names::system_catalog(name, cx).is_some() {
            return Err(SqlError::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "cannot reindex system catalogs concurrently",
            ));
        }
        return Err(names::no_relation(name, cx));
    };
    let (word, table, index) = match (what, &*found) {
        (Reindexed::Index, Descriptor::Index(index)) => ("index", current(cx, index.table)?, Some(index.oid)),
        (Reindexed::Table, Descriptor::Table(table)) => ("table", table.clone(), None),
        _ => {
            let wanted = if what == Reindexed::Index { "an index" } else { "a table or materialized view" };
            return Err(SqlError::new(
                SqlState::WRONG_OBJECT_TYPE,
                format!("\"{}\" is not {wanted}", found.name()),
            ));
        }
    };
    change::require_maintainer(cx, word, found.name(), &table)?;
    let (catalog, partitioned) = (cx.txn.catalog().snapshot(), table.partitioned.is_some());
    if partitioned && matches!(cx.txn.steps, Steps::One) {
        let message = format!("REINDEX {} cannot run inside a transaction block", word.to_uppercase());
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    let mut indexes = vec![];
    for relation in if partitioned { catalog.partition_tree(table.oid) } else { vec![&table] } {
        match index {
            Some(index) => indexes.extend(catalog.index_within(index, relation.oid).map(|part| part.oid)),
            None => indexes.extend(catalog.indexes_of(relation.oid).map(|index| index.oid)),
        }
    }
    Ok(Named { indexes, partitioned })
}

/// The indexes of a schema or the database, whose owner need not own the tables in it.
fn indexes_in(what: Reindexed, name: &ObjectName, cx: &ExecContext<'_>) -> Result<Vec<Oid>> {
    let catalog = cx.txn.catalog().snapshot();
    let maintains_all =
        has_privileges_of(catalog, cx.info.role, sql_catalog::catalog::RoleDescriptor::MAINTAIN);
    let mut within: Vec<Oid> = match what {
        Reindexed::Schema => {
            let schema = names::schema_named(&parts(name)?.join("."), cx)?;
            if let Some(Descriptor::Schema(schema)) = catalog.get(schema).map(|found| &**found)
                && !maintains_all
            {
                change::require_owner(cx, "schema", &schema.name, schema.owner)?;
            }
            catalog
                .relations_in(schema)
                .filter(|found| matches!(&***found, Descriptor::Index(_)))
                .map(|i| i.oid())
                .collect()
        }
        _ => {
            let name =
                if name.0.is_empty() { cx.info.database_name.to_string() } else { parts(name)?.join(".") };
            let database = catalog.database(&name).filter(|database| database.oid == catalog.database);
            let Some(database) = database else {
                let message = "can only reindex the currently open database";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            };
            if !maintains_all {
                change::require_owner(cx, "database", &name, database.owner)?;
            }
            // System catalogs are generated from descriptors: they have no indexes.
            let found = catalog.objects().filter(|_| what == Reindexed::Database);
            found.filter(|found| matches!(&***found, Descriptor::Index(_))).map(|index| index.oid()).collect()
        }
    };
    within.sort_unstable();
    Ok(within)
}
