//! LOCK TABLE.

use super::relation;
use rustc_hash::FxHashSet;
use sql_bind::bind::bind_view_neutrally;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor, ViewDescriptor};
use sql_catalog::ir::FromKind;
use sql_catalog::privilege::Object;
use sql_catalog::privilege::object::denied;
use sql_runtime::access::{ExecContext, lock_relation, newest};
use sql_syntax::LockTable;
use sql_syntax::words::Privileges;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{LockObject, TableMode, WaitPolicy};

/// Locks the tables in order. Each name is resolved just before locking, in the newest catalog if the transaction
/// `sees_newest`. The privilege on a table covers its descendants.
pub(crate) async fn lock_tables(lock: &LockTable, sees_newest: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let wait =
        if lock.nowait { WaitPolicy::NoWait } else { WaitPolicy::Wait { timeout: cx.info.lock_timeout() } };
    for (name, only) in &lock.tables {
        let mut locked = FxHashSet::default();
        // While a table is waited for, its name may go to another, and it may get children.
        loop {
            if sees_newest {
                newest::renew(cx);
            }
            let mut missing = relations_to_lock(name, *only, lock.mode, cx)?;
            missing.retain(|it| locked.insert(it.oid));
            if missing.is_empty() {
                break;
            }
            for table in &missing {
                let object = LockObject::Table { database: table.database.0, table: table.oid.0 };
                lock_relation(cx, &table.name, object, lock.mode, wait).await?;
                cx.txn.note_lock(cx.node, table.oid, TableMode::AccessShare);
            }
        }
    }
    Ok(())
}

/// A view is represented as a table here.
fn relations_to_lock(
    name: &[String],
    only: bool,
    mode: TableMode,
    cx: &ExecContext<'_>,
) -> Result<Vec<TableDescriptor>> {
    let (catalog, role) = (cx.txn.catalog().snapshot(), cx.info.role);
    let found = relation(catalog, cx.info, name)?;
    if !matches!(*found, Descriptor::Table(_) | Descriptor::View(_)) {
        return Err(cannot_lock(&found));
    }
    require_lock(catalog, role, &found, mode)?;
    match &*found {
        Descriptor::View(view) => beneath(catalog, role, view, mode),
        Descriptor::Table(table) if only => Ok(vec![table.clone()]),
        table => Ok(catalog.partition_tree(table.oid()).into_iter().cloned().collect()),
    }
}

/// A view, and the views and tables that it reads, however deep. Each needs the privilege of the view that names it.
fn beneath(
    catalog: &CatalogSnapshot,
    caller: Oid,
    view: &ViewDescriptor,
    mode: TableMode,
) -> Result<Vec<TableDescriptor>> {
    let (mut all, mut open, mut seen) = (vec![], vec![view], FxHashSet::default());
    while let Some(view) = open.pop() {
        all.push(view.as_table());
        for relation in view.query.relations.iter().filter_map(|relation| catalog.get(relation.oid)) {
            match &**relation {
                Descriptor::View(inner) => open.extend(seen.insert(inner.oid).then_some(inner)),
                Descriptor::Table(table) if table.is_base_table() => {
                    match catalog.heads_partition_tree(table) && reads_descendants(catalog, view, table.oid)?
                    {
                        true => all.extend(catalog.partition_tree(table.oid).into_iter().cloned()),
                        false => all.push(table.clone()),
                    }
                }
                _ => continue,
            }
            require_lock(catalog, view.acts_as(caller), relation, mode)?;
        }
    }
    Ok(all)
}

/// Whether a view names a table without ONLY.
fn reads_descendants(catalog: &CatalogSnapshot, view: &ViewDescriptor, table: Oid) -> Result<bool> {
    let mut found = false;
    bind_view_neutrally(catalog, &view.query)?.for_each_query(0, &mut |query, _| {
        found |= query
            .ranges
            .iter()
            .any(|entry| matches!(&entry.kind, FromKind::PartitionTree(it) if it.oid() == table));
    });
    Ok(found)
}

/// 42501 for a role that has none of the privileges that a mode is for.
fn require_lock(catalog: &CatalogSnapshot, role: Oid, table: &Descriptor, mode: TableMode) -> Result<()> {
    let changes = Privileges::UPDATE.with(Privileges::DELETE).with(Privileges::TRUNCATE);
    let any = match mode {
        TableMode::AccessShare => Privileges::SELECT,
        TableMode::RowExclusive => changes.with(Privileges::INSERT),
        _ => changes,
    };
    match Object::of(table) {
        Some(object)
            if !object
                .effective_privileges(catalog, role)
                .held
                .intersects(any.with(Privileges::MAINTAIN)) =>
        {
            Err(denied(object.kind, table.name()))
        }
        _ => Ok(()),
    }
}

fn cannot_lock(other: &Descriptor) -> SqlError {
    let kind = match other {
        Descriptor::Index(_) => "indexes",
        Descriptor::Sequence(_) => "sequences",
        _ => "this kind of relation",
    };
    let message = format!("cannot lock relation \"{}\"", other.name());
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
        .with_detail(format!("This operation is not supported for {kind}."))
}
