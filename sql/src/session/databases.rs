//! Ensures that no other session is connected to a database that is dropped, copied or renamed.

use super::lifecycle::Session;
use futures::future::BoxFuture;
use sql_catalog::privilege::member::{SIGNAL_BACKEND, has_privileges_of, is_superuser};
use sql_state::shared::Signal;
use sql_syntax::alone::{outlasts_rollback, runs_alone};
use sql_syntax::ddl::{AlterAction, ObjectKind};
use sql_syntax::{Body, DdlStatement, Statement};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::pin::pin;
use std::time::Duration;

/// A session whose connection has just closed may still be exiting: the number of rechecks and their interval, as in
/// PostgreSQL.
const MAX_POLLS: u32 = 100;
const PAUSE: Duration = Duration::from_millis(50);

impl Session {
    /// What some DDL statements require: no enclosing transaction block, and no session in a database that it drops, copies or renames.
    pub(super) fn check_alone<'a>(&'a mut self, statement: &'a Statement) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            match runs_alone(statement) {
                Some(what) if outlasts_rollback(statement) => self.txn.require_own_transaction(what)?,
                Some(what) => self.txn.prevent_block(what)?,
                None => {}
            }
            let Body::OwnDdl(definition) = &statement.body else { return Ok(()) };
            match &**definition {
                DdlStatement::Drop { kind: ObjectKind::Database, names, force, .. } => {
                    for name in names.iter().filter_map(|name| name.0.last()?.as_ident()) {
                        if let Some(database) = self.node.catalog.database_named(&name.value)
                            && self.owns_other(&name.value)?
                        {
                            sql_ddl::ddl::reject_subscriptions(database, &name.value, &self.node)?;
                        }
                        self.empty_database(&name.value, "database", *force).await?;
                    }
                    Ok(())
                }
                DdlStatement::Drop { kind: ObjectKind::Subscription, names, .. } => {
                    let (info, name) =
                        (self.info()?, names.first().and_then(|name| name.0.last()?.as_ident()));
                    match name.and_then(|name| info.catalog.subscription_named(&name.value)) {
                        Some(it) if it.slot.is_some() => {
                            self.txn.require_own_transaction("DROP SUBSCRIPTION")
                        }
                        _ => Ok(()),
                    }
                }
                DdlStatement::CreateDatabase { options, .. } => {
                    let template = options.iter().find(|(name, _)| name == "template");
                    match template.filter(|(_, name)| !sql_ddl::ddl::is_builtin_template(name)) {
                        Some((_, template)) => self.empty_database(template, "source database", false).await,
                        None => Ok(()),
                    }
                }
                DdlStatement::Alter { kind: ObjectKind::Database, name, actions, .. } => {
                    match (name.0.last().and_then(|part| part.as_ident()), &actions[..]) {
                        (Some(name), [AlterAction::Rename(_)]) if self.owns_other(&name.value)? => {
                            self.empty_database(&name.value, "database", false).await
                        }
                        _ => Ok(()),
                    }
                }
                _ => Ok(()),
            }
        })
    }

    /// Whether the role owns a database that is not the session's. If not, a rename has another error to report.
    fn owns_other(&mut self, name: &str) -> Result<bool> {
        let info = self.info()?;
        let database = info.catalog.database(name).filter(|database| database.oid != info.database);
        Ok(database.is_some_and(|database| has_privileges_of(&info.catalog, info.role, database.owner)))
    }

    /// Waits for the other sessions to leave a database, terminating them first with `force`. 55006 if they stay.
    async fn empty_database(&mut self, name: &str, what: &str, force: bool) -> Result<()> {
        let Some(database) = self.node.catalog.database_named(name) else { return Ok(()) };
        let in_use = |detail: String| {
            SqlError::new(
                SqlState::OBJECT_IN_USE,
                format!("{what} \"{name}\" is being accessed by other users"),
            )
            .with_detail(detail)
        };
        let prepared = self.node.prepared.clone();
        let reject_prepared =
            || match prepared.list()?.iter().filter(|prepared| prepared.database == database).count() {
                0 => Ok(()),
                1 => Err(in_use("There is 1 prepared transaction using the database.".to_owned())),
                n => Err(in_use(format!("There are {n} prepared transactions using the database."))),
            };
        reject_prepared()?;
        if force && database != self.info.database {
            self.show_out(database, name)?;
        }
        for _ in 0..MAX_POLLS {
            if self.entry.sessions.others_in(database, &self.entry.handle)? == 0 {
                return reject_prepared();
            }
            self.entry.handle.or_interrupt(pin!(tokio::time::sleep(PAUSE))).await?;
        }
        let detail = match self.entry.sessions.others_in(database, &self.entry.handle)? {
            1 => "There is 1 other session using the database.".to_owned(),
            n => format!("There are {n} other sessions using the database."),
        };
        Err(in_use(detail))
    }

    /// Terminates the sessions in a database, unless the role may not drop it; DROP DATABASE reports that error.
    fn show_out(&mut self, database: Oid, name: &str) -> Result<()> {
        let info = self.info()?;
        let catalog = &info.catalog;
        if !catalog.database(name).is_some_and(|database| {
            !database.is_template() && has_privileges_of(catalog, info.role, database.owner)
        }) {
            return Ok(());
        }
        let mut others = info.sessions.all_activity()?;
        others.retain(|(pid, a)| *pid != info.pid && a.database == database);
        let denied = |message| Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        for (_, other) in &others {
            if is_superuser(catalog, other.role) && !info.superuser {
                return denied("must be a superuser to terminate superuser process");
            }
            if !has_privileges_of(catalog, info.role, other.role)
                && !has_privileges_of(catalog, info.role, SIGNAL_BACKEND)
            {
                return denied(
                    "must be a member of the role whose process is being terminated or member of pg_signal_backend",
                );
            }
        }
        others.iter().try_for_each(|(pid, _)| info.sessions.signal(*pid, Signal::Terminate))
    }
}
