//! A session with `replication=database`, which takes replication commands besides SQL.

use super::lifecycle::Session;
use super::run;
use crate::replication::Sender;
use crate::replication::command::{self, Command, SnapshotAction};
use crate::replication::slot::{AcquiredSlot, BRIEFLY, NewSlot, current_lsn, require_replication};
use futures::future::BoxFuture;
use sql_catalog::ir::OutputColumn;
use sql_state::shared::{ExportedSnapshot, Exports};
use sql_syntax::Isolation;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::Ts;
use txn::LogPosition;

/// A failover continues the same history, so there is one timeline.
const TIMELINE: i32 = 1;

#[derive(Default)]
pub(super) struct Walsender {
    /// The snapshot of the slot that the last command created.
    exported: Option<Exports>,
}

/// The result of a replication command.
pub enum Reply {
    Done { tag: &'static str },
    Row { tag: &'static str, columns: Vec<OutputColumn>, values: Vec<Datum> },
    Stream(Box<Sender>),
}

impl Session {
    pub(super) fn become_walsender(&mut self) -> Result<()> {
        let catalog = run::catalog(&self.node, self.info.database)?;
        require_replication(&catalog, self.info.authenticated, "start walsender")?;
        self.walsender = Some(Box::default());
        Ok(())
    }

    pub fn is_walsender(&self) -> bool {
        self.walsender.is_some()
    }

    /// Runs a query string if it is a replication command, and the session takes those.
    pub fn replication_command<'s>(&'s mut self, text: &'s str) -> BoxFuture<'s, Result<Option<Reply>>> {
        Box::pin(async move {
            let Some(walsender) = &mut self.walsender else { return Ok(None) };
            drop(walsender.exported.take());
            let Some(command) = command::parse(text)? else { return Ok(None) };
            self.show_text(text);
            self.txn.check_not_failed()?;
            let handle = self.handle().clone();
            handle.or_interrupt(std::pin::pin!(self.run_replication_command(command))).await?.map(Some)
        })
    }

    async fn run_replication_command(&mut self, command: Command) -> Result<Reply> {
        let info = self.info()?;
        match command {
            Command::IdentifySystem => {
                let identifier = self.node.system_identifier.get().map(i64::to_string);
                let fields = [
                    ("systemid", identifier.map_or(Datum::Null, Datum::text)),
                    ("timeline", Datum::Int4(TIMELINE)),
                    ("xlogpos", Datum::text(current_lsn(&self.node).await?.to_string())),
                    ("dbname", Datum::text(&*info.database_name)),
                ];
                Ok(row("IDENTIFY_SYSTEM", fields))
            }
            Command::CreateSlot(slot, action) => self.create_slot(&slot, action).await,
            Command::AlterSlot { name, failover } => {
                let mut slot = AcquiredSlot::acquire(&self.node, &info, &name, BRIEFLY).await?;
                if let Some(failover) = failover {
                    slot.set_failover(failover).await?;
                }
                Ok(Reply::Done { tag: "ALTER_REPLICATION_SLOT" })
            }
            Command::DropSlot { name, waits } => {
                let timeout = if waits { None } else { BRIEFLY };
                AcquiredSlot::acquire(&self.node, &info, &name, timeout).await?.remove(&info).await?;
                Ok(Reply::Done { tag: "DROP_REPLICATION_SLOT" })
            }
            Command::Start(start) => {
                self.txn.prevent_block("START_REPLICATION")?;
                // A stream is no transaction, so neither `transaction_timeout` nor the log of long transactions applies.
                self.sync().await?;
                self.handle().activity.lock().transaction_start = None;
                Ok(Reply::Stream(Box::new(Sender::start(&self.node, info, start).await?)))
            }
        }
    }

    async fn create_slot(&mut self, slot: &NewSlot, action: SnapshotAction) -> Result<Reply> {
        self.check_snapshot_action(action)?;
        let info = self.info()?;
        let LogPosition { ts, lsn } = slot.create(&self.node, &info).await?;
        self.node.catalog.await_published(ts).await;
        let mut snapshot_name = Datum::Null;
        match action {
            SnapshotAction::Export => snapshot_name = Datum::text(self.export_slot_snapshot(ts)?),
            SnapshotAction::Use => self.read_at(ts, self.catalog_at(ts)?, self.txn.modes)?,
            SnapshotAction::Nothing => {}
        }
        let fields = [
            ("slot_name", Datum::text(&slot.name)),
            ("consistent_point", Datum::text(lsn.to_string())),
            ("snapshot_name", snapshot_name),
            ("output_plugin", Datum::text(slot.plugin.name())),
        ];
        Ok(row("CREATE_REPLICATION_SLOT", fields))
    }

    fn check_snapshot_action(&self, action: SnapshotAction) -> Result<()> {
        let txn = &self.txn;
        let rule = match action {
            SnapshotAction::Export if txn.in_block() => {
                "(SNAPSHOT 'export') must not be called inside a transaction"
            }
            SnapshotAction::Use if !txn.in_block() => "(SNAPSHOT 'use') must be called inside a transaction",
            SnapshotAction::Use if txn.modes.isolation != Isolation::RepeatableRead => {
                "(SNAPSHOT 'use') must be called in REPEATABLE READ isolation mode transaction"
            }
            SnapshotAction::Use if txn.has_queried || !txn.savepoints.is_empty() => {
                "(SNAPSHOT 'use') must be called before any query"
            }
            _ => return Ok(()),
        };
        Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, format!("CREATE_REPLICATION_SLOT ... {rule}")))
    }

    fn export_slot_snapshot(&mut self, ts: Ts) -> Result<String> {
        let snapshot = ExportedSnapshot {
            view: self.node.db.view(ts).pinned(),
            catalog: self.catalog_at(ts)?,
            database: self.info.database,
            isolation: Isolation::RepeatableRead,
            read_only: true,
        };
        let mut exports = Exports::new(self.node.exported.clone());
        let name = exports.add(self.info.pid, u64::from(ts.0 as u32), snapshot)?;
        self.walsender = Some(Box::new(Walsender { exported: Some(exports) }));
        Ok(name)
    }
}

fn row(tag: &'static str, fields: [(&str, Datum); 4]) -> Reply {
    let column = |(name, value): (&str, Datum)| {
        let ty = if matches!(value, Datum::Int4(_)) { Oid::INT4 } else { Oid::TEXT };
        (OutputColumn { name: name.to_owned(), ty: TypeRef::of(ty), origin: None }, value)
    };
    let (columns, values) = fields.into_iter().map(column).unzip();
    Reply::Row { tag, columns, values }
}
