//! What functions can read about their transaction, and the snapshots that it has exported.

use super::SessionInfo;
use crate::shared::{ExportedSnapshot, Exports, RunningXid, XidListing, XidSnapshot, Xids};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::TableDescriptor;
use sql_syntax::Isolation;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use storage::Ts;
use txn::{Key, Transaction};

/// The transaction of one session, as functions see it. They run inside statements, which have the transaction itself.
#[derive(Default)]
pub struct TxnIdentity {
    state: Mutex<IdentityState>,
    /// Counts the session's transactions.
    number: AtomicU64,
    /// The snapshot of the running statement. It is exact only for one that calls a function about it.
    statement_ts: AtomicU64,
    /// The transaction's current role.
    role: AtomicU32,
    /// Other sessions read the transaction's id here. It is 0 until one is assigned.
    pub backend_xid: Arc<AtomicU64>,
}

#[derive(Default)]
struct IdentityState {
    /// The snapshot, where one lasts over statements.
    snapshot: Option<Ts>,
    modes: Option<Modes>,
    /// Savepoints that are open.
    depth: usize,
    exports: Option<Exports>,
    xid: Option<RunningXid>,
    /// On a lone node, the listing that was made with that snapshot.
    listing: Option<XidListing>,
    /// What that snapshot sees, once this is final.
    sees: Option<XidSnapshot>,
    cursors: FxHashMap<String, CursorPosition>,
}

/// The position of one of the transaction's cursors.
struct CursorPosition {
    /// The tables that its rows come from.
    tables: Vec<Oid>,
    /// Their rows' keys; `None`: it is on no row.
    row: Option<Vec<Option<Key>>>,
}

impl std::fmt::Debug for TxnIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TxnIdentity")
    }
}

impl TxnIdentity {
    /// A transaction that keeps its snapshot has got it; a lone node lists it at once.
    pub fn reads_at(&self, snapshot: Ts, listing: Option<XidListing>) {
        let mut state = self.state.lock();
        (state.snapshot, state.listing, state.sees) = (Some(snapshot), listing, None);
    }

    pub fn acts_as(&self, role: Oid) {
        self.role.store(role.0, Ordering::Relaxed);
    }

    /// The role whose privileges decide what errors disclose.
    pub fn role(&self) -> Oid {
        Oid(self.role.load(Ordering::Relaxed))
    }

    /// A statement begins or goes on at this snapshot.
    pub fn begin_statement(&self, ts: Ts) {
        self.statement_ts.store(ts.0, Ordering::Relaxed);
    }

    pub fn statement_ts(&self) -> Ts {
        Ts(self.statement_ts.load(Ordering::Relaxed))
    }

    /// The transaction id, assigned on first use.
    pub fn xid(&self, session: &SessionInfo) -> Result<u64> {
        let node = session.node.as_ref().ok_or_else(|| SqlError::internal("a transaction without a node"))?;
        let mut state = self.state.lock();
        match &state.xid {
            Some(assigned) if !assigned.is_provisional => Ok(assigned.xid),
            _ => {
                let shown = node.xids.assign_shown()?;
                let xid = shown.xid;
                self.backend_xid.store(xid, Ordering::Relaxed);
                // Rows that have spilled keep the provisional id, and nobody sees them unless they commit.
                state.xid.replace(shown).into_iter().for_each(|provisional| provisional.commits(None));
                Ok(xid)
            }
        }
    }

    /// As `xid`, for a transaction that has one.
    pub fn xid_if_assigned(&self, session: &SessionInfo) -> Result<Option<u64>> {
        self.assigned_xid().map(|_| self.xid(session)).transpose()
    }

    /// As `xid`, for a client. The outcome of the transaction is then stored.
    pub fn recorded_xid(&self, session: &SessionInfo) -> Result<u64> {
        let xid = self.xid(session)?;
        self.state.lock().xid.iter_mut().for_each(RunningXid::record_start);
        Ok(xid)
    }

    /// The id for the tag of the transaction's rows. On a gateway, `xid` may still replace it.
    pub fn assign(&self, xids: &Arc<Xids>) -> Result<u64> {
        let mut state = self.state.lock();
        if let Some(assigned) = &state.xid {
            return Ok(assigned.xid);
        }
        let assigned = xids.assign()?;
        self.backend_xid.store(assigned.xid, Ordering::Relaxed);
        Ok(state.xid.insert(assigned).xid)
    }

    pub fn assigned_xid(&self) -> Option<u64> {
        self.state.lock().xid.as_ref().map(|assigned| assigned.xid)
    }

    /// The number goes with the transaction.
    pub fn take_xid(&self) -> Option<RunningXid> {
        self.state.lock().xid.take()
    }

    /// Must be called right before `txn` commits.
    pub fn begin_commit(&self, txn: &mut Transaction) {
        if let Some(xid) = self.state.lock().xid.as_mut().filter(|_| txn.has_writes()) {
            xid.record_commit_in(txn);
            xid.begin_commit();
        }
    }

    /// The commit has ended, with the timestamp of its versions if it has written any.
    pub fn end_commit(&self, outcome: &txn::Result<Option<Ts>>) {
        if self.backend_xid.load(Ordering::Relaxed) == 0 {
            return;
        }
        match (self.take_xid(), outcome) {
            (Some(xid), Ok(ts)) => xid.commits(*ts),
            (Some(xid), Err(txn::Error::OutcomeUnknown)) => xid.stays_in_doubt(),
            (aborted, _) => drop(aborted),
        }
    }

    /// The transactions that the statement's snapshot sees.
    pub fn xids(&self, session: &SessionInfo) -> Result<XidSnapshot> {
        let node = session.node.as_ref().ok_or_else(|| SqlError::internal("a snapshot without a node"))?;
        let mut state = self.state.lock();
        if let Some(sees) = &state.sees {
            return Ok(sees.clone());
        }
        let ts = state.snapshot.unwrap_or_else(|| self.statement_ts());
        let sees = match (&state.listing, node.peers.all()) {
            (Some(listing), _) => listing.snapshot(),
            (None, None) => node.xids.list(ts)?.snapshot(),
            (None, Some(all)) => all.xid_snapshot(ts)?,
        };
        if sees.is_final && state.snapshot.is_some() {
            state.sees = Some(sees.clone());
        }
        Ok(sees)
    }

    /// A statement begins under these modes, with so many savepoints open.
    pub fn enter(&self, modes: Modes, depth: usize) {
        let mut state = self.state.lock();
        (state.modes, state.depth) = (Some(modes), depth);
    }

    /// `None` before the first statement.
    pub fn modes(&self) -> Option<Modes> {
        self.state.lock().modes
    }

    /// The value of a setting that is state of the transaction.
    pub fn setting(&self, name: &str) -> Option<&'static str> {
        self.state.lock().modes.as_ref()?.setting(name)
    }

    /// `pg_export_snapshot`.
    pub fn export(&self, session: &SessionInfo) -> Result<String> {
        let Some(node) = &session.node else { return Err(SqlError::internal("a snapshot without a node")) };
        let mut state = self.state.lock();
        if state.depth > 0 {
            let message = "cannot export a snapshot from a subtransaction";
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
        }
        let modes = state.modes;
        // READ COMMITTED has a new snapshot at each statement: any time during this one will do.
        let ts = state.snapshot.unwrap_or_else(|| node.db.snapshot_ts());
        let snapshot = ExportedSnapshot {
            view: node.db.view(ts).pinned(),
            catalog: session.catalog.clone(),
            database: session.database,
            isolation: modes.map_or(Isolation::ReadCommitted, |modes| modes.isolation),
            read_only: modes.is_some_and(|modes| modes.read_only),
        };
        let exports = state.exports.get_or_insert_with(|| Exports::new(node.exported.clone()));
        exports.add(session.pid, self.number(), snapshot)
    }

    /// Which one of the session's transactions this is.
    pub fn number(&self) -> u64 {
        self.number.load(Ordering::Relaxed) + 1
    }

    /// A cursor has moved. `row`: the keys of its tables' rows, as values.
    pub fn place_cursor(&self, name: &str, tables: &[Oid], row: Option<&[Datum]>) {
        let key = |value: &Datum| match value {
            Datum::Bytes(key) => Some(Key::copy_from_slice(key)),
            _ => None,
        };
        let row = row.map(|keys| keys.iter().map(key).collect());
        let position = CursorPosition { tables: tables.to_vec(), row };
        self.state.lock().cursors.insert(name.to_owned(), position);
    }

    pub fn forget_cursor(&self, name: &str) {
        self.state.lock().cursors.remove(name);
    }

    /// WHERE CURRENT OF: the key of the table's row on which a cursor is positioned.
    pub fn current_row(&self, cursor: &str, table: &TableDescriptor) -> Result<Key> {
        let state = self.state.lock();
        let rejected = |code, message| Err(SqlError::new(code, message));
        let Some(position) = state.cursors.get(cursor) else {
            return rejected(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{cursor}\" does not exist"));
        };
        let Some(at) = position.tables.iter().position(|known| *known == table.oid) else {
            let message =
                format!("cursor \"{cursor}\" is not a simply updatable scan of table \"{}\"", table.name);
            return rejected(SqlState::INVALID_CURSOR_STATE, message);
        };
        match position.row.as_ref().and_then(|row| row.get(at)).cloned().flatten() {
            Some(key) => Ok(key),
            None => {
                let message = format!("cursor \"{cursor}\" is not positioned on a row");
                rejected(SqlState::INVALID_CURSOR_STATE, message)
            }
        }
    }

    /// The transaction has ended.
    pub fn end(&self) {
        self.number.fetch_add(1, Ordering::Relaxed);
        self.backend_xid.store(0, Ordering::Release);
        // Dropping the state acquires other locks.
        let ended = std::mem::take(&mut *self.state.lock());
        drop(ended);
    }
}

/// `SET TRANSACTION`'s modes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Modes {
    pub isolation: Isolation,
    pub read_only: bool,
    pub deferrable: bool,
}

impl Modes {
    /// The value of a setting that is state of the transaction; `None` for any other.
    pub fn setting(&self, name: &str) -> Option<&'static str> {
        let on_off = |on| if on { "on" } else { "off" };
        match name {
            "transaction_isolation" => Some(self.isolation.name()),
            "transaction_read_only" => Some(on_off(self.read_only)),
            "transaction_deferrable" => Some(on_off(self.deferrable)),
            _ => None,
        }
    }
}
