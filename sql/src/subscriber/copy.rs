//! The initial copy: tables load in parallel from one snapshot of the publisher, and commit in chunks.
//!
//! The snapshot ends with the worker. The next one empties each unfinished table and copies it from a new snapshot, so each table
//! records the LSN from which the stream applies to it.

use super::local::{LocalSession, Subscription};
use super::worker::is_transient;
use crate::session::{Step, run};
use futures::future::join_all;
use parking_lot::Mutex;
use sql_ddl::ddl;
use sql_runtime::access::subscription::progress::{self, TableProgress, TableState};
use sql_runtime::access::subscription::{PublishedTable, Publisher};
use sql_runtime::node::ConnectionMode;
use sql_types::quote::quote_identifier;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::Arc;
use txn::{LockMode, Lsn};

/// A transaction takes this many bytes of COPY data. A larger one would need room on every node.
const CHUNK_BYTES: u64 = 32 << 20;
/// The publisher sends a message for each row. They are parsed in blocks of this size.
const BLOCK_BYTES: usize = 256 << 10;

/// The largest table is last.
type Queue = Vec<(TableProgress, PublishedTable)>;

/// Copies those of the tables that need it. After an error, the tables that have begun are completed.
pub(super) async fn all(
    local: &mut LocalSession,
    mut exporter: Publisher,
    tables: Vec<TableProgress>,
) -> Result<()> {
    let of = local.of.clone();
    let queue = plan(&of, exporter.tables(&of.definition.publications).await?, tables)?;
    let slot = format!("pg_{}_sync_{}", of.definition.oid, rand::random::<u64>());
    let (lsn, snapshot) = exporter.export_snapshot(&slot).await?;
    let mut readers = vec![];
    for _ in 0..queue.len().min(of.definition.options.copy_workers) {
        let mut reader = of.connect(ConnectionMode::Sql).await?;
        reader.import_snapshot(&snapshot).await?;
        readers.push(reader);
    }
    drop(exporter);
    clear_failure(local, is_transient).await?;

    let (queue, mut workers) = (Mutex::new(queue), vec![]);
    for reader in readers {
        workers.push(drain(&of, local.epoch, &queue, reader, lsn));
    }
    join_all(workers).await.into_iter().collect::<Result<()>>()?;
    clear_failure(local, |_| true).await
}

async fn clear_failure(local: &mut LocalSession, is_over: fn(SqlState) -> bool) -> Result<()> {
    let mut progress = local.fence(LockMode::Update).await?;
    progress.failure.take_if(|it| is_over(it.error.code));
    local.save(&progress).await
}

fn plan(of: &Subscription, published: Vec<PublishedTable>, tables: Vec<TableProgress>) -> Result<Queue> {
    let catalog = run::catalog(&of.node, of.definition.database)?;
    let mut sources: HashMap<Oid, PublishedTable> =
        published.into_iter().filter_map(|it| Some((it.name.resolve(&catalog).ok()?.oid, it))).collect();
    let mut queue = vec![];
    for known in tables.into_iter().filter(|known| known.state.needs_copy()) {
        let source = sources.remove(&known.table).ok_or_else(|| {
            let name = catalog.get(known.table).map_or("", |table| table.name());
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("table \"{name}\" is no longer published"))
                .with_hint("Run ALTER SUBSCRIPTION ... REFRESH PUBLICATION.")
        })?;
        queue.push((known, source));
    }
    queue.sort_by_key(|(_, source)| source.estimated_rows);
    Ok(queue)
}

async fn drain(
    of: &Arc<Subscription>,
    epoch: u64,
    queue: &Mutex<Queue>,
    mut publisher: Publisher,
    lsn: Lsn,
) -> Result<()> {
    loop {
        let Some((progress, source)) = queue.lock().pop() else { return Ok(()) };
        let mut local = LocalSession::open(of, Some(progress.table))?;
        local.epoch = epoch;
        let (session, name) = (local.session.handle().clone(), source.name.clone());
        let copy = TableCopy { local, publisher, source, progress };
        publisher = of.run(session, Box::pin(copy.run(lsn))).await.flatten().map_err(|error| {
            queue.lock().clear();
            name.blame(error)
        })?;
    }
}

struct TableCopy {
    local: LocalSession,
    publisher: Publisher,
    source: PublishedTable,
    progress: TableProgress,
}

impl TableCopy {
    async fn run(mut self, lsn: Lsn) -> Result<Publisher> {
        let columns = self.publisher.begin_copy(&self.source).await?;
        self.local.begin_writing(lsn).await?;
        let (catalog, name) = (self.local.session.info()?.catalog.clone(), self.source.name.clone());
        let table = name.resolve(&catalog)?;
        self.local.act_for(table, &catalog).await?;
        columns.iter().try_for_each(|column| name.column(table, column).map(drop))?;
        let list = Vec::from_iter(columns.iter().map(|column| quote_identifier(column))).join(", ");
        let list = if columns.is_empty() { list } else { format!("({list})") };
        let statement = format!("COPY {} {list} FROM STDIN", name.quoted());

        let own_rows = name.own_rows(table.partitioned.is_some());
        if self.progress.rows > 0 {
            self.discard_chunks(&own_rows).await?;
        }
        let chunk_bytes = if self.can_start_over(&own_rows).await? { CHUNK_BYTES } else { u64::MAX };
        self.progress = TableProgress { state: TableState::Copying, rows: 0, bytes: 0, ..self.progress };
        loop {
            self.local.save_table(&self.progress).await?;
            if !self.load_chunk(&statement, lsn, chunk_bytes).await? {
                break;
            }
        }
        self.publisher.end_copy(&self.source).await?;
        self.progress.state = TableState::Copied(lsn);
        self.local.save_table(&self.progress).await?;
        Ok(self.publisher)
    }

    async fn discard_chunks(&mut self, own_rows: &str) -> Result<()> {
        self.local.execute(&format!("LOCK TABLE {own_rows}")).await?;
        let copied = self.progress.rows;
        let query = format!("SELECT count(*) IN (0, {copied}) FROM {own_rows}");
        if !matches!(self.local.execute(&query).await?.1.concat()[..], [Datum::Bool(true)]) {
            let message = format!("table \"{}\" was changed during its unfinished copy", self.source.name);
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .with_hint("Empty the table, and the copy starts over."));
        }
        ddl::truncate_ignoring_references(&[self.progress.table], false, &mut self.local.context()?).await
    }

    /// Whether emptying the table would undo a part of the copy, and nothing else.
    async fn can_start_over(&mut self, own_rows: &str) -> Result<bool> {
        let (catalog, table) = (self.local.session.info()?.catalog.clone(), self.progress.table);
        if catalog.partition_tree(table).iter().any(|part| part.triggers.iter().any(|it| it.runs(true))) {
            return Ok(false);
        }
        let own = self.local.of.definition.oid;
        let others = Vec::from_iter(catalog.subscriptions().map(|it| it.oid).filter(|oid| *oid != own));
        for other in others {
            let tables = progress::newest_tables(&mut self.local.context()?, other).await?;
            if tables.iter().any(|known| known.table == table) {
                return Ok(false);
            }
        }
        Ok(self.local.execute(&format!("SELECT 1 FROM {own_rows} LIMIT 1")).await?.1.is_empty())
    }

    /// Returns whether more rows may follow.
    async fn load_chunk(&mut self, statement: &str, lsn: Lsn, max_bytes: u64) -> Result<bool> {
        self.local.begin_writing(lsn).await?;
        let catalog = self.local.session.info()?.catalog.clone();
        self.local.act_for(self.source.name.resolve(&catalog)?, &catalog).await?;
        let (Step::Copy(plan), _) = self.local.execute(statement).await? else {
            return Err(SqlError::internal("COPY has not begun"));
        };
        let (session, connection) = (&mut self.local.session, &mut self.publisher.connection);
        let mut copy = session.copy_in(plan).await?;
        let (mut block, end) = (Vec::<u8>::new(), self.progress.bytes.saturating_add(max_bytes));
        let has_more = loop {
            let Some(data) = poll_fn(|cx| connection.poll_data(cx)).await? else { break false };
            block.extend_from_slice(&data);
            self.progress.bytes += data.len() as u64;
            if self.progress.bytes >= end && data.ends_with(b"\n") {
                break true;
            }
            if block.len() >= BLOCK_BYTES {
                session.copy_push(&mut copy, &block).await?;
                session.take_notices();
                block.clear();
                tokio::task::yield_now().await;
            }
        };
        session.copy_push(&mut copy, &block).await?;
        self.progress.rows += session.copy_finish(copy).await?;
        Ok(has_more)
    }
}
