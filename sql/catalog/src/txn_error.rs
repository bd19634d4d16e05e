//! Maps errors of the `txn` crate to PostgreSQL's errors.

use sql_types::{SqlError, SqlState};
use txn::{DeadlockEdge, LockObject, TableMode};

/// A transaction's error as the client sees it.
pub fn txn_error(error: txn::Error) -> SqlError {
    use txn::Error;
    match error {
        Error::WriteConflict { key } => SqlError::new(
            SqlState::SERIALIZATION_FAILURE,
            "could not serialize access due to concurrent update",
        )
        .contended(&key, None),
        Error::ReadConflict { key } => SqlError::new(
            SqlState::SERIALIZATION_FAILURE,
            "could not serialize access due to read/write dependencies among transactions",
        )
        .with_detail("Reason code: Rows that this transaction read have changed since.")
        .with_hint("The transaction might succeed if retried.")
        .contended(&key, None),
        Error::DuplicateKey { .. } => {
            SqlError::new(SqlState::UNIQUE_VIOLATION, "duplicate key value violates unique constraint")
        }
        Error::Deadlock { cycle } => {
            let detail: Vec<String> = cycle.iter().map(waits_for).collect();
            let error = SqlError::new(SqlState::DEADLOCK_DETECTED, "deadlock detected")
                .with_detail(detail.join("\n"))
                .with_hint("See server log for query details.");
            match cycle.first() {
                Some(own) => error.contended(&own.key, Some(own.holder)),
                None => error,
            }
        }
        Error::LockTimeout { key } => {
            SqlError::new(SqlState::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout")
                .contended(&key, None)
        }
        Error::LockNotAvailable { .. } => {
            SqlError::new(SqlState::LOCK_NOT_AVAILABLE, "could not obtain lock on row")
        }
        Error::LeadershipLost | Error::Disconnected | Error::NotLeader => SqlError::new(
            SqlState::SERIALIZATION_FAILURE,
            "could not serialize access due to a change of the leader",
        )
        .with_hint("The transaction might succeed if retried."),
        Error::OutcomeUnknown => {
            SqlError::new(SqlState::STATEMENT_COMPLETION_UNKNOWN, "the outcome of the commit is unknown")
                .with_detail("The node stopped or lost leadership while the commit was in flight.")
        }
        Error::CannotMove { .. } | Error::ChangesTrimmed => {
            SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, error.to_string())
        }
        Error::SnapshotTooOld => SqlError::new(SqlState::SNAPSHOT_TOO_OLD, "snapshot too old"),
        Error::TooOldForBtree => SqlError::new(SqlState::SNAPSHOT_TOO_OLD, "snapshot too old")
            .with_detail("Tables with access method \"btree\" keep old versions of rows for a shorter time.")
            .with_hint("The server's option --btree-gc-ttl says for how long."),
        Error::ReadOnly => SqlError::new(
            SqlState::READ_ONLY_SQL_TRANSACTION,
            "cannot execute statement in a read-only transaction",
        ),
        Error::DiskFull => {
            SqlError::new(SqlState::DISK_FULL, "could not extend storage: No space left on device")
                .with_hint("Check free disk space.")
        }
        Error::Storage(error) => error.into(),
        Error::OutOfMemory => SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory"),
        other => SqlError::new(SqlState::SYSTEM_ERROR, other.to_string()),
    }
}

/// One line of a deadlock's detail.
fn waits_for(edge: &DeadlockEdge) -> String {
    let mode = edge.mode.map_or("ShareLock", mode_name);
    let what = match LockObject::of_key(&edge.key) {
        Some(LockObject::Table { database, table }) => format!("relation {table} of database {database}"),
        Some(LockObject::Advisory { database, high, low, pair }) => {
            format!("advisory lock [{database},{high},{low},{}]", 1 + u8::from(pair))
        }
        None => format!("transaction {}", edge.owner),
    };
    format!("Process {} waits for {mode} on {what}; blocked by process {}.", edge.waiter, edge.holder)
}

/// A mode as `pg_locks` and messages write it.
pub fn mode_name(mode: TableMode) -> &'static str {
    match mode {
        TableMode::AccessShare => "AccessShareLock",
        TableMode::RowShare => "RowShareLock",
        TableMode::RowExclusive => "RowExclusiveLock",
        TableMode::ShareUpdateExclusive => "ShareUpdateExclusiveLock",
        TableMode::Share => "ShareLock",
        TableMode::ShareRowExclusive => "ShareRowExclusiveLock",
        TableMode::Exclusive => "ExclusiveLock",
        TableMode::AccessExclusive => "AccessExclusiveLock",
    }
}
