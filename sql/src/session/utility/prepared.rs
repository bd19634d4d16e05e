//! PREPARE, EXECUTE, DEALLOCATE.

use super::{Outcome, done};
use crate::dispatch;
use crate::session::lifecycle::Session;
use crate::session::portals::PortalState;
use crate::session::run;
use crate::session::statements::Prepared;
use sql_plan::plan::prepare::resolve_type;
use sql_plan::plan::prepared::{arguments_query, check_count};
use sql_runtime::access::{Progress, RowSink};
use sql_state::info::objects::no_statement;
use sql_syntax::Statement;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::sync::Arc;

impl Session {
    pub(super) fn prepare(
        &mut self,
        name: &str,
        types: &[sqlparser::ast::DataType],
        statement: &Statement,
    ) -> Result<Outcome> {
        self.statements.check_free(name)?;
        self.ensure_handle()?;
        let info = self.info()?;
        let catalog = run::snapshot(self.txn.handle.as_ref().expect("ensured above")).clone();
        let declared = types
            .iter()
            .map(|ty| resolve_type(&catalog, &info, ty).map(|ty| ty.oid))
            .collect::<Result<Vec<_>>>()?;
        let mut prepared = self.analyse_shared(Some(statement.clone()), declared)?;
        prepared.from_sql = true;
        self.statements.put(name, Arc::new(prepared), self.statement_start);
        done("PREPARE")
    }

    pub(super) async fn execute_prepared(&mut self, name: &str, args: &[String]) -> Result<Outcome> {
        let prepared = self.replanned_statement(name)?;
        if prepared.plan.is_none() {
            return Err(SqlError::not_built("EXECUTE of this kind of statement"));
        }
        check_count(name, args.len(), prepared.params.len())?;
        let params = if args.is_empty() { Vec::new() } else { self.evaluate(args, &prepared).await? };
        prepared.uses.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        Ok(Outcome::Next(PortalState::Ready { prepared, params }))
    }

    /// Plans the arguments of EXECUTE as a query of their own.
    fn plan_arguments(&mut self, args: &[String], target: &Prepared) -> Result<Prepared> {
        sql_syntax::parse(&arguments_query(args, &target.params))
            .and_then(|mut all| self.analyse(all.pop(), Vec::new()))
            .map_err(SqlError::unplaced)
    }

    /// The values of EXECUTE's arguments.
    async fn evaluate(&mut self, args: &[String], target: &Prepared) -> Result<Vec<Datum>> {
        let mut query = Arc::new(self.plan_arguments(args, target)?);
        // Arguments that read nothing leave the transaction's first snapshot to the statement, which locks its tables before.
        let may_read = query.runs()?.footprint().is_none_or(|footprint| !footprint.reads.is_empty());
        if may_read && target.statement.as_ref().is_some_and(|statement| statement.as_of.is_some()) {
            // AS OF SYSTEM TIME must be the first query of its transaction.
            self.entry.handle.or_interrupt(std::pin::pin!(self.node.refresh())).await??;
        } else if may_read {
            query = self.begin_plan(query, &[]).await?;
        }
        let mut execution = dispatch::start(query.runs()?, Vec::new());
        let mut row = OneRow(Vec::new());
        match self.execute(&mut execution, None, &mut row).await? {
            Progress::Done(_) => Ok(row.0),
            _ => Err(SqlError::internal("one row did not fit")),
        }
    }

    pub(super) fn deallocate(&mut self, name: Option<&str>) -> Result<Outcome> {
        match name {
            Some(name) if self.statements.remove(name) => done("DEALLOCATE"),
            Some(name) => Err(no_statement(name)),
            None => {
                self.statements.remove_named();
                done("DEALLOCATE ALL")
            }
        }
    }
}

/// Keeps the one row of EXECUTE's arguments.
struct OneRow(Vec<Datum>);

impl RowSink for OneRow {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.0 = row.to_vec();
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}
