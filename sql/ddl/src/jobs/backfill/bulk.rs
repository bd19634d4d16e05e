//! Backfills an index in sorted runs (`txn::Ingest`). One run is written while the next is read and sorted.
//!
//! A run of a `unique` index needs a moment without writers. If it gets none, transactions take over for some blocks.

use super::key_filter::KeyFilter;
use super::unique::duplicate_key;
use super::{BLOCK, Filler, Step};
use sql_catalog::cancel::CancelToken;
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::could_not_create;
use sql_runtime::access::TableReader;
use sql_state::shared::JobRecord;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::Ts;
use txn::{Ingest, Run, RunWrite, Transaction, TxnDb, Uncancellable};

/// After a run that could not be stored, they start small and grow by this factor.
const GROWTH: u64 = 8;
/// Backups and a pause of the job wait for a run.
const MAX_READING: Duration = Duration::from_secs(1);
/// Rows between two checks of a run's limits.
const CHECK_EVERY: u64 = 32;
/// Blocks that are left to transactions after a run that could not be stored.
const BACKOFF_BLOCKS: u32 = 32;

/// What a job keeps from one step to the next.
#[derive(Default)]
pub(in crate::jobs) struct Bulk {
    ahead: Option<Batch>,
    backoff: u32,
    has_failed: bool,
    known: Option<KnownKeys>,
}

/// All keys of a unique index that was empty at `since`. It holds while only runs add to it: while its table does not change.
struct KnownKeys {
    filter: KeyFilter,
    since: Ts,
}

/// The entries of consecutive rows.
struct Batch {
    ingest: Ingest,
    run: Arc<Run>,
    rows: u64,
    /// The job's state after it.
    record: JobRecord,
    step: Step,
}

impl Bulk {
    /// The job's new state. `None`: a transaction has to take this step.
    pub(super) async fn step(
        &mut self,
        filler: &Filler<'_>,
        db: &Arc<TxnDb>,
        record: &JobRecord,
        cancel: &CancelToken,
    ) -> Result<Option<(JobRecord, Step)>> {
        if self.backoff > 0 {
            self.backoff -= 1;
            return Ok(None);
        }
        let max_rows = if self.has_failed { BLOCK as u64 } else { u64::MAX };
        let Batch { ingest, run, rows, record, step } = match self.ahead.take() {
            Some(batch) => batch,
            None => filler.read(db, record.clone(), max_rows).await?,
        };
        if step == Step::More && record.rows == rows {
            self.known = filler.no_keys(db, &ingest).await?;
        }
        let next = async {
            match step {
                Step::More => filler.read(db, record.clone(), rows * GROWTH).await.map(Some),
                Step::Last => Ok(None),
            }
        };
        let store = async {
            if filler.is_unique() {
                filler.reject_duplicates(&ingest, &run, &record, &mut self.known).await?;
            }
            let ingest = ingest.stage(run.clone()).await.map_err(txn_error)?;
            match filler.is_unique() {
                true => filler.load_unique(db, ingest, &run, &record, cancel).await,
                false => load(ingest, None, cancel).await,
            }
        };
        let (is_stored, next) = tokio::join!(store, next);
        if !is_stored? {
            (self.backoff, self.has_failed, self.known) = (BACKOFF_BLOCKS, true, None);
            return Ok(None);
        }
        self.ahead = next?;
        filler.save(&record).await?;
        Ok(Some((record, step)))
    }
}

impl Filler<'_> {
    /// About `max_rows` of the rows that are not done.
    async fn read(&self, db: &Arc<TxnDb>, mut record: JobRecord, max_rows: u64) -> Result<Batch> {
        let mut ingest = db.begin_ingest().map_err(txn_error)?;
        let (codec, began) = (self.codec, Instant::now());
        let eval = EvalContext { call: CallContext::new(self.info, self.catalog), params: &[] };
        let (inputs, mut values) =
            (codec.inputs_of(self.built.iter().copied()), vec![Datum::Null; codec.width()]);
        let mut reader =
            TableReader::over(ingest.view().clone(), self.rest(&record), &inputs, BLOCK).with_read_ahead();
        let (mut run, mut rows) = (Run::new(self.built.len()), 0);
        let step = 'rows: loop {
            // Rows that are added after the snapshot get their entries from their writers.
            if !reader.refill(codec).await? {
                break Step::Last;
            }
            for (key, row) in reader.block().iter() {
                codec.decode(key, row, &inputs, &mut values)?;
                for (at, index) in self.built.iter().enumerate() {
                    for entry in index.entries(&values, codec.key_suffix(key), &eval)? {
                        let unique = entry.exclusive.then_some(index.oid.0);
                        run.push(at, RunWrite { key: &entry.key, row: &entry.value, unique, mark: 0 });
                    }
                }
                codec.key_suffix(key).clone_into(&mut record.done);
                rows += 1;
                if rows % CHECK_EVERY == 0
                    && (rows >= max_rows || ingest.is_full(&run) || began.elapsed() > MAX_READING)
                {
                    break 'rows Step::More;
                }
            }
        };
        record.rows += rows;
        drop(reader);
        let run = off_thread(move || {
            run.sort();
            Arc::new(run)
        })
        .await?;
        Ok(Batch { ingest, run, rows, record, step })
    }

    fn is_unique(&self) -> bool {
        self.built.iter().any(|index| index.unique)
    }

    /// `None`: the index is not unique, or not empty.
    async fn no_keys(&self, db: &TxnDb, ingest: &Ingest) -> Result<Option<KnownKeys>> {
        for index in &self.built {
            if !self.is_unique()
                || TableReader::over(ingest.view().clone(), index.span(), &[], 1).refill(self.codec).await?
            {
                return Ok(None);
            }
        }
        Ok(Some(KnownKeys { filter: KeyFilter::new(db.run_bytes() / 2), since: ingest.view().ts() }))
    }

    /// Fails with 23505 if the run has a key twice, or one of another row.
    async fn reject_duplicates(
        &self,
        ingest: &Ingest,
        run: &Arc<Run>,
        record: &JobRecord,
        known: &mut Option<KnownKeys>,
    ) -> Result<()> {
        if let Some(KnownKeys { since, .. }) = known
            && !ingest.is_unchanged(&self.codec.span(), *since).await.map_err(txn_error)?
        {
            *known = None;
        }
        let (view, run, runtime, mut keys) =
            (ingest.view().clone(), run.clone(), tokio::runtime::Handle::current(), known.take());
        let checked = off_thread(move || {
            let may_exist = |key: &[u8]| keys.as_mut().is_none_or(|keys| keys.filter.test_and_add(key));
            let duplicate = runtime.block_on(duplicate_key(&view, &run, may_exist));
            (duplicate, keys)
        });
        let (duplicate, keys) = checked.await?;
        *known = keys;
        duplicate?.map_or(Ok(()), |key| Err(could_not_create(self.catalog, record.id, &key)))
    }

    /// Returns whether all rows of the run have their entries.
    async fn load_unique(
        &self,
        db: &Arc<TxnDb>,
        ingest: Ingest,
        run: &Run,
        record: &JobRecord,
        cancel: &CancelToken,
    ) -> Result<bool> {
        let Some(lock) = self.stop_writers(record).await? else { return Ok(false) };
        let (index, since) = (self.built[0], ingest.view().ts());
        // The writers of a deferrable key move other rows' entries, which they would not find.
        if index.is_shared() && !ingest.is_unchanged(&self.codec.span(), since).await.map_err(txn_error)? {
            return Ok(false);
        }
        let is_untouched = ingest.is_unchanged(&index.span(), since).await.map_err(txn_error)?;
        if !load(ingest, Some(lock), cancel).await? {
            return Ok(false);
        }
        if !is_untouched {
            db.refresh().await.map_err(txn_error)?;
            self.repair(&db.view(db.snapshot_ts().max(since)).pinned(), run).await?;
        }
        Ok(true)
    }
}

/// Returns whether all entries are stored. `lock` is held until then.
async fn load(ingest: Ingest, lock: Option<Transaction>, cancel: &CancelToken) -> Result<bool> {
    let _held_off = cancel.hold_off();
    let load = async move {
        let is_stored = ingest.load().await;
        drop(lock);
        is_stored
    };
    Uncancellable::new(load).await.map_err(txn_error)
}

async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| SqlError::internal(format!("a step of an index build ended early: {error}")))
}
