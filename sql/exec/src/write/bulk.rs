//! Many new rows of one statement, written in bulk: gathered in runs, compared with what is there in key order, and written
//! bypassing the transaction's buffer.
//!
//! Unique keys are locked in bulk (`txn::Load::bulk_lock`): the statement waits for any transaction that is writing one. What the
//! rows refer to is looked up at the end (`references`), as PostgreSQL does.

use super::{Hold, References, exclusion};
use rustc_hash::FxHashMap;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{ForeignKeyPlan, ModifyPlan};
use sql_plan::table::{IndexCodec, RowEncoder, TableCodec, duplicate_key};
use sql_runtime::access::out_of_line::move_out;
use sql_runtime::access::{AscendingSearch, ExecContext, Timing};
use sql_runtime::capture::{is_captured, log_row};
use sql_syntax::words::TriggerEvent;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use txn::{Key, Load, ReadView, Run, RunWrite, TxnDb};

/// Rows of one table, or of many partitions.
pub struct BulkRows {
    load: Load,
    tables: Vec<Loaded>,
    /// Of each table among `tables`.
    places: FxHashMap<Oid, usize>,
    /// The place of the table that got the last row.
    last: usize,
    /// Rows that exclusion constraints look at when they are written: their table's place, key and row number.
    watched: Vec<(usize, Key, u64)>,
    row: Vec<u8>,
    /// Logged changes have gone into the write buffer since its size was checked.
    has_logged: bool,
}

/// A table that gets rows.
struct Loaded {
    codec: Arc<TableCodec>,
    /// The number of its rows in the load; those of its indexes and of its out-of-line values follow.
    number: usize,
    foreign_keys: Vec<Arc<ForeignKeyPlan>>,
    references: References,
    key: Vec<u8>,
}

/// A key that exists already, and the row number of the row that brought it again.
pub struct Taken {
    pub mark: u64,
    pub error: SqlError,
}

impl BulkRows {
    pub fn new(db: &TxnDb) -> BulkRows {
        let (tables, places, watched) = Default::default();
        BulkRows { load: Load::new(db, 0), tables, places, last: 0, watched, row: vec![], has_logged: false }
    }

    /// Whether each key that is found taken is a violation. Under a deferred constraint it may yet be freed, and an orphan
    /// only has to be removed.
    pub fn can_check(codec: &TableCodec, cx: &ExecContext<'_>) -> bool {
        !codec.indexes.iter().any(|index| index.unique && (index.may_have_orphans || is_deferred(index, cx)))
    }

    /// Makes a table the one that `gather` gives rows to.
    pub fn switch_to(&mut self, db: &TxnDb, modify: &ModifyPlan) {
        let table = modify.codec.table.oid;
        if self.tables.get(self.last).is_some_and(|last| last.codec.table.oid == table) {
            return;
        }
        self.last = *self.places.entry(table).or_insert(self.tables.len());
        if self.last == self.tables.len() {
            self.tables.push(Loaded {
                number: self.tables.last().map_or(0, |before| before.number + 2 + before.codec.indexes.len()),
                foreign_keys: modify.references.clone(),
                references: References::new(db, &modify.references, Hold::Each),
                key: modify.codec.prefix().to_vec(),
                codec: modify.codec.clone(),
            });
        }
    }

    /// As `gather_encoded`, for a row whose stored columns are set.
    pub fn gather(
        &mut self,
        cx: &mut ExecContext<'_>,
        eval: &EvalContext<'_>,
        values: &[Datum],
        row: &mut RowEncoder<'_>,
        row_id: i64,
        mark: u64,
    ) -> Result<()> {
        let mut encoded = std::mem::take(&mut self.row);
        encoded.clear();
        row.finish(&mut encoded)?;
        self.gather_encoded(cx, eval, values, &encoded, row_id, mark)?;
        self.row = encoded;
        Ok(())
    }

    /// Takes a complete row and encodes its keys. Of `values` only those count that keys are made of. Row numbers ascend; the
    /// lowest one is named in errors.
    pub fn gather_encoded(
        &mut self,
        cx: &mut ExecContext<'_>,
        eval: &EvalContext<'_>,
        values: &[Datum],
        row: &[u8],
        row_id: i64,
        mark: u64,
    ) -> Result<()> {
        let Loaded { codec, number, foreign_keys, references, key } = &mut self.tables[self.last];
        *key = codec.row_key_in(std::mem::take(key), values, row_id)?;
        let key = &*key;
        let unique = (!codec.has_row_id()).then_some(codec.table.primary_key.0);
        let shortened = move_out(codec, (key, row), |key, value| {
            let write = RunWrite { key: &key, row: &value, unique: None, mark };
            self.load.push(*number + 1 + codec.indexes.len(), write);
        })?;
        self.load.push(*number, RunWrite { key, row: shortened.as_deref().unwrap_or(row), unique, mark });
        for (at, index) in codec.indexes.iter().enumerate() {
            for entry in index.new_entries(values, codec.key_suffix(key), eval)? {
                let unique = entry.exclusive.then_some(index.oid.0);
                self.load
                    .push(*number + 1 + at, RunWrite { key: &entry.key, row: &entry.value, unique, mark });
            }
        }
        if codec.indexes.iter().any(|index| index.exclusion.is_some()) {
            self.watched.push((self.last, Key::copy_from_slice(key), mark));
        }
        if is_captured(codec, cx.txn) {
            log_row(cx, codec, TriggerEvent::Insert, [Some((&key[..], row)), None])?;
            self.has_logged = true;
        }
        references.note(foreign_keys, values, mark, eval.call.catalog)
    }

    /// Writes what has been gathered, if it is enough.
    pub async fn write_if_full(
        &mut self,
        catalog: &CatalogSnapshot,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Taken>> {
        if std::mem::take(&mut self.has_logged) {
            cx.txn.open(cx.node).spill_if_needed().await.map_err(txn_error)?;
        }
        if self.load.is_full() {
            cx.cancel.check()?;
            if let Some(taken) = self.look_for_taken(catalog, cx, u64::MAX, false).await? {
                return Ok(Some(taken));
            }
            self.load.write(cx.txn.open(cx.node)).await.map_err(txn_error)?;
            if let Some(excluded) = Box::pin(self.first_excluded(cx)).await? {
                return Ok(Some(excluded));
            }
            // What each of many tables refers to may be little, and all of it much.
            if self.tables.len() > 1 {
                for table in &mut self.tables {
                    Box::pin(table.references.check_now(&table.foreign_keys, cx)).await?;
                }
            }
        }
        if let Some(table) = self.tables.get_mut(self.last) {
            table.references.check_if_many(&table.foreign_keys, cx).await?;
        }
        Ok(None)
    }

    /// Returns the first duplicate up to a row number; nothing more is to come.
    pub async fn first_taken(
        &mut self,
        catalog: &CatalogSnapshot,
        cx: &mut ExecContext<'_>,
        upto: u64,
    ) -> Result<Option<Taken>> {
        self.look_for_taken(catalog, cx, upto, true).await
    }

    /// Sorts what has been gathered, waits for transactions that are writing one of its keys, and looks for duplicates.
    async fn look_for_taken(
        &mut self,
        catalog: &CatalogSnapshot,
        cx: &mut ExecContext<'_>,
        upto: u64,
        last: bool,
    ) -> Result<Option<Taken>> {
        self.load.sort().await.map_err(txn_error)?;
        self.load.bulk_lock(cx.txn.open(cx.node), last, cx.info.lock_timeout()).await.map_err(txn_error)?;
        let view = cx.txn.fresh_view(cx.node).await?;
        let taken = first_taken(&view, self.load.run(), upto).await?;
        Ok(taken.map(|write| {
            let index = Oid(write.unique.unwrap_or_default());
            if self
                .tables
                .iter()
                .flat_map(|table| &table.codec.indexes)
                .any(|of| of.oid == index && is_deferred(of, cx))
            {
                let error = SqlError::not_built(
                    "a bulk load of taken keys under a deferred constraint of a partition",
                );
                return Taken { mark: write.mark, error };
            }
            let error = duplicate_key(catalog, cx.info.role, index, write.key);
            let error = error.unwrap_or_else(|| SqlError::internal("duplicate key of an unknown index"));
            Taken { mark: write.mark, error }
        }))
    }

    /// After the last row: everything is written, and what it refers to is there.
    pub async fn finish(
        mut self,
        catalog: &CatalogSnapshot,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Taken>> {
        let taken = self.write_rest(catalog, cx).await?;
        if taken.is_none() {
            self.check_references(cx).await?;
        }
        Ok(taken)
    }

    /// After the last row: writes what is still gathered.
    pub(super) async fn write_rest(
        &mut self,
        catalog: &CatalogSnapshot,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Taken>> {
        if let Some(taken) = self.first_taken(catalog, cx, u64::MAX).await? {
            return Ok(Some(taken));
        }
        let load = std::mem::replace(&mut self.load, Load::new(&cx.node.db, 0));
        load.finish(cx.txn.open(cx.node)).await.map_err(txn_error)?;
        Box::pin(self.first_excluded(cx)).await
    }

    /// After `write_rest`: 23503 if a row refers to one that does not exist.
    pub(super) async fn check_references(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        for table in &mut self.tables {
            table.references.finish(&table.foreign_keys, cx).await?;
        }
        Ok(())
    }

    /// Shows the rows that were written to the exclusion constraints.
    async fn first_excluded(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<Taken>> {
        if !self.watched.is_empty() {
            self.load.settle().await.map_err(txn_error)?;
        }
        for (table, key, mark) in std::mem::take(&mut self.watched) {
            cx.cancel.check()?;
            if let Some(error) = exclusion::admit_written(cx, &self.tables[table].codec, &key).await? {
                return Ok(Some(Taken { mark, error }));
            }
        }
        Ok(None)
    }
}

fn is_deferred(index: &IndexCodec, cx: &ExecContext<'_>) -> bool {
    index.is_shared() && cx.txn.constraints.timing(index.constraint, index.deferral) == Timing::Deferred
}

/// Of a sorted run the write with the lowest row number, up to `upto`, whose key came before, or is in the view.
pub async fn first_taken<'r>(view: &ReadView, run: &'r Run, upto: u64) -> Result<Option<RunWrite<'r>>> {
    let mut first: Option<RunWrite<'_>> = None;
    for index in run.indexes() {
        let writes = run.index(index).filter(|write| write.unique.is_some() && write.mark <= upto);
        let Some(last) = writes.clone().next_back() else { continue };
        // Just behind the last key.
        let mut existing = AscendingSearch::new(view.clone(), [last.key, &[0]].concat());
        let mut before: Option<&[u8]> = None;
        for write in writes {
            // The sort is stable: of two equal keys the second one came later.
            let taken =
                before.replace(write.key) == Some(write.key) || existing.find(write.key).await?.is_some();
            if taken && first.is_none_or(|first| write.mark < first.mark) {
                first = Some(write);
            }
        }
    }
    Ok(first)
}
