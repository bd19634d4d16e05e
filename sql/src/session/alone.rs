//! Transactions that the server runs for itself: no client, no statement of one, one task from begin to commit.

use super::lifecycle::{Session, SessionStart};
use super::run;
use crate::dispatch;
use crate::dispatch::event_trigger;
use futures::future::BoxFuture;
use sql_catalog::catalog::{DdlEvent, RoleDescriptor};
use sql_ddl::ddl::role::superusers;
use sql_runtime::access::ExecContext;
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_state::info::event::FiredEvent;
use sql_state::info::identity::Modes;
use sql_state::shared::{Phase, Sessions};
use sql_syntax::Isolation;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

const LOGIN_TAG: &str = "LOGIN";

impl Session {
    /// A session of a role in a database, with the role's settings. It acts as that role, whatever the role becomes when it
    /// logs in.
    pub fn of_role(
        node: &Arc<SqlNode>,
        sessions: &Arc<Sessions>,
        database: Oid,
        role: Oid,
    ) -> Result<Session> {
        let catalog = run::catalog(node, database)?;
        let known = catalog.role_by_oid(role).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role with OID {role} does not exist"))
        })?;
        let name = catalog.get(database).map(|database| database.name().to_owned()).unwrap_or_default();
        let login = run::login(node, &name, &known.name)?;
        let closing = |_| SqlError::new(SqlState::ADMIN_SHUTDOWN, "the database system is shutting down");
        let mut session = Session::new(SessionStart {
            node: node.clone(),
            entry: sessions.enter(None).map_err(closing)?,
            database,
            database_name: Arc::from(name),
            role,
            role_name: Arc::from(known.name.as_str()),
            superuser: login.superuser,
        });
        let (_, settings): (Vec<_>, Vec<_>) =
            login.settings.into_iter().partition(|(name, _)| name.eq_ignore_ascii_case("role"));
        session.apply_startup(&settings, &[])?;
        Ok(session)
    }

    /// Commits a change of the first superuser, whatever its privileges and settings are. Returns the role's name.
    pub fn change_first_superuser<'a>(
        node: &'a Arc<SqlNode>,
        sessions: &'a Arc<Sessions>,
        database: Oid,
        edit: &'a (dyn Fn(&mut RoleDescriptor) + Sync),
    ) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            let mut session = Session::of_role(node, sessions, database, Oid::BOOTSTRAP_ROLE)?;
            // A prepared transaction may hold the role's lock.
            let timeouts = [("statement_timeout", "0"), ("lock_timeout", "2s")];
            session.apply_startup(&[], &timeouts.map(|(name, value)| (name.to_owned(), value.to_owned())))?;
            let info =
                session.begin_alone(Isolation::ReadCommitted, "password of the first superuser").await?;
            let done = async { superusers::change_first(edit, &mut session.context(&info)?).await }.await;
            session.end_alone(done).await
        })
    }

    pub fn has_login_triggers(&mut self) -> Result<bool> {
        let catalog = run::catalog(&self.node, self.info.database)?;
        Ok(catalog.event_triggers().next().is_some()
            && !event_trigger::due(DdlEvent::Login, LOGIN_TAG, &catalog, &*self.info()?).is_empty())
    }

    /// Runs the login triggers of the database in one transaction. An error refuses the login.
    pub fn fire_login_triggers(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let info = self.begin_alone(Isolation::ReadCommitted, "login triggers").await?;
            let event = FiredEvent { commands: vec![], dropped: None };
            let handle = self.handle().clone();
            let work = async {
                event_trigger::fire(DdlEvent::Login, LOGIN_TAG, event, &mut self.context(&info)?).await
            };
            let done = handle.or_interrupt(Box::pin(work).as_mut()).await.and_then(|done| done);
            let notices = self.take_notices();
            let ended = self.end_alone(done).await;
            self.notices = notices;
            ended
        })
    }

    /// Begins an internal transaction and returns its `SessionInfo`. Other sessions see `shown` as its query.
    pub(crate) async fn begin_alone(
        &mut self,
        isolation: Isolation,
        shown: &str,
    ) -> Result<Arc<SessionInfo>> {
        self.node.refresh().await?;
        self.begin_command();
        self.txn.phase = Phase::Block;
        self.txn.modes = Modes { isolation, read_only: false, deferrable: false };
        self.show_text(shown);
        let info = self.start_query().and_then(|()| self.info());
        if info.is_err() {
            self.rollback();
        }
        info
    }

    /// What runs in the transaction.
    pub(crate) fn context<'s>(&'s mut self, info: &'s Arc<SessionInfo>) -> Result<ExecContext<'s>> {
        self.ensure_handle()?;
        Ok(dispatch::context(
            &self.node,
            self.txn.handle.as_mut().expect("ensured above"),
            info,
            &self.entry.handle.cancel,
            &mut self.notices,
        ))
    }

    /// Commits, unless the work has failed.
    pub(crate) async fn end_alone<T>(&mut self, done: Result<T>) -> Result<T> {
        let effects = self.info.effects.take();
        let done = done.and_then(|done| {
            effects.into_iter().try_for_each(|effect| self.apply(effect))?;
            Ok(done)
        });
        let ended = match done {
            Ok(done) => self.commit().await.map(|()| done),
            failed => failed,
        };
        if ended.is_err() {
            self.rollback();
        }
        if self.is_ahead_of_peers() {
            self.await_peers().await;
        }
        drop(self.take_notices());
        self.idle();
        ended
    }

    /// Releases locks, and returns whether the session is reusable: it has no changed settings or temporary tables.
    pub(crate) fn is_reusable(&mut self, settings: u64) -> bool {
        let Ok(locks) = self.locks().table() else { return false };
        locks.unlock_all();
        let info = &self.info;
        !self.entry.handle.is_terminated()
            && self.settings.live().version == settings
            && info.locks.origin.lock().is_none()
            && info.temporary_schema(&info.catalog).is_none()
    }
}
