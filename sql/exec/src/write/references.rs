//! Bulk foreign key checks: the referenced keys are collected as rows arrive, then looked up in key order, each key once.
//!
//! As in PostgreSQL, a missing row is an error at the end, when rows that refer to each other are there,
//! and the first row that has one is named; what a deferred constraint misses waits for the transaction's
//! end. The referenced rows are locked as an INSERT locks them, unless something else keeps them (`Hold`).

use super::foreign_key::{is_in_partition, lookup_key, missing_parent, parent_exists};
use super::key_side::Side;
use rustc_hash::FxHashSet;
use smallvec::SmallVec;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::txn_error;
use sql_plan::expr::EvalContext;
use sql_plan::plan::ForeignKeyPlan;
use sql_runtime::access::deferred::packed::{push_values, read_values};
use sql_runtime::access::{AscendingSearch, ExecContext, Timing};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;
use txn::{Key, LockMode, ReadView, Run, RunWrite, TxnDb, WaitPolicy};

/// Keys between two checks of the cancel token.
const BREATH: usize = 4096;

/// Keys by which rows may be found; where these are in partitions, the values themselves.
const FINDABLE: usize = 0;
/// Keys that the referenced columns' types do not hold: no row has them.
const UNFINDABLE: usize = 1;
const KINDS: usize = 2;

/// What keeps referenced rows from going away before the transaction commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// A lock for each of them.
    Each,
    /// The transaction requires them all already.
    Table,
    /// No lock: writers enforce the foreign key, so a check that passed in one snapshot remains valid.
    EnforcedByWriters,
}

/// A key's values in their own bytes; two integers stay out of the heap.
type KeyValues = SmallVec<u8, 24>;

/// The referenced keys of one foreign key: the key that finds the row, and the child's own values.
#[derive(Default)]
struct Referenced {
    /// By `FINDABLE` and `UNFINDABLE`.
    keys: Run,
    /// The values that were added last: neighbours often share their parent.
    last: Vec<u8>,
    /// Values that were added before. Forgotten when they are too many: then keys come again.
    known: FxHashSet<KeyValues>,
}

/// See the module.
pub(crate) struct References {
    of: Vec<Referenced>,
    /// Line and position of the first foreign key that some, not all, of its columns leave null.
    mixed: Option<(u64, usize)>,
    hold: Hold,
    /// Keys of one foreign key that are remembered.
    max_known: usize,
    /// Where to look them up, if not in what is there now.
    seen: Option<ReadView>,
    scratch: Vec<u8>,
}

impl References {
    pub(crate) fn new(db: &TxnDb, references: &[Arc<ForeignKeyPlan>], hold: Hold) -> References {
        let of = references.iter().map(|_| Referenced { keys: Run::new(KINDS), ..Default::default() });
        // A table of this size is not yet doubled.
        let max_known = db.run_bytes() / size_of::<KeyValues>() / 8 * 7;
        References { of: of.collect(), mixed: None, hold, max_known, seen: None, scratch: vec![] }
    }

    /// Looks keys up in the snapshot that the referencing rows come from.
    pub(crate) fn look_in(&mut self, view: ReadView) {
        self.seen = Some(view);
    }

    /// Remembers what a row refers to.
    pub(crate) fn note(
        &mut self,
        references: &[Arc<ForeignKeyPlan>],
        values: &[Datum],
        line: u64,
        catalog: &CatalogSnapshot,
    ) -> Result<()> {
        for (at, (reference, own)) in references.iter().zip(&mut self.of).enumerate() {
            let key: SmallVec<&Datum, 4> = reference.child_columns.iter().map(|c| &values[*c]).collect();
            let nulls = key.iter().filter(|value| value.is_null()).count();
            if nulls > 0 {
                if reference.key.match_full && nulls < key.len() && self.mixed.is_none() {
                    self.mixed = Some((line, at));
                }
                continue;
            }
            self.scratch.clear();
            push_values(&key, &mut self.scratch);
            if self.scratch == own.last {
                continue;
            }
            own.last.clone_from(&self.scratch);
            if own.known.len() >= self.max_known {
                own.known.clear();
            }
            if !own.known.insert(KeyValues::from(&self.scratch[..])) {
                continue;
            }
            let found_by = match reference.needs_search() {
                true => Some(self.scratch.clone()),
                false => {
                    lookup_key(Side::referenced(reference), reference.key.referenced_index, &key, catalog)?
                }
            };
            let (kind, found_by) = match found_by {
                Some(found_by) => (FINDABLE, found_by),
                None => (UNFINDABLE, self.scratch.clone()),
            };
            own.keys.push(kind, RunWrite { key: &found_by, row: &self.scratch, unique: None, mark: line });
        }
        Ok(())
    }

    /// Looks up what has been gathered if it is much. What is missing is rechecked later: its row may still come.
    pub(crate) async fn check_if_many(
        &mut self,
        references: &[Arc<ForeignKeyPlan>],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        if self.bytes() < cx.node.db.run_bytes() {
            return Ok(());
        }
        self.check_now(references, cx).await
    }

    /// The same, however little it is.
    pub(crate) async fn check_now(
        &mut self,
        references: &[Arc<ForeignKeyPlan>],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let max = cx.node.db.run_bytes();
        for (reference, own) in references.iter().zip(&mut self.of) {
            own.known = FxHashSet::default();
            own.look_up(reference, self.hold, self.seen.as_ref(), cx).await?;
            own.defer(reference, cx)?;
        }
        if self.bytes() > max / 2 {
            let missing = self.first_missing(references, cx)?;
            let final_one = missing.filter(|(at, _)| !refers_to_itself(&references[*at]));
            return Err(final_one.map_or_else(too_many, |(_, error)| error));
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.of.iter().map(|own| own.keys.bytes()).sum()
    }

    /// After the last row: 23503 if anything is missing.
    pub(crate) async fn finish(
        &mut self,
        references: &[Arc<ForeignKeyPlan>],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        for (reference, own) in references.iter().zip(&mut self.of) {
            own.look_up(reference, self.hold, self.seen.as_ref(), cx).await?;
            own.defer(reference, cx)?;
        }
        self.first_missing(references, cx)?.map_or(Ok(()), |(_, error)| Err(error))
    }

    /// The error of the first line among the keys that are left, and its foreign key.
    fn first_missing(
        &self,
        references: &[Arc<ForeignKeyPlan>],
        cx: &ExecContext<'_>,
    ) -> Result<Option<(usize, SqlError)>> {
        let mut first: Option<(u64, usize, Option<RunWrite<'_>>)> =
            self.mixed.map(|(line, at)| (line, at, None));
        for (at, own) in self.of.iter().enumerate() {
            let own = own.all().min_by_key(|write| write.mark);
            if let Some(write) = own
                && first.as_ref().is_none_or(|(line, before, _)| (write.mark, at) < (*line, *before))
            {
                first = Some((write.mark, at, Some(write)));
            }
        }
        let Some((_, at, write)) = first else { return Ok(None) };
        let reference = &references[at];
        let values = match write {
            Some(write) => read_values(write.row)?,
            None => vec![Datum::Null],
        };
        let eval = EvalContext { call: cx.call(), params: &[] };
        let error = missing_parent(reference, &eval, &values.iter().collect::<Vec<_>>());
        Ok(Some((at, error)))
    }
}

impl Referenced {
    fn all(&self) -> impl Iterator<Item = RunWrite<'_>> {
        (0..KINDS).flat_map(|kind| self.keys.index(kind))
    }

    /// What is left of a deferred constraint waits for the transaction's end.
    fn defer(&mut self, reference: &Arc<ForeignKeyPlan>, cx: &mut ExecContext<'_>) -> Result<()> {
        if cx.txn.constraints.timing(reference.key.oid, reference.key.deferral()) == Timing::Immediate {
            return Ok(());
        }
        cx.txn.constraints.follow(reference);
        for write in self.all() {
            cx.txn.constraints.wait_packed(&cx.node.engine, reference, write.row)?;
        }
        self.keys = Run::new(KINDS);
        Ok(())
    }

    /// A run with the keys that cannot be found.
    fn unfindable(&self) -> Run {
        let mut missing = Run::new(KINDS);
        self.keys.index(UNFINDABLE).for_each(|write| missing.push(UNFINDABLE, write));
        missing
    }

    /// Looks the keys up; those that are not there are left. The others' rows are locked, if each has to be held: the lookup
    /// waits for current deleters and blocks later ones.
    async fn look_up(
        &mut self,
        reference: &ForeignKeyPlan,
        hold: Hold,
        seen: Option<&ReadView>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        self.keys.sort();
        let parent = &reference.parent;
        let by_primary_key = reference.key.referenced_index == parent.table.primary_key;
        let Some(last) = self.keys.index(FINDABLE).next_back() else { return Ok(()) };
        let view = match seen {
            Some(seen) => seen.clone(),
            None => cx.txn.fresh_view(cx.node).await?,
        };
        let mut rows = AscendingSearch::new(view.clone(), [last.key, &[0]].concat());
        let (mut missing, mut found, mut before) = (self.unfindable(), vec![], None);
        for (n, write) in self.keys.index(FINDABLE).enumerate() {
            // The first one of equal keys has the first line.
            if before.replace(write.key) == Some(write.key) {
                continue;
            }
            if n % BREATH == 0 {
                cx.cancel.check()?;
            }
            if reference.needs_search() {
                if !Box::pin(search(reference, write.row, hold, &view, cx)).await? {
                    missing.push(FINDABLE, write);
                }
                continue;
            }
            match rows.find(write.key).await? {
                None => missing.push(FINDABLE, write),
                Some(_) if hold != Hold::Each => {}
                Some(_) if by_primary_key => found.push((Key::copy_from_slice(write.key), write)),
                Some(suffix) => found.push((parent.key_from_suffix(&suffix).into(), write)),
            }
            if found.len() == txn::MAX_PREFETCH {
                lock_found(reference, std::mem::take(&mut found), &mut missing, cx).await?;
            }
        }
        lock_found(reference, found, &mut missing, cx).await?;
        self.keys = missing;
        Ok(())
    }
}

async fn search(
    reference: &ForeignKeyPlan,
    values: &[u8],
    hold: Hold,
    view: &ReadView,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let (values, catalog) = (read_values(values)?, cx.txn.catalog().shared().clone());
    let key: Vec<&Datum> = values.iter().collect();
    match hold {
        Hold::Each => parent_exists(reference, &key, cx).await,
        Hold::Table | Hold::EnforcedByWriters => is_in_partition(reference, &key, &catalog, view).await,
    }
}

/// Locks referenced rows that were there a moment ago. The keys of those that have gone are `missing`.
async fn lock_found(
    reference: &ForeignKeyPlan,
    found: Vec<(Key, RunWrite<'_>)>,
    missing: &mut Run,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    for (at, (row, write)) in found.iter().enumerate() {
        let txn = cx.txn.open(cx.node);
        if let Some(window) = txn.prefetch_window(row) {
            let rows = found[at..].iter().take(window).map(|(row, _)| row.clone()).collect();
            txn.prefetch_locks(rows, &[LockMode::KeyShare]).await.map_err(txn_error)?;
        }
        if !stays(reference, row, write.row, cx).await? {
            missing.push(FINDABLE, *write);
        }
    }
    Ok(())
}

/// Locks a referenced row that was there a moment ago; whether it still is.
async fn stays(
    reference: &ForeignKeyPlan,
    row: &Key,
    values: &[u8],
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    let txn = cx.txn.open(cx.node);
    let locked = txn.lock_seen(row, LockMode::KeyShare, wait).await.map_err(txn_error)?;
    if !locked.changed_since_snapshot {
        return Ok(true);
    }
    let values = read_values(values)?;
    parent_exists(reference, &values.iter().collect::<Vec<_>>(), cx).await
}

fn refers_to_itself(reference: &ForeignKeyPlan) -> bool {
    let (parent, child) = (&reference.parent.table, &reference.child.table);
    // A partition may be one of the referenced table.
    parent.oid == child.oid || (parent.partitioned.is_some() && child.partition.is_some())
}

fn too_many() -> SqlError {
    SqlError::new(SqlState::OUT_OF_MEMORY, "too many rows of COPY refer to rows that have not come yet")
        .with_hint("Put referenced rows before the rows that refer to them.")
}
