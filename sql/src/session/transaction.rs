//! The transaction of a session as PostgreSQL's clients know it: none, implicit, a block, a failed
//! block; with savepoints, settings to undo and notifications to send.
//!
//! This is the state alone: `lifecycle` moves the store's transaction along with it.

use sql_catalog::settings::Layers;
use sql_runtime::access::{Savepoint, TxnHandle};
use sql_state::info::identity::Modes;
use sql_state::shared::Phase;
use sql_syntax::Isolation;
use sql_types::{Result, SqlError, SqlState};

use super::as_of::Unsealed;
use super::deferred::DeferredList;
use super::watch::Watcher;

/// While this parameter is on, no statement ends the block.
pub(super) const GUARD: &str = "phantomdb.transaction_guard";

/// A named savepoint and what returns with it.
pub struct NamedSavepoint {
    pub name: String,
    /// `None` while the store's transaction had not begun.
    pub txn_savepoint: Option<Savepoint>,
    pub settings: Layers,
    pub deferred: usize,
    pub modes: Modes,
}

/// How the client has sent a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// It is a whole query string, or Sync follows it.
    Last,
    /// The client may execute more statements before its Sync.
    InPipeline,
    /// Its query string has other statements, which PostgreSQL treats as a transaction block.
    WithOthers,
}

/// How much of its transaction the running statement is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    /// The transaction ends with the statement, so the statement may commit by itself.
    Whole,
    /// It begins a pipeline.
    First,
    Part,
}

/// The transaction of one session.
pub struct SessionTxn {
    pub(super) phase: Phase,
    pub(super) handle: Option<TxnHandle>,
    pub(super) modes: Modes,
    pub(super) savepoints: Vec<NamedSavepoint>,
    /// Settings as they were when the transaction began.
    pub(super) undo: Option<Layers>,
    pub(super) deferred: DeferredList,
    /// Microseconds since 2000-01-01 UTC.
    pub(super) start: i64,
    /// A query ran: isolation and snapshot are fixed.
    pub(super) has_queried: bool,
    /// A utility statement such as SET or NOTIFY has run in it. A retry of a later statement would lose its effect.
    pub(super) has_run_utility: bool,
    pub(super) sent: Sent,
    pub(super) extent: Extent,
    /// The value of `GUARD`. Unlike a setting, it survives an error and a rollback to a savepoint.
    pub(super) is_guarded: bool,
    /// The address of the plan that was analysed last, if it needed no table locks then.
    pub(super) unlocked_plan: Option<usize>,
    /// That plan could not be rebuilt with the same columns and parameters.
    pub(super) is_plan_outdated: bool,
    /// The statement that was analysed last could not lock its tables, because it has to queue for admission.
    pub(super) was_refused: bool,
    /// How often its reads were checked ahead of the commit.
    pub(super) read_checks: u8,
    /// The AS OF SYSTEM TIME of the query that has begun it.
    pub(super) as_of: Option<String>,
    pub(super) unsealed: Option<Unsealed>,
    /// Ends the session after `transaction_timeout`.
    pub(super) timeout: Option<Watcher>,
}

impl Default for SessionTxn {
    fn default() -> SessionTxn {
        SessionTxn {
            phase: Phase::Idle,
            handle: None,
            modes: Modes { isolation: Isolation::ReadCommitted, read_only: false, deferrable: false },
            savepoints: Vec::new(),
            undo: None,
            deferred: DeferredList::default(),
            start: 0,
            has_queried: false,
            has_run_utility: false,
            sent: Sent::Last,
            extent: Extent::Part,
            is_guarded: false,
            unlocked_plan: None,
            is_plan_outdated: false,
            was_refused: false,
            read_checks: 0,
            as_of: None,
            unsealed: None,
            timeout: None,
        }
    }
}

impl SessionTxn {
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// ReadyForQuery's status: idle, in a block, in a failed one.
    pub fn status(&self) -> u8 {
        match self.phase {
            Phase::Idle | Phase::Implicit => b'I',
            Phase::Block => b'T',
            Phase::Failed => b'E',
        }
    }

    /// Whether portals and locks live on after the statement.
    pub fn in_block(&self) -> bool {
        matches!(self.phase, Phase::Block | Phase::Failed)
    }

    /// 25P02 in a failed block.
    pub fn check_not_failed(&self) -> Result<()> {
        if self.phase != Phase::Failed {
            return Ok(());
        }
        Err(SqlError::new(
            SqlState::IN_FAILED_SQL_TRANSACTION,
            "current transaction is aborted, commands ignored until end of transaction block",
        ))
    }

    /// Fails with 2D000 in a guarded block.
    pub(super) fn check_not_guarded(&self, statement: &str) -> Result<()> {
        if !self.is_guarded {
            return Ok(());
        }
        let message = format!("{statement} is not allowed while {GUARD} is on");
        Err(SqlError::new(SqlState::INVALID_TRANSACTION_TERMINATION, message)
            .with_hint("A client library ends the transaction when its function returns."))
    }

    /// 25P01 outside a block, for statements that make no sense there.
    pub fn require_block(&self, statement: &str) -> Result<()> {
        if self.in_block() {
            return Ok(());
        }
        Err(SqlError::new(
            SqlState::NO_ACTIVE_SQL_TRANSACTION,
            format!("{statement} can only be used in transaction blocks"),
        ))
    }

    /// Determines the `Extent` of a statement that is about to run.
    pub(super) fn enter_statement(&mut self) {
        let is_first = self.phase == Phase::Implicit && !self.has_queried && !self.has_run_utility;
        self.extent = match self.sent {
            Sent::Last if is_first => Extent::Whole,
            Sent::InPipeline if is_first => Extent::First,
            _ => Extent::Part,
        };
    }

    /// 25001 inside a block. At the start of a pipeline the statement becomes a transaction of its own, as in PostgreSQL.
    pub fn prevent_block(&mut self, statement: &str) -> Result<()> {
        if self.in_block() {
            return Err(inside_block(statement));
        }
        if self.extent == Extent::First {
            self.extent = Extent::Whole;
        }
        Ok(())
    }

    /// As `prevent_block`, for a statement that no rollback undoes. It may not share an implicit transaction either.
    pub(super) fn require_own_transaction(&mut self, statement: &str) -> Result<()> {
        self.prevent_block(statement)?;
        match (self.extent, self.sent) {
            (Extent::Whole, _) => Ok(()),
            (_, Sent::WithOthers) => Err(inside_block(statement)),
            _ => Err(SqlError::new(
                SqlState::ACTIVE_SQL_TRANSACTION,
                format!("{statement} cannot be executed within a pipeline"),
            )),
        }
    }

    /// The newest savepoint of that name; 3B001 when there is none.
    pub fn find_savepoint(&self, name: &str) -> Result<usize> {
        self.savepoints.iter().rposition(|s| s.name == name).ok_or_else(|| {
            SqlError::new(
                SqlState::INVALID_SAVEPOINT_SPECIFICATION,
                format!("savepoint \"{name}\" does not exist"),
            )
        })
    }
}

fn inside_block(statement: &str) -> SqlError {
    let message = format!("{statement} cannot run inside a transaction block");
    SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message)
}
