//! Stores a sorted run of a unique index while its table has writers.
//!
//! Writers do not see the run's keys between its snapshot and its load. One of them can give such a key to another row, and
//! its newer version then hides the run's entry, even after that row has gone again. So a run takes three steps:
//!
//! 1. `duplicate_key` checks it against the index at its snapshot.
//! 2. It is loaded while no transaction writes the table (`stop_writers`). Every later writer sees its keys.
//! 3. If the index has changed since the snapshot, `repair` indexes the rows whose entries are hidden, as transactions do.
//!
//! The job's record moves on only after step 3. A job that is interrupted earlier reads the same rows again.

use super::super::build::{begin, table_of};
use super::{BLOCK, Filler, behind};
use sql_catalog::txn_error;
use sql_runtime::access::AscendingSearch;
use sql_state::shared::JobRecord;
use sql_types::Result;
use std::time::Duration;
use txn::{Key, ReadView, Run, RunWrite, TableMode, Transaction, WaitPolicy};

/// New writers queue for at most this long before a load. Beside longer transactions, the job stores no runs.
const MAX_WRITER_WAIT: Duration = Duration::from_millis(100);

/// Returns a unique key that two rows of a sorted run have, or that another row has in `view`. `may_exist` sees each key, and can
/// save its lookup.
pub(super) async fn duplicate_key(
    view: &ReadView,
    run: &Run,
    mut may_exist: impl FnMut(&[u8]) -> bool,
) -> Result<Option<Vec<u8>>> {
    let Some(mut index) = search(view, run) else { return Ok(None) };
    let mut previous = None;
    for write in unique_writes(run) {
        // A writer, or an interrupted run, may have stored the row's own entry.
        if previous.replace(write.key) == Some(write.key)
            || may_exist(write.key) && index.find(write.key).await?.is_some_and(|row| row != write.row)
        {
            return Ok(Some(write.key.to_vec()));
        }
    }
    Ok(None)
}

impl Filler<'_> {
    /// Returns a transaction that keeps writers out of the table. `None`: the open ones take too long.
    pub(super) async fn stop_writers(&self, record: &JobRecord) -> Result<Option<Transaction>> {
        let (table, timeout) = (table_of(record), Some(MAX_WRITER_WAIT));
        let locked = async {
            // This wait blocks nobody, and shows whether the next one is likely to succeed.
            self.locks.await_holders(table, TableMode::Share, timeout, |_| {}).await?;
            let mut txn = begin(self.locks);
            txn.lock_table(table, TableMode::Share, WaitPolicy::Wait { timeout }).await.map(|()| txn)
        };
        match locked.await {
            Ok(txn) => Ok(Some(txn)),
            Err(txn::Error::LockTimeout { .. } | txn::Error::Deadlock { .. }) => Ok(None),
            Err(error) => Err(txn_error(error)),
        }
    }

    /// Indexes the rows of a stored run whose entries `view` does not show. Fails with 23505 if another row has the key of one.
    pub(super) async fn repair(&self, view: &ReadView, run: &Run) -> Result<()> {
        let Some(mut index) = search(view, run) else { return Ok(()) };
        let mut rows = vec![];
        for write in unique_writes(run) {
            if index.find(write.key).await?.is_none_or(|row| row != write.row) {
                rows.push(Key::from(self.codec.key_from_suffix(write.row)));
            }
        }
        drop(index);
        for block in rows.chunks(BLOCK) {
            for row in self.retry(block).await? {
                self.settle(&row).await?;
            }
        }
        Ok(())
    }
}

/// The entries that no other row may have, in key order. A run belongs to one index.
fn unique_writes(run: &Run) -> impl DoubleEndedIterator<Item = RunWrite<'_>> {
    run.index(0).filter(|write| write.unique.is_some())
}

/// `None`: the run has no unique key.
fn search(view: &ReadView, run: &Run) -> Option<AscendingSearch> {
    Some(AscendingSearch::new(view.clone(), behind(unique_writes(run).next_back()?.key)))
}
