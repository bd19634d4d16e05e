//! `phantomdb session`, `job`, `saga` and `slot`. Each action is one query.

use crate::print::{Style, say};
use crate::{Client, Command, Exit};
use clap::Subcommand;
use postgres_protocol::escape::escape_literal;
use serde_json::{Value, json};
use std::fmt::Display;
use transfer::{Error, Result};

#[derive(clap::Args)]
pub struct Manage<A: Subcommand> {
    #[command(subcommand)]
    action: A,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

impl<A: Subcommand> Manage<A> {
    fn list(&self, client: &mut Client<'_>, sql: &str) -> Result<Exit> {
        say(&Style::json_if(self.json).render(&client.connect_to_catalog()?.query(sql)?))?;
        Ok(Exit::Success)
    }

    /// Calls a function that fails or returns false if it does nothing.
    fn call(
        &self,
        client: &mut Client<'_>,
        call: &str,
        noun: &str,
        id: impl Display + Into<Value>,
        outcome: &str,
    ) -> Result<Exit> {
        if client.connect_to_catalog()?.query(&format!("SELECT {call}"))?.scalar() == Some("f") {
            return Err(Error::input(format!("there is no {noun} {id} that can be {outcome}")));
        }
        let (text, id): (String, Value) = (format!("{noun} {id}: {outcome}"), id.into());
        say(&if self.json { json!({ noun: id, "outcome": outcome }).to_string() } else { text })?;
        Ok(Exit::Success)
    }
}

#[derive(Subcommand)]
pub enum SessionAction {
    /// List the sessions, and whom they wait for
    List,
    /// Cancel the statement of a session
    Cancel { pid: i32 },
    /// End a session, and roll back its transaction
    Terminate { pid: i32 },
}

/// Returns a query of the other sessions, with the oldest transaction first.
pub(crate) fn sessions(condition: &str, is_json: bool) -> String {
    format!(
        "SELECT pid, usename AS role, datname AS database, application_name AS application, state,
           round(extract(epoch FROM clock_timestamp() - state_change), 1) AS seconds, wait_event,
           to_json(nullif(pg_blocking_pids(pid), '{{}}')) AS blocked_by, {} AS query
         FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND {condition} ORDER BY xact_start, pid",
        if is_json {
            "query"
        } else {
            "left(regexp_replace(left(query, 1000), '[[:space:]]+', ' ', 'g'), 80)"
        }
    )
}

impl Command for Manage<SessionAction> {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let (function, pid, outcome) = match self.action {
            SessionAction::List => return self.list(client, &sessions("true", self.json)),
            SessionAction::Cancel { pid } => ("pg_cancel_backend", pid, "canceled"),
            SessionAction::Terminate { pid } => ("pg_terminate_backend", pid, "terminated"),
        };
        self.call(client, &format!("{function}({pid})"), "session", pid, outcome)
    }
}

#[derive(Subcommand)]
pub enum JobAction {
    /// List the jobs of all databases
    List,
    /// Pause a job after its current batch
    Pause { id: u32 },
    /// Resume a paused job
    Resume { id: u32 },
    /// Cancel a job, and undo its work
    Cancel { id: u32 },
}

const JOBS: &str = "SELECT jobid AS id, datname AS database, usename AS role, command,
      CASE WHEN datname = current_database() THEN relid::regclass::text ELSE relid::text END AS relation,
      state, phase, tuples_done, tuples_total, date_trunc('second', job_start) AS started, error
    FROM pg_jobs ORDER BY jobid";

impl Command for Manage<JobAction> {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let (function, id, outcome) = match self.action {
            JobAction::List => return self.list(client, JOBS),
            JobAction::Pause { id } => ("pg_pause_job", id, "paused"),
            JobAction::Resume { id } => ("pg_resume_job", id, "resumed"),
            JobAction::Cancel { id } => ("pg_cancel_job", id, "canceled"),
        };
        self.call(client, &format!("{function}('{id}')"), "job", id, outcome)
    }
}

#[derive(Subcommand)]
pub enum SagaAction {
    /// List the database's unfinished sagas, or with --all the newest thousand
    List {
        /// Include finished sagas
        #[arg(long)]
        all: bool,
    },
    /// List the steps of a saga
    Steps { id: i64 },
    /// Retry the failed step of a stuck saga
    Retry(Repair),
    /// Count the failed step of a stuck saga as done
    Skip(Repair),
    /// Undo all steps of a saga
    Abort(Repair),
}

#[derive(clap::Args)]
pub struct Repair {
    id: i64,
    /// The reason, for the audit table
    reason: String,
}

const SAGAS: &str = "SELECT id, schemaname AS schema, name, state, started_by, date_trunc('second', started) AS started, next_run, error FROM pg_sagas";
const STEPS: &str =
    "SELECT name, compensates, state, attempts, began, ended, next_run, error FROM pg_saga_steps";

impl Command for Manage<SagaAction> {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let (function, Repair { id, reason }, outcome) = match &self.action {
            SagaAction::List { all: true } => {
                return self.list(client, &format!("{SAGAS} ORDER BY id DESC LIMIT 1000"));
            }
            SagaAction::List { all: false } => {
                return self.list(
                    client,
                    &format!("{SAGAS} WHERE state NOT IN ('completed', 'compensated') ORDER BY id"),
                );
            }
            SagaAction::Steps { id } => {
                return self.list(client, &format!("{STEPS} WHERE saga = {id} ORDER BY began"));
            }
            SagaAction::Retry(repair) => ("saga_retry", repair, "retrying"),
            SagaAction::Skip(repair) => ("saga_skip", repair, "skipped a step"),
            SagaAction::Abort(repair) => ("saga_abort", repair, "aborting"),
        };
        self.call(client, &format!("{function}({id}, {})", escape_literal(reason)), "saga", *id, outcome)
    }
}

#[derive(Subcommand)]
pub enum SlotAction {
    /// List the replication slots of all databases
    List,
    /// Create a slot that keeps the database's changes from now on
    Create {
        name: String,
        /// The output plugin: pgoutput for publications, or wal2json for all tables
        #[arg(long, value_name = "NAME", default_value = "pgoutput")]
        plugin: String,
    },
    /// Show the first changes that a slot keeps, without consuming them
    Peek { name: String },
    /// Discard the changes of a slot up to an LSN
    Advance { name: String, lsn: String },
    /// Drop a slot, and the changes that it keeps
    Drop { name: String },
}

const SLOTS: &str = "SELECT slot_name AS name, database, plugin, active_pid AS reader, wal_status AS status,
      confirmed_flush_lsn AS confirmed, safe_wal_size AS bytes_until_lost
    FROM pg_replication_slots ORDER BY slot_name";
const PEEKED_CHANGES: u32 = 100;

impl Command for Manage<SlotAction> {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let (function, name, argument, outcome) = match &self.action {
            SlotAction::List => return self.list(client, SLOTS),
            SlotAction::Peek { name } => {
                let sql = format!(
                    "SELECT end_lsn, commit_time, operation, schema_name, table_name, old_row, new_row
                     FROM pg_changes({}, {PEEKED_CHANGES}) LIMIT {PEEKED_CHANGES}",
                    escape_literal(name)
                );
                return self.list(client, &sql);
            }
            SlotAction::Create { name, plugin } => {
                ("pg_create_logical_replication_slot", name, Some(plugin), "created")
            }
            SlotAction::Advance { name, lsn } => ("pg_replication_slot_advance", name, Some(lsn), "advanced"),
            SlotAction::Drop { name } => ("pg_drop_replication_slot", name, None, "dropped"),
        };
        let arguments = Vec::from_iter([name].into_iter().chain(argument).map(|text| escape_literal(text)));
        self.call(client, &format!("{function}({})", arguments.join(", ")), "slot", name.as_str(), outcome)
    }
}
