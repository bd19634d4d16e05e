//! The extended query protocol: Parse, Bind, Execute, Close.

use super::lifecycle::Session;
use super::plan_cache::{Known, is_lasting};
use super::portals::{Formats, Portal, Portals};
use super::statements::Prepared;
use sql_state::shared::Phase;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

impl Session {
    /// Parse of a text that was analysed before. `None`: `parse` does it, and may take long.
    pub fn parse_known(&mut self, name: &str, text: &str, declared: &[Oid]) -> Option<Result<()>> {
        self.begin_command();
        let prepared = self.known(text, declared)?;
        self.show_text(text);
        if self.locks_at_parse(name, &prepared) && !self.try_lock_analysed(&prepared) {
            return None;
        }
        Some(self.name_free(name).map(|()| self.keep_statement(name, prepared)))
    }

    fn name_free(&mut self, name: &str) -> Result<()> {
        if name.is_empty() {
            self.statements.clear_unnamed();
            return Ok(());
        }
        self.statements.check_free(name)
    }

    /// Parse, up to `keep_statement`. `declared` are the type OIDs the client gave, 0 for those to infer.
    pub fn parse(&mut self, name: &str, text: &str, declared: Vec<Oid>) -> Result<Arc<Prepared>> {
        self.begin_command();
        self.show_text(text);
        self.name_free(name)?;
        let mut statements = self.read(text)?;
        if statements.len() > 1 {
            return Err(SqlError::new(
                sql_types::SqlState::SYNTAX_ERROR,
                "cannot insert multiple commands into a prepared statement",
            ));
        }
        let statement = statements.pop();
        if let Some(statement) = &statement {
            self.check_allowed(statement)?;
        }
        let prepared = Arc::new(self.analyse_shared(statement, declared)?);
        if is_lasting(text, &prepared) {
            let types = prepared.declared.iter().copied();
            self.analysed.put(text, types, Known::Prepared(prepared.clone()));
        }
        Ok(prepared)
    }

    /// Ends Parse, when the statement's tables are locked.
    pub fn keep_statement(&mut self, name: &str, prepared: Arc<Prepared>) {
        self.statements.put(name, prepared, self.statement_start);
    }

    /// The statement that a Bind or Describe names. `None`: `statement` has to replan it, which may take long.
    pub fn statement_known(&mut self, name: &str) -> Result<Option<Arc<Prepared>>> {
        self.begin_command();
        let prepared = self.statements.get(name)?.clone();
        if let Some(statement) = &prepared.statement {
            self.check_allowed(statement)?;
        }
        Ok(self.is_current(&prepared).then_some(prepared))
    }

    /// The statement that a Bind or Describe names, replanned if the catalog moved on.
    pub fn statement(&mut self, name: &str) -> Result<Arc<Prepared>> {
        self.begin_command();
        if let Some(statement) = &self.statements.get(name)?.statement {
            self.check_allowed(statement)?;
        }
        self.replanned_statement(name)
    }

    /// `statement` within a running command.
    pub(super) fn replanned_statement(&mut self, name: &str) -> Result<Arc<Prepared>> {
        let prepared = self.statements.get(name)?.clone();
        if self.is_current(&prepared) {
            return Ok(prepared);
        }
        let fresh = self.analyse_shared(prepared.statement.clone(), prepared.params.clone())?;
        let fresh = Arc::new(fresh.replacing(&prepared)?);
        self.statements.put(name, fresh.clone(), self.statement_start);
        Ok(fresh)
    }

    /// Bind: parameters are already values.
    pub fn bind(
        &mut self,
        name: &str,
        prepared: Arc<Prepared>,
        params: Vec<Datum>,
        formats: Formats,
    ) -> Result<()> {
        self.portals.check_free(name)?;
        let portal = self.portal(prepared, params, formats)?;
        self.info.objects.set_in_portal(name.is_empty());
        self.portals.put(name, portal);
        Ok(())
    }

    /// 25P02 for a portal that a failed block does not let run.
    pub fn check_portal(&mut self, name: &str) -> Result<()> {
        self.begin_command();
        match &self.portals.get(name)?.prepared.statement {
            Some(statement) => self.check_allowed(statement),
            None => Ok(()),
        }
    }

    /// Takes a portal out to run it.
    pub fn begin_execute(&mut self, name: &str) -> Result<Portal> {
        self.check_portal(name)?;
        let portal = self.portals.take(name)?;
        if let Some(statement) = &portal.prepared.statement {
            self.show_text(&statement.text);
        }
        Ok(portal)
    }

    /// Puts a portal back, unless its transaction has ended meanwhile.
    pub fn end_execute(&mut self, name: &str, portal: Portal) {
        if self.txn.phase != Phase::Idle {
            self.portals.put(name, portal);
        }
    }

    pub fn portals(&mut self) -> &mut Portals {
        &mut self.portals
    }

    /// Close of a statement: its portals go too.
    pub fn close_statement(&mut self, name: &str) {
        self.statements.remove(name);
    }
}
