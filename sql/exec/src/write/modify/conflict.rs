//! ON CONFLICT: finding the conflicting row, and updating it.

use super::ModifyExecutor;
use crate::write::exclusion::Candidate;
use bytes::Bytes;
use smallvec::SmallVec;
use sql_catalog::catalog::schema_name;
use sql_catalog::ir::CheckedRow;
use sql_catalog::txn_error;
use sql_plan::plan::{ConflictPlan, ConflictUpdate};
use sql_plan::table::TableCodec;
use sql_runtime::access::ExecContext;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use txn::{Key, LatestSource};

/// What `xmax` shows of a row that the statement has found and locked: transactions have no small numbers here.
const SOME_TRANSACTION: Oid = Oid(1);

/// A key of a new row in an arbiter index.
enum UniqueKey {
    /// The key of the row itself.
    Primary(Key),
    /// That of an entry of the index at this position, whose value leads to the row.
    Entry(usize, Key),
}

impl UniqueKey {
    fn key(&self) -> &Key {
        match self {
            UniqueKey::Primary(key) | UniqueKey::Entry(_, key) => key,
        }
    }
}

impl ModifyExecutor<'_, '_> {
    /// The row that conflicts with a new one, if ON CONFLICT handles it: key and values.
    pub(super) async fn find_conflict(
        &mut self,
        key: &Key,
        values: &[Datum],
        on_conflict: &ConflictPlan,
    ) -> Result<Option<(Key, Vec<Datum>)>> {
        let arbiters = self.arbiters_here(on_conflict)?;
        let handles = |index: Oid| arbiters.as_ref().is_none_or(|arbiters| arbiters.contains(&index));
        let codec = &self.modify.codec;
        let examined = codec.indexes.iter().filter(|index| handles(index.oid));
        if let Some(index) = examined.clone().find(|index| index.deferral.is_deferrable()) {
            return Err(deferrable_arbiter(self.cx, codec, &index.name));
        }
        let by_key = !self.codec().has_row_id() && handles(self.codec().table.primary_key);
        let mut unique: SmallVec<UniqueKey, 2> =
            by_key.then(|| UniqueKey::Primary(key.clone())).into_iter().collect();
        for at in 0..self.codec().indexes.len() {
            let index = &self.codec().indexes[at];
            if !handles(index.oid) || !(index.unique || index.exclusion.is_some()) {
                continue;
            }
            if let Some(candidate) = Candidate::new(codec, at, key, values, &self.eval)?
                && let Some(conflict) = Box::pin(candidate.settled_conflict(self.cx, &self.eval)).await?
            {
                // Only DO NOTHING comes this far, and looks at no values.
                return Ok(Some((conflict.row, vec![])));
            }
            for entry in self.entries(at, values, key)? {
                if entry.exclusive && codec.indexes[at].may_have_orphans {
                    Box::pin(self.reclaim(at, &entry.key, None)).await?;
                }
                unique.extend(entry.exclusive.then(|| UniqueKey::Entry(at, entry.key.into())));
            }
        }
        if matches!(on_conflict.action, ConflictUpdate::Nothing) {
            return Ok(Box::pin(self.first_taken(&mut unique)).await?.map(|key| (key, vec![])));
        }
        for unique in &unique {
            if let Some(existing) = self.row_to_update(unique).await? {
                return Ok(Some(existing));
            }
        }
        Ok(None)
    }

    /// For DO NOTHING: a row that has one of the keys. It is not locked. If there is none the keys are, for the new row.
    async fn first_taken(&mut self, unique: &mut [UniqueKey]) -> Result<Option<Key>> {
        // A key that is taken goes first, so that the others are not locked in vain.
        for at in 1..unique.len() {
            if self.latest(unique[at].key()).await?.is_some() {
                unique[..=at].rotate_right(1);
                break;
            }
        }
        for unique in &*unique {
            let Some(value) = self.lock_if_absent(unique.key()).await? else { continue };
            let key = match unique {
                UniqueKey::Primary(key) => key.clone(),
                UniqueKey::Entry(..) => self.codec().key_from_suffix(&value).into(),
            };
            self.require_visible(&key).await?;
            return Ok(Some(key));
        }
        Ok(None)
    }

    /// Above READ COMMITTED, 40001 for a conflict with a row version that the snapshot does not have.
    async fn require_visible(&mut self, key: &Key) -> Result<()> {
        let txn = self.cx.txn.open(self.cx.node);
        if !txn.isolation().keeps_snapshot() {
            return Ok(());
        }
        let newest = txn.latest(key).await.map_err(txn_error)?;
        if matches!(newest.source, LatestSource::Committed(changed) if txn.is_after_snapshot(key, changed)) {
            return Err(txn_error(txn::Error::WriteConflict { key: key.clone() }));
        }
        // SERIALIZABLE validates this read at commit.
        self.sees(key).await.map(drop)
    }

    async fn lock_if_absent(&mut self, key: &Key) -> Result<Option<Bytes>> {
        let timeout = self.cx.info.lock_timeout();
        self.cx.txn.open(self.cx.node).lock_if_absent(key, timeout).await.map_err(txn_error)
    }

    /// For DO UPDATE: the row that has a key, locked. If there is none the key is locked, for the new row.
    async fn row_to_update(&mut self, unique: &UniqueKey) -> Result<Option<(Key, Vec<Datum>)>> {
        // A row that was deleted after the transaction's snapshot is no conflict.
        if self.cx.txn.options().isolation.keeps_snapshot()
            && Box::pin(self.lock_if_absent(unique.key())).await?.is_none()
        {
            return Ok(None);
        }
        match unique {
            UniqueKey::Entry(index, entry) => self.row_with(*index, entry).await,
            UniqueKey::Primary(key) => {
                let Some(row) = self.lock_latest(key).await? else { return Ok(None) };
                Ok(Some((key.clone(), self.decode_locked(key, &row).await?)))
            }
        }
    }

    /// The arbiter indexes of the current table; `None`: all of its unique indexes. A deferrable one cannot arbitrate, so it is left
    /// out if another one matches.
    fn arbiters_here(&self, on_conflict: &ConflictPlan) -> Result<Option<SmallVec<Oid, 2>>> {
        let Some(all) = on_conflict.arbiters(&self.eval)? else { return Ok(None) };
        let mut here: SmallVec<Oid, 2> =
            all.iter().map(|arbiter| self.arbiter_here(*arbiter)).collect::<Result<_>>()?;
        let indexes = &self.modify.codec.indexes;
        let is_deferrable =
            |oid: Oid| indexes.iter().any(|index| index.oid == oid && index.deferral.is_deferrable());
        if here.len() > 1 && !here.iter().copied().all(is_deferrable) {
            here.retain(|oid| !is_deferrable(*oid));
        }
        Ok(Some(here))
    }

    /// The index that represents one of the target's in the current table.
    fn arbiter_here(&self, arbiter: Oid) -> Result<Oid> {
        if self.child_table.is_none() {
            return Ok(arbiter);
        }
        let own = self.eval.call.catalog.index_within(arbiter, self.codec().table.oid);
        own.map(|own| own.oid).ok_or_else(|| SqlError::internal("a partition without the arbiter index"))
    }

    /// The row that has a unique key, locked. If there is none the key is locked, for the new row.
    ///
    /// Lock the row first, as every writer does: only then is it certain that the row still has the key.
    async fn row_with(&mut self, index: usize, unique: &Key) -> Result<Option<(Key, Vec<Datum>)>> {
        loop {
            let Some(suffix) = self.latest(unique).await? else {
                match self.lock_latest(unique).await? {
                    None => return Ok(None),
                    Some(_) => continue,
                }
            };
            let key = Key::from(self.codec().key_from_suffix(&suffix));
            let row = self.lock_latest(&key).await?;
            // The transaction that held the row may have left an orphan.
            if self.codec().indexes[index].may_have_orphans
                && Box::pin(self.reclaim(index, unique, None)).await?
            {
                return Ok(None);
            }
            if self.latest(unique).await? == Some(suffix) {
                let row = row.ok_or_else(|| SqlError::internal("unique entry without row"))?;
                let values = self.decode_locked(&key, &row).await?;
                return Ok(Some((key, values)));
            }
        }
    }

    pub(super) async fn latest(&mut self, key: &Key) -> Result<Option<Bytes>> {
        self.cx.txn.open(self.cx.node).get_latest(key).await.map_err(txn_error)
    }

    pub(super) async fn on_conflict(
        &mut self,
        proposed: &[Datum],
        (key, existing): (Key, Vec<Datum>),
        on_conflict: &ConflictPlan,
    ) -> Result<()> {
        let ConflictUpdate::Update { columns, values: set, filter } = &on_conflict.action else {
            return Ok(());
        };
        if self.wrote(&key).await? {
            return Err(SqlError::new(
                SqlState::CARDINALITY_VIOLATION,
                "ON CONFLICT DO UPDATE command cannot affect row a second time",
            )
            .with_hint(
                "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.",
            ));
        }
        let both = [self.as_named(&existing), self.as_named(proposed)].concat();
        if let Some(filter) = filter
            && !self.holds(filter, &both).await?
        {
            return Ok(());
        }
        self.check_row(CheckedRow::Conflicting, &existing).await?;
        let values = self.assigned(&existing, columns, set, &both).await?;
        if self.statement.calls_functions {
            self.check_untouched(&key, "updated").await?;
        }
        let xmax = self.xmax(SOME_TRANSACTION);
        self.replace(&key, &existing, values, &xmax).await
    }
}

/// What is checked at the end cannot decide what happens to a row now.
fn deferrable_arbiter(cx: &ExecContext<'_>, codec: &TableCodec, index: &str) -> SqlError {
    let message =
        "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
    let schema = schema_name(cx.txn.catalog().snapshot(), codec.table.schema);
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .with_table(schema, codec.table.name.clone())
        .with_constraint(index)
}
