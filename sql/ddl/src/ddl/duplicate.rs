//! Objects recreated from a `DataSnapshot`, which is a view of this store (`template`) or a backup (`restore`). Rows and
//! sequence values get new storage.

use super::fill::Filler;
use sql_catalog::catalog::keys::{index_prefixes, out_of_line_prefix};
use sql_catalog::catalog::store::insert;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, SequenceDescriptor, SequencePosition, TableDescriptor, storage_of,
};
use sql_catalog::txn_error;
use sql_runtime::access::ExecContext;
use sql_state::shared::SequenceState;
use sql_state::shared::backups::DataSnapshot;
use sql_types::{Oid, Result};
use storage::engine::Span;
use storage::key::table_prefix;
use txn::KvBlock;

/// The objects of a database, oldest first, without what is temporary: that belongs to a session.
pub(super) fn lasting(catalog: &CatalogSnapshot) -> Vec<&Descriptor> {
    let place = |object: &Descriptor| match object {
        Descriptor::Schema(schema) => Some(schema.oid),
        other => other.schema(),
    };
    let is_passing = |object: &Descriptor| place(object).is_some_and(|schema| catalog.is_temporary(schema));
    let all = catalog.objects().map(|object| &**object);
    let mut objects: Vec<_> =
        all.filter(|object| object.database() == catalog.database && !is_passing(object)).collect();
    // A copy of a subscription would take the changes of the original's slot.
    objects.retain(|object| !matches!(object, Descriptor::Subscription(_)));
    objects.sort_unstable_by_key(|object| object.oid());
    objects
}

/// Of a database that this transaction has made: only the shared objects.
pub(super) fn empty_catalog(database: Oid, cx: &ExecContext<'_>) -> CatalogSnapshot {
    let shared = cx.txn.catalog().snapshot().objects().filter(|object| object.database() == Oid::NONE);
    CatalogSnapshot::of(database, shared.map(|object| Descriptor::clone(object)))
}

/// Adds an object to a database that this transaction has made.
pub(super) fn add_elsewhere(object: Descriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    insert(cx.txn.write(cx.node, "CREATE DATABASE")?, &object)?;
    cx.txn.catalog_mut().put_elsewhere(object);
    Ok(())
}

/// Copies the rows of a table, and the entries of the indexes that `catalog` has for it, to the storage of `to`.
pub(super) async fn copy_rows(
    data_snapshot: &dyn DataSnapshot,
    (catalog, from): (&CatalogSnapshot, &TableDescriptor),
    to: &TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    copy_span(data_snapshot, &storage_of(from), &prefixes_of(catalog, from), &storage_of(to), cx).await
}

/// Of a table's rows, the entries of its indexes, and its out-of-line values.
pub(super) fn prefixes_of(catalog: &CatalogSnapshot, table: &TableDescriptor) -> Vec<Vec<u8>> {
    let indexes = catalog.indexes_of(table.oid).flat_map(|index| index_prefixes(table, index));
    std::iter::once(table_prefix(table.storage_id, 0))
        .chain(indexes)
        .chain([out_of_line_prefix(table)])
        .collect()
}

/// Copies the keys of a span that begin as one of `wanted` does to a span that begins otherwise. Each of `wanted` must lie
/// within one index: a load finds where it has written from the first and last key under each number.
pub(super) async fn copy_span(
    data_snapshot: &dyn DataSnapshot,
    from: &Span,
    wanted: &[Vec<u8>],
    to: &Span,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut filler = Filler::new(cx, vec![Oid::NONE; wanted.len()]);
    let mut scan = data_snapshot.scan(from.clone());
    let (mut block, mut key) = (KvBlock::default(), vec![]);
    while scan.next_block(&mut block).await? {
        for (old, row) in block.iter() {
            let Some(index) = wanted.iter().position(|start| old.starts_with(start)) else { continue };
            key.clear();
            key.extend_from_slice(&to.lo);
            key.extend_from_slice(&old[from.lo.len()..]);
            filler.push(index, &key, row, false);
        }
        filler.write_if_full(cx).await?;
    }
    filler.finish(cx).await?;
    // Short tables go through the transaction's buffer, and there may be thousands of them.
    cx.txn.open(cx.node).spill_if_needed().await.map_err(txn_error)
}

/// Lets a sequence count on from `state`, by itself.
pub(super) async fn count_from(
    sequence: &mut SequenceDescriptor,
    SequenceState { last, called }: SequenceState,
    cx: &ExecContext<'_>,
) -> Result<()> {
    sequence.position = Some(SequencePosition { state: cx.node.next_oid().await?, last, called });
    Ok(())
}
