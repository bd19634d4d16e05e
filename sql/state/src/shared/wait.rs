//! What a running statement waits for, in PostgreSQL's names.

use txn::{LockObject, LockWait};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitEvent {
    Admission,
    /// For the log to be synced and replicated.
    Commit,
    ClientRead,
    ClientWrite,
    Sleep,
    TableLock,
    AdvisoryLock,
    RowLock,
    /// In the queue of large queries.
    QueryMemory,
}

impl WaitEvent {
    /// Other nodes know an event by its position.
    pub const ALL: [WaitEvent; 9] = [
        WaitEvent::Admission,
        WaitEvent::Commit,
        WaitEvent::ClientRead,
        WaitEvent::ClientWrite,
        WaitEvent::Sleep,
        WaitEvent::TableLock,
        WaitEvent::AdvisoryLock,
        WaitEvent::RowLock,
        WaitEvent::QueryMemory,
    ];

    pub fn of_lock(wait: &LockWait) -> WaitEvent {
        match LockObject::of_key(&wait.key) {
            Some(LockObject::Table { .. }) => WaitEvent::TableLock,
            Some(LockObject::Advisory { .. }) => WaitEvent::AdvisoryLock,
            None => WaitEvent::RowLock,
        }
    }

    pub fn description(self) -> &'static str {
        match self {
            WaitEvent::Admission => "Waiting for admission of a transaction",
            WaitEvent::Commit => "Waiting for a commit to be synced and replicated",
            WaitEvent::ClientRead => "Waiting for input from the client",
            WaitEvent::ClientWrite => "Waiting for the client to take output",
            WaitEvent::Sleep => "Waiting in pg_sleep",
            WaitEvent::TableLock => "Waiting for a table lock",
            WaitEvent::AdvisoryLock => "Waiting for an advisory lock",
            WaitEvent::RowLock => "Waiting for a row lock",
            WaitEvent::QueryMemory => "Waiting in the queue of large queries",
        }
    }

    /// `wait_event_type` and `wait_event`.
    pub fn names(self) -> (&'static str, &'static str) {
        match self {
            WaitEvent::Admission => ("IPC", "Admission"),
            WaitEvent::Commit => ("IPC", "SyncRep"),
            WaitEvent::ClientRead => ("Client", "ClientRead"),
            WaitEvent::ClientWrite => ("Client", "ClientWrite"),
            WaitEvent::Sleep => ("Timeout", "PgSleep"),
            WaitEvent::TableLock => ("Lock", "relation"),
            WaitEvent::AdvisoryLock => ("Lock", "advisory"),
            WaitEvent::RowLock => ("Lock", "transactionid"),
            WaitEvent::QueryMemory => ("IPC", "QueryMemory"),
        }
    }
}
