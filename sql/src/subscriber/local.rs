//! A worker's session on this server.

use crate::session::{Formats, Prepared, Session, Step};
use futures::future::BoxFuture;
use sql_catalog::catalog::{CatalogSnapshot, SubscriptionDescriptor, TableDescriptor};
use sql_catalog::privilege::disclosure::is_subject;
use sql_catalog::privilege::member::can_set_role;
use sql_runtime::access::subscription::progress::{self, Progress, TableProgress};
use sql_runtime::access::subscription::{Publisher, workers};
use sql_runtime::access::{AllRows, Discard, ExecContext};
use sql_runtime::capture::Origin;
use sql_runtime::node::{ConnectionMode, SqlNode};
use sql_state::info::SessionInfo;
use sql_state::shared::{Phase, SessionHandle, Sessions};
use sql_syntax::Isolation;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio_util::task::AbortOnDropHandle;
use txn::{LockMode, Lsn};

/// These override the settings of the database, whose owner could otherwise substitute operators or change how values are read.
const SETTINGS: [(&str, &str); 10] = [
    ("session_replication_role", "replica"),
    ("search_path", ""),
    ("client_encoding", "UTF8"),
    ("intervalstyle", "postgres"),
    ("extra_float_digits", "3"),
    ("array_nulls", "on"),
    ("xmloption", "content"),
    ("synchronous_commit", "on"),
    ("lock_timeout", "0"),
    ("transaction_timeout", "0"),
];

/// One revision of a subscription, on the node that runs it.
pub(super) struct Subscription {
    pub(super) node: Arc<SqlNode>,
    pub(super) sessions: Arc<Sessions>,
    pub(super) definition: SubscriptionDescriptor,
}

impl Subscription {
    pub(super) fn writer_of(&self, table: &TableDescriptor) -> Oid {
        if self.definition.options.runs_as_table_owner { table.owner } else { self.definition.owner }
    }

    pub(super) async fn connect(&self, mode: ConnectionMode) -> Result<Publisher> {
        Publisher::connect(&self.node, &self.definition, mode).await
    }

    /// Runs the work of a session on the threads of queries, until the session is terminated or this future is dropped.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        session: Arc<SessionHandle>,
        work: BoxFuture<'static, T>,
    ) -> Result<T> {
        let task = AbortOnDropHandle::new(self.node.engine.spawn(session.cancel.charge(work))?);
        let terminated = async {
            while !session.is_terminated() {
                session.pushed().await;
            }
        };
        tokio::select! {
            done = task => done.map_err(|error| SqlError::internal(error.to_string())),
            () = terminated => Err(stopped()),
        }
    }
}

fn stopped() -> SqlError {
    SqlError::new(
        SqlState::ADMIN_SHUTDOWN,
        "terminating logical replication worker due to administrator command",
    )
}

pub(super) struct LocalSession {
    pub(super) session: Session,
    pub(super) of: Arc<Subscription>,
    /// The worker has claimed this `Progress::epoch`.
    pub(super) epoch: u64,
    info: Option<Arc<SessionInfo>>,
}

impl LocalSession {
    pub(super) fn open(of: &Arc<Subscription>, table: Option<Oid>) -> Result<LocalSession> {
        let it = &of.definition;
        let mut session = Session::of_role(&of.node, &of.sessions, it.database, it.owner)?;
        let name = workers::application_name(it.oid, table);
        let settings = SETTINGS.into_iter().chain([("application_name", name.as_str())]);
        session.apply_startup(
            &Vec::from_iter(settings.map(|(name, value)| (name.to_owned(), value.to_owned()))),
            &[],
        )?;
        Ok(LocalSession { session, of: of.clone(), epoch: 0, info: None })
    }

    /// Begins a transaction unless one is open. Deferrable constraints wait for its end, because a statement of the publisher
    /// arrives row by row.
    async fn begin(&mut self) -> Result<()> {
        if self.session.txn().phase() == Phase::Block {
            return Ok(());
        }
        self.session.begin_alone(Isolation::ReadCommitted, "logical replication").await?;
        self.execute("SET CONSTRAINTS ALL DEFERRED").await.map(drop)
    }

    /// As `begin`, for a transaction that writes rows of the publisher. Our own slots name that as its origin.
    pub(super) async fn begin_writing(&mut self, lsn: Lsn) -> Result<()> {
        if self.session.txn().phase() != Phase::Block {
            self.begin().await?;
            let origin = Origin { name: self.of.definition.origin_name(), lsn: lsn.0 };
            self.context()?.txn.origin = Some(Box::new(origin));
        }
        Ok(())
    }

    /// Takes the role that writes to a table, until the next call or the commit.
    pub(super) async fn act_for(&mut self, table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<()> {
        let (owner, role) = (self.of.definition.owner, self.of.writer_of(table));
        let name = |role: Oid| catalog.role_by_oid(role).map_or("", |it| it.name.as_str());
        if role != owner && !can_set_role(catalog, owner, role) {
            let message = format!("role \"{}\" cannot SET ROLE to \"{}\"", name(owner), name(role));
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        // A policy would hide the rows to update or delete, and their changes would be skipped.
        if is_subject(catalog, role, table) {
            let message = format!(
                "user \"{}\" cannot replicate into relation with row-level security enabled: \"{}\"",
                name(role),
                table.name
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        self.session.act_for((role != owner).then_some(role)).await
    }

    pub(super) async fn commit(&mut self) -> Result<()> {
        self.info = None;
        self.session.act_for(None).await?;
        self.session.end_alone(Ok(())).await
    }

    pub(super) fn context(&mut self) -> Result<ExecContext<'_>> {
        let info = self.info.insert(self.session.info()?);
        self.session.context(info)
    }

    /// Runs one statement, and returns its last step and its rows.
    pub(super) fn execute<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<(Step, Vec<Vec<Datum>>)>> {
        Box::pin(async move {
            let (prepared, mut rows) = (self.session.parse("", text, vec![])?, AllRows(vec![]));
            let mut portal = self.session.open_analysed(prepared)?;
            let step = self.session.run(&mut portal, None, &mut rows).await?;
            Ok((step, rows.0))
        })
    }

    /// Runs a statement on one row, and returns whether it has found that row. It looks again after a concurrent change, because
    /// the `ctid` that selects one row among duplicates names only the old version.
    pub(super) fn change(
        &mut self,
        prepared: Arc<Prepared>,
        params: Vec<Datum>,
    ) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let locks = self.session.info()?.locks.clone();
            loop {
                self.session.bind("", prepared.clone(), params.clone(), Formats::default())?;
                let mut portal = self.session.begin_execute("")?;
                let step = self.session.run(&mut portal, None, &mut Discard).await?;
                self.session.take_notices();
                let is_found = matches!(step, Step::Done(tag) if !tag.ends_with(" 0"));
                if !locks.has_skipped_row.swap(false, Ordering::Relaxed) || is_found {
                    return Ok(is_found);
                }
            }
        })
    }

    /// Locks the subscription's progress. Fails if the subscription has been altered.
    pub(super) async fn lock(&mut self, mode: LockMode) -> Result<Progress> {
        self.begin().await?;
        let SubscriptionDescriptor { oid, database, revision, .. } = self.of.definition;
        let progress = progress::lock(&mut self.context()?, oid, mode).await?;
        // DDL publishes its catalog before it releases that lock.
        let newest =
            self.of.node.catalog.snapshot(database).and_then(|it| Some(it.subscription(oid)?.revision));
        if newest == Some(revision) { Ok(progress) } else { Err(stopped()) }
    }

    /// As `lock`, and fails if another worker has begun.
    pub(super) async fn fence(&mut self, mode: LockMode) -> Result<Progress> {
        let progress = self.lock(mode).await?;
        if progress.epoch == self.epoch { Ok(progress) } else { Err(stopped()) }
    }

    /// Commits with a progress that has been locked for update.
    pub(super) async fn save(&mut self, progress: &Progress) -> Result<()> {
        let oid = self.of.definition.oid;
        progress::put(&mut self.context()?, oid, progress)?;
        self.commit().await
    }

    pub(super) async fn save_table(&mut self, table: &TableProgress) -> Result<()> {
        self.fence(LockMode::Share).await?;
        let oid = self.of.definition.oid;
        progress::put_table(&mut self.context()?, oid, table).await?;
        self.commit().await
    }

    /// Returns the subscription's tables that still exist, in a transaction of its own.
    pub(super) async fn tables(&mut self) -> Result<Vec<TableProgress>> {
        self.begin().await?;
        let (oid, catalog) = (self.of.definition.oid, self.session.info()?.catalog.clone());
        let mut tables = progress::newest_tables(&mut self.context()?, oid).await?;
        tables.retain(|known| catalog.table(known.table).is_some());
        self.commit().await.map(|()| tables)
    }
}
