//! Rows and index entries made from existing rows, into storage that is new: sorted and written in bulk.

use sql_catalog::txn_error;
use sql_exec::write::first_taken;
use sql_plan::table::could_not_create;
use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result};
use txn::{Load, RunWrite};

/// Fills the primary storage or indexes of a table, each under a number of the caller's.
pub(super) struct Filler {
    load: Load,
    /// The index that each number represents.
    indexes: Vec<Oid>,
    /// What is added to the numbers of `push`.
    first: usize,
}

impl Filler {
    pub(super) fn new(cx: &ExecContext<'_>, indexes: Vec<Oid>) -> Filler {
        Filler { load: Load::new(&cx.node.db, indexes.len()), indexes, first: 0 }
    }

    /// Where it fills several tables: the numbers of `push` count from `first` on.
    pub(super) fn count_from(&mut self, first: usize) {
        self.first = first;
    }

    /// Adds a key; an exclusive one must come only once.
    pub(super) fn push(&mut self, index: usize, key: &[u8], value: &[u8], exclusive: bool) {
        let index = self.first + index;
        let unique = exclusive.then_some(self.indexes[index].0);
        self.load.push(index, RunWrite { key, row: value, unique, mark: 0 });
    }

    /// Must be called between blocks of rows.
    pub(super) async fn write_if_full(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.check()?;
        if self.load.is_full() {
            self.reject_duplicates(cx).await?;
            self.load.write(cx.txn.open(cx.node)).await.map_err(txn_error)?;
        }
        Ok(())
    }

    pub(super) async fn finish(mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        self.reject_duplicates(cx).await?;
        self.load.finish(cx.txn.open(cx.node)).await.map_err(txn_error)
    }

    /// Reports 23505 for a key that came before, in this run or an earlier one.
    async fn reject_duplicates(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        self.load.sort().await.map_err(txn_error)?;
        let view = cx.txn.fresh_view(cx.node).await?;
        match first_taken(&view, self.load.run(), u64::MAX).await? {
            None => Ok(()),
            Some(write) => {
                let catalog = cx.txn.catalog().snapshot();
                Err(could_not_create(catalog, Oid(write.unique.unwrap_or_default()), write.key))
            }
        }
    }
}
