//! The two sides of a foreign key where tables are partitioned: the leaves that a key's rows can be in.
//!
//! A statement has locked the partitioned table. A leaf is locked when it is first looked into; if its schema is then no longer
//! the one that the statement knows, the search restarts by the newest catalog.

use super::constraint::reject_moved;
use super::key_value::as_key;
use smallvec::SmallVec;
use sql_catalog::catalog::store::{descriptor_key, name_key};
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor};
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::plan::{ForeignKeyPlan, TableRead};
use sql_plan::table::{Partitions, TableCodec};
use sql_runtime::access::newest::catch_up;
use sql_runtime::access::{ExecContext, lock_relation};
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::{Arc, OnceLock};
use txn::{Key, LatestSource, LockObject, TableMode, WaitPolicy};

/// A table that stores rows, and the positions of a foreign key's columns in it.
#[derive(Clone, Copy)]
pub(super) struct Side<'s> {
    pub(super) codec: &'s Arc<TableCodec>,
    pub(super) columns: &'s [usize],
    key: &'s ForeignKeyPlan,
    is_referenced: bool,
}

impl<'s> Side<'s> {
    pub(super) fn referencing(key: &'s ForeignKeyPlan) -> Self {
        Side { codec: &key.child, columns: &key.child_columns, key, is_referenced: false }
    }

    pub(super) fn referenced(key: &'s ForeignKeyPlan) -> Self {
        Side { codec: &key.parent, columns: &key.parent_columns, key, is_referenced: true }
    }

    /// Whether the referencing and the referenced column at a position of the key have the type `character`.
    fn padded(&self, at: usize) -> [bool; 2] {
        [Side::referencing(self.key), Side::referenced(self.key)]
            .map(|side| side.codec.column_type(side.columns[at]).oid == Oid::BPCHAR)
    }

    /// Converts either side's value at a position of the key to `ty`. Returns `None` if no value here is equal to it.
    pub(super) fn value(&self, at: usize, value: &Datum, ty: Oid) -> Option<Datum> {
        match value {
            Datum::Text(text) if self.is_referenced && self.loses_padding(at, value) => {
                Some(Datum::text(text.trim_end_matches(' ')))
            }
            _ => as_key(value, ty),
        }
    }

    /// Converts a key to the types of the columns. Returns `None` if no row here can have it.
    pub(super) fn values(&self, key: &[Datum]) -> Option<Vec<Datum>> {
        let value = |(at, (column, value)): (usize, (&usize, &Datum))| {
            self.value(at, value, self.codec.column_type(*column).oid)
        };
        self.columns.iter().zip(key).enumerate().map(value).collect()
    }

    /// Where the read of its rows by a key is kept, unless it is a leaf, lacks a column, or has a partial index, which may hold for
    /// some keys only.
    pub(super) fn kept_read(&self) -> Option<&'s OnceLock<Arc<TableRead>>> {
        let is_whole = Arc::ptr_eq(self.codec, &self.key.child) && self.columns == self.key.child_columns;
        let is_kept = is_whole
            && !self.is_referenced
            && self.codec.indexes.iter().all(|index| index.predicate.is_none());
        is_kept.then_some(&self.key.referring)
    }

    /// Whether the cast from `character` to the referenced type would remove trailing spaces of the value. No row can refer to
    /// such a value of the referenced column.
    pub(super) fn loses_padding(&self, at: usize, value: &Datum) -> bool {
        matches!(value, Datum::Text(text) if text.ends_with(' ')) && self.padded(at) == [true, false]
    }

    /// Whether the column is compared as `character` without being one. Several of its values then refer to the same key, so
    /// neither an index nor a partition bound finds them.
    pub(super) fn ignores_padding(&self, at: usize) -> bool {
        !self.is_referenced && self.padded(at) == [false, true]
    }

    /// The side without its last column.
    pub(super) fn without_period(self) -> Self {
        Side { columns: &self.columns[..self.columns.len() - 1], ..self }
    }
}

/// A side that no plan has.
pub(super) struct Leaf<'s> {
    above: Side<'s>,
    pub(super) codec: Arc<TableCodec>,
    columns: SmallVec<usize, 4>,
}

impl<'s> Leaf<'s> {
    /// What represents a side in a child table.
    pub(super) fn new(catalog: &CatalogSnapshot, side: Side<'s>, child_table: Oid) -> Result<Leaf<'s>> {
        if side.codec.table.oid == child_table {
            return Ok(Leaf { above: side, codec: side.codec.clone(), columns: side.columns.into() });
        }
        let codec = TableCodec::of(catalog, child_table)?;
        let position = |at: &usize| {
            let column = codec.table.column_named(&side.codec.table.columns[*at].name);
            column.map(|column| column.number as usize - 1).ok_or_else(SqlError::schema_changed)
        };
        Ok(Leaf { above: side, columns: side.columns.iter().map(position).collect::<Result<_>>()?, codec })
    }

    pub(super) fn side(&self) -> Side<'_> {
        Side { codec: &self.codec, columns: &self.columns, ..self.above }
    }
}

/// The partitions of a table that may have rows with a key's values.
enum Candidates {
    Only(Option<Oid>),
    /// The partition key has other columns.
    All,
}

fn candidates(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    side: Side<'_>,
    key: &[&Datum],
) -> Result<Candidates> {
    let partitions = Partitions::of(catalog, table.oid)?;
    let columns = table.partitioned.iter().flat_map(|key| &key.columns);
    let mut values: SmallVec<Datum, 2> = SmallVec::new();
    for (column, part) in columns.zip(&partitions.parts) {
        let name = table.column(column.column).map(|column| &column.name);
        let at = side.columns.iter().position(|at| Some(&side.codec.table.columns[*at].name) == name);
        let Some(at) = at.filter(|at| !side.ignores_padding(*at)) else { return Ok(Candidates::All) };
        let Some(value) = side.value(at, key[at], part.ty.oid) else { return Ok(Candidates::Only(None)) };
        values.push(value);
    }
    let session = partitions.has_user_hash().then(SessionInfo::neutral);
    let eval =
        session.as_ref().map(|session| EvalContext { call: CallContext::new(session, catalog), params: &[] });
    partitions.find(eval.as_ref(), &values).map(Candidates::Only)
}

/// The leaf that has the referenced row, if any has. A unique key has the columns of all partition keys.
pub(super) fn referenced_leaf<'r>(
    catalog: &CatalogSnapshot,
    reference: &'r ForeignKeyPlan,
    key: &[&Datum],
) -> Result<Option<Leaf<'r>>> {
    let mut oid = reference.key.referenced_table;
    loop {
        let table = catalog.table(oid).ok_or_else(SqlError::schema_changed)?;
        if table.partitioned.is_none() {
            return Leaf::new(catalog, Side::referenced(reference), oid).map(Some);
        }
        match candidates(catalog, table, Side::referenced(reference), key)? {
            Candidates::Only(Some(partition)) => oid = partition,
            Candidates::Only(None) => return Ok(None),
            Candidates::All => return Err(SqlError::internal("a unique key without the partition key")),
        }
    }
}

/// As `referenced_leaf`, by the transaction's catalog afterwards. The leaf's schema stays.
pub(super) async fn enter_referenced<'r>(
    reference: &'r ForeignKeyPlan,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Option<Leaf<'r>>> {
    loop {
        let catalog = cx.txn.catalog().snapshot();
        let known = catalog.version;
        let Some(leaf) = referenced_leaf(catalog, reference, key)? else { return Ok(None) };
        match enter(&leaf.codec.table, cx).await {
            Err(changed) if changed.needs_new_plan() => drop(catch_up(known, cx).await?),
            entered => return entered.map(|()| Some(leaf)),
        }
    }
}

/// The leaves of the referencing table that may have rows with a key, oldest first, by the transaction's catalog afterwards.
/// Their schemas stay.
pub(super) async fn enter_referencing(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Oid>> {
    loop {
        let known = cx.txn.catalog().snapshot().version;
        match referencing_leaves(reference, key, cx).await {
            Err(changed) if changed.needs_new_plan() => drop(catch_up(known, cx).await?),
            leaves => return leaves,
        }
    }
}

/// Fails if one of them has changed, or has come, since the catalog was read.
async fn referencing_leaves(
    reference: &ForeignKeyPlan,
    key: &[&Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Oid>> {
    let catalog = cx.txn.catalog().shared().clone();
    let (mut open, mut leaves) = (vec![reference.child.table.oid], vec![]);
    while let Some(oid) = open.pop() {
        let Some((found, table)) = catalog.get(oid).zip(catalog.table(oid)) else { continue };
        if table.partitioned.is_none() {
            enter(table, cx).await?;
            leaves.push(oid);
            continue;
        }
        reject_newer(name_key(found)?.into(), cx).await?;
        let side = Side::referencing(reference);
        match candidates(
            &catalog,
            table,
            if reference.key.has_period { side.without_period() } else { side },
            key,
        )? {
            Candidates::Only(partition) => open.extend(partition),
            Candidates::All => open.extend(catalog.children(oid).map(|partition| partition.oid)),
        }
    }
    leaves.sort_unstable();
    Ok(leaves)
}

/// Keeps the schema of a leaf as the statement knows it, until the transaction ends.
async fn enter(table: &TableDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    let object = LockObject::Table { database: table.database.0, table: table.oid.0 };
    if !cx.txn.open(cx.node).try_lock_table(object, TableMode::RowShare) {
        let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
        lock_relation(cx, &table.name, object, TableMode::RowShare, wait).await?;
    }
    reject_newer(descriptor_key(table.database, table.oid).into(), cx).await?;
    reject_moved(cx.txn.catalog().snapshot(), table, cx)
}

async fn reject_newer(row: Key, cx: &mut ExecContext<'_>) -> Result<()> {
    let known = cx.txn.catalog().snapshot().version;
    match cx.txn.open(cx.node).latest(&row).await.map_err(txn_error)?.source {
        LatestSource::Committed(newest) if newest > known => Err(SqlError::schema_changed()),
        _ => Ok(()),
    }
}
