//! The statements that a session executes itself.
//!
//! `utility` sends each one to its module: `block` (transactions), `setting`, `prepared` (PREPARE and EXECUTE), `fetch`
//! (cursors), `two_phase` (PREPARE TRANSACTION), `notify`, `backup`, `system` (ALTER SYSTEM); the few others are here.

mod backup;
mod block;
mod fetch;
mod notify;
mod prepared;
mod setting;
mod system;
mod two_phase;

use super::admission::needs_admission;
use super::deferred::Deferred;
use super::lifecycle::Session;
use super::portals::PortalState;
use super::statements::Prepared;
use crate::dispatch::utility;
use futures::future::BoxFuture;
use sql_catalog::ir::OutputColumn;
use sql_catalog::settings;
use sql_syntax::words::Ending;
use sql_syntax::{Body, Discard, SessionStatement, Statement, VacuumTarget};
use sql_types::error::Notice;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// What a session's statement leads to.
pub(super) enum Outcome {
    Done(String),
    /// The portal continues in this state: rows to hand out, another statement to run.
    Next(PortalState),
}

pub(super) fn done(tag: &str) -> Result<Outcome> {
    Ok(Outcome::Done(tag.to_owned()))
}

fn column(name: &str) -> OutputColumn {
    OutputColumn { name: name.to_owned(), ty: TypeRef::of(Oid::TEXT), origin: None }
}

impl Session {
    /// The result columns of a session's statement, as they are now.
    pub(super) fn utility_columns(&self, statement: &SessionStatement) -> Option<Arc<[OutputColumn]>> {
        match statement {
            SessionStatement::Show { name: Some(name) } => {
                let known = settings::find(name).map(|id| id.definition().name);
                Some(Arc::from(vec![column(known.unwrap_or(name))]))
            }
            SessionStatement::Show { name: None } => {
                Some(Arc::from(vec![column("name"), column("setting"), column("description")]))
            }
            SessionStatement::Backup(what) => backup::columns(what),
            SessionStatement::Execute { name, .. } => {
                self.statements.get(name).ok().and_then(|prepared| prepared.columns.clone())
            }
            SessionStatement::Fetch { name, move_only: false, .. } => {
                self.portals.get(name).ok().and_then(|portal| portal.columns.clone())
            }
            _ => None,
        }
    }

    /// Runs a statement of the session. All but the end of a transaction is boxed: the future would be as
    /// large as the largest of them.
    pub(super) fn utility(
        &mut self,
        prepared: Arc<Prepared>,
        params: Vec<Datum>,
    ) -> BoxFuture<'_, Result<Outcome>> {
        self.txn.has_run_utility = true;
        Box::pin(async move {
            let Some(whole @ Statement { body: Body::Session(statement), .. }) = &prepared.statement else {
                return Err(SqlError::internal("a portal without a statement of the session"));
            };
            self.unanswered = self.unanswered.with_utility(statement);
            if needs_admission(whole, statement) && !self.try_admit() {
                self.await_admission().await?;
                self.follow_catalog();
            }
            match &**statement {
                SessionStatement::Begin { modes, start } => {
                    if let Some(as_of) = &prepared.statement.as_ref().and_then(|s| s.as_of.as_ref()) {
                        Box::pin(self.begin_as_of(modes, as_of)).await?;
                    }
                    done(self.begin(modes, *start)?)
                }
                SessionStatement::Commit { chain } => self.commit_block(*chain).await,
                SessionStatement::Rollback { chain } => self.rollback_block(*chain),
                SessionStatement::Savepoint(name) => self.savepoint(name),
                SessionStatement::Release(name) => self.release(name),
                SessionStatement::RollbackTo(name) => self.rollback_to(name),
                SessionStatement::SetTransaction { modes, session } => self.set_transaction(modes, *session),
                SessionStatement::PrepareTransaction(gid) => Box::pin(self.prepare_transaction(gid)).await,
                SessionStatement::CommitPrepared(gid) => {
                    Box::pin(self.finish_prepared(gid, Ending::Commit)).await
                }
                SessionStatement::RollbackPrepared(gid) => {
                    Box::pin(self.finish_prepared(gid, Ending::Rollback)).await
                }
                SessionStatement::SetSnapshot(id) => self.import_snapshot(id),
                SessionStatement::NotBuilt(what) => Err(SqlError::not_built(what)),
                SessionStatement::SetConstraints { names, deferred } => {
                    Box::pin(self.set_constraints(names.as_deref(), *deferred)).await
                }
                SessionStatement::Set { scope, name, values } => self.set(*scope, name, values.as_deref()),
                SessionStatement::Reset { name } => self.reset(name.as_deref()),
                SessionStatement::Show { name } => self.show(name.as_deref()),
                SessionStatement::AlterSystem(alter) => Box::pin(self.alter_system(whole, alter)).await,
                SessionStatement::Prepare { name, types, statement } => self.prepare(name, types, statement),
                SessionStatement::Execute { name, args } => Box::pin(self.execute_prepared(name, args)).await,
                SessionStatement::Deallocate { name } => self.deallocate(name.as_deref()),
                SessionStatement::Declare { .. } => {
                    Box::pin(self.declare(statement, &prepared.params, params)).await
                }
                SessionStatement::Fetch { name, direction, move_only } => {
                    Box::pin(self.fetch(name, *direction, *move_only)).await
                }
                SessionStatement::Close { name } => self.close_cursor(name.as_deref()),
                SessionStatement::Discard(what) => Box::pin(self.discard(*what)).await,
                SessionStatement::Listen(channel) => self.listen(channel),
                SessionStatement::Unlisten(channel) => self.unlisten(channel.as_deref()),
                SessionStatement::Notify { channel, payload } => self.notify(channel, payload),
                SessionStatement::LockTable(lock) => {
                    self.txn.require_block("LOCK TABLE")?;
                    let sees_newest = self.sees_newest();
                    Box::pin(self.with_context(async |cx| utility::lock_tables(lock, sees_newest, cx).await))
                        .await?;
                    done("LOCK TABLE")
                }
                SessionStatement::Backup(backup) => Box::pin(self.backup(whole, backup)).await,
                SessionStatement::Checkpoint => self.checkpoint(),
                SessionStatement::Load => done("LOAD"),
                SessionStatement::Vacuum { vacuum, analyze, tables } => {
                    Box::pin(self.vacuum(*vacuum, *analyze, tables)).await
                }
            }
        })
    }

    async fn set_constraints(&mut self, names: Option<&[Vec<String>]>, deferred: bool) -> Result<Outcome> {
        if !self.txn.in_block() {
            self.warn(
                SqlState::NO_ACTIVE_SQL_TRANSACTION,
                "SET CONSTRAINTS can only be used in transaction blocks",
            );
        }
        self.with_context(async |cx| utility::set_constraints(names, deferred, cx).await).await?;
        done("SET CONSTRAINTS")
    }

    async fn vacuum(&mut self, vacuum: bool, analyze: bool, tables: &[VacuumTarget]) -> Result<Outcome> {
        if vacuum {
            self.txn.prevent_block("VACUUM")?;
        }
        if self.sees_newest() {
            self.refresh_catalog()?;
        }
        self.with_context(async |cx| utility::vacuum(vacuum, analyze, tables, cx).await).await?;
        done(if vacuum { "VACUUM" } else { "ANALYZE" })
    }

    pub(super) fn warn(&mut self, code: SqlState, message: impl Into<String>) {
        self.notices.push(Notice { severity: "WARNING", error: SqlError::new(code, message) });
    }

    /// 42501 for other roles.
    fn require_superuser(&mut self, action: &str) -> Result<()> {
        match self.info()?.superuser {
            true => Ok(()),
            false => {
                Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied to {action}")))
            }
        }
    }

    fn checkpoint(&mut self) -> Result<Outcome> {
        let info = self.info()?;
        done(utility::checkpoint(&info.catalog, info.role)?)
    }

    async fn discard(&mut self, what: Discard) -> Result<Outcome> {
        match what {
            Discard::All => {
                self.txn.require_own_transaction("DISCARD ALL")?;
                self.portals.remove_named();
                self.statements.remove_named();
                self.settings.reset_all();
                self.change_authorization(None, false)?;
                self.forget_sequences();
                self.txn.deferred.push(Deferred::Unlisten(None));
                self.locks().table()?.unlock_all();
                self.with_context(async |cx| sql_ddl::ddl::discard_temporary(cx).await).await?;
                done("DISCARD ALL")
            }
            // Plans are checked against the catalog at every use.
            Discard::Plans => done("DISCARD PLANS"),
            Discard::Sequences => {
                self.forget_sequences();
                done("DISCARD SEQUENCES")
            }
            Discard::Temp => {
                self.with_context(async |cx| sql_ddl::ddl::discard_temporary(cx).await).await?;
                done("DISCARD TEMP")
            }
        }
    }
}
