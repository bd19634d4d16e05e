//! Creates, acquires, advances and drops slots. A rollback undoes none of that.

use sql_catalog::catalog::{Capture, CatalogSnapshot};
use sql_catalog::txn_error;
use sql_runtime::capture;
use sql_runtime::node::slots::{Persistence, Plugin, Slot};
use sql_runtime::node::{SqlNode, require_format};
use sql_state::info::SessionInfo;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::time::Duration;
use txn::{LockScope, LockSession, LockedThing, LogPosition, Lsn, TableMode, WaitPolicy};

const MAX_NAME_BYTES: usize = 63;
/// A session waits this long for an active slot, since the release by its last user may still be on its way.
pub(crate) const BRIEFLY: Option<Duration> = Some(Duration::from_millis(500));

/// A slot that only this session can use until the value is dropped.
pub(crate) struct AcquiredSlot {
    pub(super) node: Arc<SqlNode>,
    /// The row as this session last read or wrote it.
    pub(super) row: Slot,
    lock: Arc<LockSession>,
}

pub(crate) struct NewSlot {
    pub(crate) name: String,
    pub(crate) plugin: Plugin,
    pub(crate) persistence: Persistence,
    /// `None`: the client has not said.
    pub(crate) failover: Option<bool>,
}

/// Fails with 42501 unless the role has REPLICATION, which is not inherited.
pub(crate) fn require_replication(catalog: &CatalogSnapshot, role: Oid, action: &str) -> Result<()> {
    if catalog.role_by_oid(role).is_some_and(|role| role.superuser || role.replication) {
        return Ok(());
    }
    let message = format!("must be superuser or replication role to {action}");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
}

impl AcquiredSlot {
    /// Fails with 55006 if the slot is still active after `timeout`.
    pub(crate) async fn acquire(
        node: &Arc<SqlNode>,
        info: &SessionInfo,
        name: &str,
        timeout: Option<Duration>,
    ) -> Result<AcquiredSlot> {
        let lock = lock(node, info, name, timeout).await?;
        let row = node.slot(name).await?.filter(|row| exists(node, info, row));
        Ok(AcquiredSlot { node: node.clone(), row: row.ok_or_else(|| undefined(name))?, lock })
    }

    /// Acquires a valid slot of the session's database.
    pub(super) async fn for_reading(
        node: &Arc<SqlNode>,
        info: &SessionInfo,
        name: &str,
    ) -> Result<AcquiredSlot> {
        let slot = AcquiredSlot::acquire(node, info, name, BRIEFLY).await?;
        check_readable(&slot.row, info)?;
        Ok(slot)
    }

    /// Fails if the slot has been lost since it was acquired.
    pub(super) async fn check(&self) -> Result<()> {
        same_valid(&mut self.node.slot(&self.row.name).await?, &self.row).map(drop)
    }

    pub(super) async fn update(&mut self, change: impl FnOnce(&mut Slot)) -> Result<()> {
        let known = &self.row;
        let changed = |stored: &mut Option<Slot>| {
            let row = same_valid(stored, known)?;
            change(row);
            Ok(row.clone())
        };
        self.row = self.node.change_slot(&known.name, changed).await?;
        Ok(())
    }

    /// Moves the slot forward, but not beyond the end of the log. The same commit stores `change`.
    pub(super) async fn advance(&mut self, to: Lsn, change: impl FnOnce(&mut Slot)) -> Result<()> {
        let to = to.min(current_lsn(&self.node).await?);
        let advanced = |row: &mut Slot| {
            row.confirmed = row.confirmed.max(Some(to.0));
            change(row);
        };
        self.update(advanced).await
    }

    /// ALTER_REPLICATION_SLOT.
    pub(crate) async fn set_failover(&mut self, failover: bool) -> Result<()> {
        check_failover(self.row.persistence, failover)?;
        self.update(|row| row.declines_failover = !failover).await
    }

    pub(crate) async fn remove(self, info: &SessionInfo) -> Result<()> {
        self.node.change_slot(&self.row.name, |stored| Ok(stored.take())).await?;
        info.locks.temporary_slots.lock().remove(&self.row.name);
        Ok(())
    }
}

impl NewSlot {
    /// Returns the consistent point: its snapshot sees exactly the transactions that the slot does not send.
    pub(crate) async fn create(&self, node: &Arc<SqlNode>, info: &SessionInfo) -> Result<LogPosition> {
        if info.locks.identity.assigned_xid().is_some() {
            let message = "cannot create logical replication slot in transaction that has performed writes";
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
        }
        let slot = self.reserve(node, info, None).await?;
        adjust_capture(node, info.database).await?;
        capture::await_writers(node, info.database, info.locks.table()?).await?;
        let end = log_end(node).await?;
        self.complete(slot, info, end.lsn).await.map(|()| end)
    }

    /// Creates the slot at the position of `source`, which may be active.
    pub(super) async fn copy(&self, node: &Arc<SqlNode>, info: &SessionInfo, source: &Slot) -> Result<Lsn> {
        check_readable(source, info)?;
        if source.confirmed.is_none() {
            let message = format!("cannot copy unfinished logical replication slot \"{}\"", source.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if self.plugin.capture() > source.plugin.capture() {
            return Err(SqlError::not_built(format!(
                "copying a pgoutput slot to a {} slot",
                self.plugin.name()
            ))
            .with_detail("Only the changes of published tables were logged."));
        }
        let slot = self.reserve(node, info, source.confirmed).await?;
        // Before the reservation, the source may have advanced and the log may have been trimmed.
        let position = same_valid(&mut node.slot(&source.name).await?, source)?.restart_lsn();
        self.complete(slot, info, position).await.map(|()| position)
    }

    /// Stores the slot as a temporary one, which retains the log and vanishes if the creation fails.
    async fn reserve(
        &self,
        node: &Arc<SqlNode>,
        info: &SessionInfo,
        confirmed: Option<u64>,
    ) -> Result<AcquiredSlot> {
        let name = &self.name;
        check_name(name)?;
        check_failover(self.persistence, self.failover == Some(true))?;
        if self.plugin == Plugin::TestDecoding {
            require_format(&node.db, "the plugin test_decoding")?;
        }
        let duplicate = || {
            SqlError::new(SqlState::DUPLICATE_OBJECT, format!("replication slot \"{name}\" already exists"))
        };
        let lock = match lock(node, info, name, BRIEFLY).await {
            Err(error) if error.code() == SqlState::OBJECT_IN_USE => return Err(duplicate()),
            lock => lock?,
        };
        let slots = node.slots().await?;
        if slots.iter().any(|row| row.name == *name && exists(node, info, row)) {
            return Err(duplicate());
        }
        check_count(node, &lock, &slots)?;
        node.db.track_log_shards().await.map_err(txn_error)?;
        let end = log_end(node).await?;
        let row = Slot {
            name: name.clone(),
            plugin: self.plugin,
            database: info.database,
            persistence: Persistence::Temporary,
            created: end.ts.0,
            created_lsn: Some(end.lsn.0),
            declines_failover: !self.failover.unwrap_or(!info.behavior().has_failover_slots),
            restore_id: node.restore_id,
            confirmed,
            invalidation: None,
            sender: None,
            decoded_transactions: 0,
            decoded_bytes: 0,
        };
        node.change_slot(name, |stored| Ok(stored.replace(row.clone()))).await?;
        Ok(AcquiredSlot { node: node.clone(), row, lock })
    }

    async fn complete(&self, mut slot: AcquiredSlot, info: &SessionInfo, position: Lsn) -> Result<()> {
        slot.update(|row| (row.confirmed, row.persistence) = (Some(position.0), self.persistence)).await?;
        if self.persistence == Persistence::Temporary {
            info.locks.temporary_slots.lock().insert(self.name.clone(), slot.lock);
        }
        Ok(())
    }
}

pub(crate) async fn current_lsn(node: &SqlNode) -> Result<Lsn> {
    node.db.current_lsn().await.map_err(txn_error)
}

pub(super) async fn log_end(node: &SqlNode) -> Result<LogPosition> {
    node.db.log_end().await.map_err(txn_error)
}

/// Returns the tables of a database whose changes these slots need.
pub(super) fn needed_capture(slots: &[Slot], database: Oid) -> Capture {
    let reading = slots.iter().filter(|slot| slot.database == database && slot.invalidation.is_none());
    reading.map(|slot| slot.plugin.capture()).max().unwrap_or(Capture::Off)
}

pub(super) async fn adjust_capture(node: &SqlNode, database: Oid) -> Result<()> {
    let needed = async { node.slots().await.map(|slots| needed_capture(&slots, database)) };
    capture::set_level(node, database, needed).await
}

/// Whether the row is only left over. The locks of `observer` do not count.
pub(super) fn has_ended(node: &SqlNode, observer: &LockSession, row: &Slot) -> bool {
    node.is_obsolete_slot(row)
        || (row.persistence == Persistence::Temporary
            && !observer.is_held(Slot::lock(&row.name), TableMode::Exclusive))
}

/// The caller holds the slot's lock, so a temporary slot of another session has ended.
fn exists(node: &SqlNode, info: &SessionInfo, row: &Slot) -> bool {
    !node.is_obsolete_slot(row)
        && (row.persistence == Persistence::Permanent
            || info.locks.temporary_slots.lock().contains_key(&row.name))
}

/// The lock has an owner of its own, so that `pg_advisory_unlock_all` leaves it alone and a drop releases it.
async fn lock(
    node: &SqlNode,
    info: &SessionInfo,
    name: &str,
    timeout: Option<Duration>,
) -> Result<Arc<LockSession>> {
    if let Some(own) = info.locks.temporary_slots.lock().get(name) {
        return Ok(own.clone());
    }
    let owner = LockSession::new(node.db.clone(), info.pid.unsigned_abs().into());
    let (object, mode) = (Slot::lock(name), TableMode::Exclusive);
    match owner.lock(object, mode, LockScope::Session, WaitPolicy::Wait { timeout }).await.map_err(txn_error)
    {
        Err(error) if error.code() == SqlState::LOCK_NOT_AVAILABLE => {
            let mut locks = owner.all_locks().into_iter();
            let held = locks.find(|entry| entry.granted && entry.what == LockedThing::Object(object, mode));
            let holder = held.and_then(|entry| entry.session).map(|pid| format!(" for PID {pid}"));
            let message = format!("replication slot \"{name}\" is active{}", holder.unwrap_or_default());
            Err(SqlError::new(SqlState::OBJECT_IN_USE, message))
        }
        locked => locked.map(|_| Arc::new(owner)),
    }
}

fn same_valid<'s>(stored: &'s mut Option<Slot>, known: &Slot) -> Result<&'s mut Slot> {
    let row =
        stored.as_mut().filter(|row| row.created == known.created).ok_or_else(|| undefined(&known.name))?;
    row.check_valid()?;
    Ok(row)
}

fn check_readable(row: &Slot, info: &SessionInfo) -> Result<()> {
    if row.database != info.database {
        let message = format!("replication slot \"{}\" was not created in this database", row.name);
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    row.check_valid()
}

fn check_count(node: &SqlNode, observer: &LockSession, slots: &[Slot]) -> Result<()> {
    let count = slots.iter().filter(|row| !has_ended(node, observer, row)).count();
    if (count as i64) < node.system.defaults().1.integer("max_replication_slots") {
        return Ok(());
    }
    Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "all replication slots are in use")
        .with_hint("Free one or increase max_replication_slots."))
}

fn check_failover(persistence: Persistence, failover: bool) -> Result<()> {
    if failover && persistence == Persistence::Temporary {
        let message = "cannot enable failover for a temporary replication slot";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

fn check_name(name: &str) -> Result<()> {
    let invalid = |code, why| SqlError::new(code, format!("replication slot name \"{name}\" {why}"));
    if name.is_empty() {
        return Err(invalid(SqlState::INVALID_NAME, "is too short"));
    }
    if name.len() > MAX_NAME_BYTES {
        return Err(invalid(SqlState::NAME_TOO_LONG, "is too long"));
    }
    if !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
        return Err(invalid(SqlState::INVALID_NAME, "contains invalid character").with_hint(
            "Replication slot names may only contain lower case letters, numbers, and the underscore character.",
        ));
    }
    Ok(())
}

pub(super) fn undefined(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("replication slot \"{name}\" does not exist"))
}

pub(super) fn no_two_phase() -> SqlError {
    SqlError::not_built("two-phase decoding")
        .with_detail("A prepared transaction is sent when it has committed.")
}
