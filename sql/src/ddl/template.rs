//! CREATE DATABASE … TEMPLATE: what is in one database, made again in another. The objects keep their OIDs, as in
//! PostgreSQL: texts and descriptors name each other by them. Rows and counts get a place of their own.

use super::database::is_template;
use super::fill::Filler;
use crate::catalog::store::insert;
use crate::catalog::{
    CatalogSnapshot, DatabaseDescriptor, Descriptor, SequenceDescriptor, SequencePosition, TEMPORARY_SCHEMA,
    TableDescriptor, storage_of,
};
use crate::exec::access::ExecContext;
use crate::exec::access::large_object::store::spans as large_objects;
use crate::privilege::member::has_rights_of;
use crate::{Oid, Result, SqlError, SqlState, txn_error};
use std::sync::Arc;
use storage::engine::{Direction, Span};
use txn::{KvBlock, ReadView};

/// The database that a name of a template means: who copies it owns it.
pub(super) fn named(name: &str, cx: &ExecContext<'_>) -> Result<DatabaseDescriptor> {
    let catalog = cx.txn.catalog().snapshot();
    let found = catalog.database(name).cloned().ok_or_else(|| {
        let message = format!("template database \"{name}\" does not exist");
        SqlError::new(SqlState::INVALID_CATALOG_NAME, message)
    })?;
    if is_template(name) || has_rights_of(catalog, cx.info.role, found.owner) {
        return Ok(found);
    }
    let message = format!("permission denied to copy database \"{name}\"");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

/// Copies everything as of one moment.
pub(super) async fn copy(template: Oid, to: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    // Without this transaction's own writes: they are no part of the template.
    let view = cx.node.db.view(cx.node.db.snapshot_ts()).pinned();
    let inside = cx.node.catalog.as_of(template, view.ts());
    let inside = inside.ok_or_else(|| SqlError::internal("a template without its catalog"))?;
    // What is temporary belongs to a session there.
    let passing: Vec<Oid> =
        inside.schemas().filter(|(name, _)| name.starts_with(TEMPORARY_SCHEMA)).map(|(_, oid)| oid).collect();
    let is_passing = |object: &Descriptor| {
        passing.contains(&object.oid()) || object.schema().is_some_and(|schema| passing.contains(&schema))
    };
    let lasting = |object: &&Arc<Descriptor>| object.database() == template && !is_passing(object);
    let mut objects: Vec<_> = inside.objects().filter(lasting).collect();
    objects.sort_unstable_by_key(|object| object.oid());
    for object in objects {
        let copied = match &**object {
            Descriptor::Table(table) => Descriptor::Table(copy_rows(table, &view, cx).await?),
            Descriptor::Sequence(sequence) => Descriptor::Sequence(copy_count(sequence, &view, cx).await?),
            Descriptor::Successor(_) => return Err(is_being_changed(&inside, template)),
            other => other.clone(),
        };
        let copied = copied.in_database(to);
        insert(cx.txn.write(cx.node, "CREATE DATABASE")?, &copied)?;
        cx.txn.catalog_mut().put_elsewhere(copied);
    }
    for (from, to) in large_objects(template).iter().zip(large_objects(to)) {
        copy_span(from, &to, vec![Oid::NONE], &view, cx).await?;
    }
    Ok(())
}

/// Rows and index entries differ from the template's in nothing but the storage that their keys begin with.
async fn copy_rows(
    table: &TableDescriptor,
    view: &ReadView,
    cx: &mut ExecContext<'_>,
) -> Result<TableDescriptor> {
    let mut copied = table.clone();
    copied.storage_id = u64::from(cx.node.next_oid().await?.0);
    let (from, to): (Span, Span) = (storage_of(table), storage_of(&copied));
    copy_span(&from, &to, vec![table.oid], view, cx).await?;
    Ok(copied)
}

/// Copies what lies in a span to one that begins otherwise.
async fn copy_span(
    from: &Span,
    to: &Span,
    indexes: Vec<Oid>,
    view: &ReadView,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut filler = Filler::new(cx, indexes);
    let mut scan = view.scan(from.clone(), Direction::Forward);
    let (mut block, mut key) = (KvBlock::default(), vec![]);
    while scan.next_block(1024, 1 << 20, &mut block).await.map_err(txn_error)? {
        for (old, row) in block.iter() {
            key.clear();
            key.extend_from_slice(&to.lo);
            key.extend_from_slice(&old[from.lo.len()..]);
            filler.push(0, &key, row, false);
        }
        filler.write_if_full(cx).await?;
    }
    filler.finish(cx).await
}

async fn copy_count(
    sequence: &SequenceDescriptor,
    view: &ReadView,
    cx: &mut ExecContext<'_>,
) -> Result<SequenceDescriptor> {
    let now = cx.node.sequences.state(view, sequence).await?;
    let state = cx.node.next_oid().await?;
    let position = Some(SequencePosition { state, last: now.last, called: now.called });
    Ok(SequenceDescriptor { position, ..sequence.clone() })
}

/// A job is at work in the template.
fn is_being_changed(inside: &CatalogSnapshot, template: Oid) -> SqlError {
    let name = inside.get(template).map_or("", |database| database.name()).to_owned();
    let message = format!("source database \"{name}\" is being accessed by other users");
    SqlError::new(SqlState::OBJECT_IN_USE, message)
}
