//! PREPARE, EXECUTE, DEALLOCATE.

use super::{Outcome, done};
use crate::access::{Progress, RowSink};
use crate::bind::assignment_text;
use crate::expr::CallContext;
use crate::info::SessionInfo;
use crate::plan::prepare::resolve_type;
use crate::quote::quote_literal;
use crate::session::lifecycle::Session;
use crate::session::portals::PortalState;
use crate::session::statements::Prepared;
use crate::session::{run, statements};
use crate::syntax::lexer::{end_of, offset_of, tokens};
use crate::syntax::{self, Body, DdlStatement, Explain, SessionStatement, Statement};
use crate::types::format::OutputFormat;
use crate::types::{Datum, Io};
use crate::{Oid, Result, SqlError, SqlState, dispatch};
use sqlparser::tokenizer::Token;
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
        let text = format!("SELECT {}", argument_texts(args, &target.params).join(", "));
        syntax::parse(&text)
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
            self.node.refresh().await?;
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

    /// What EXPLAIN is to show of EXECUTE and DECLARE: the statement behind them, with its parameters' values in their
    /// places. The same for CREATE TABLE AS EXECUTE. `None`: it has a statement of its own.
    pub(in crate::session) fn explained(
        &mut self,
        statement: &Statement,
        info: &Arc<SessionInfo>,
    ) -> Result<Option<Statement>> {
        let Body::Explain(explain) = &statement.body else { return self.created_from(statement, info) };
        let around = |inner: Statement| {
            let nesting = inner.nesting.max(statement.nesting);
            let explain = Explain { statement: inner, ..Explain::clone(explain) };
            Statement { body: Body::Explain(Box::new(explain)), nesting, ..statement.clone() }
        };
        let Body::Session(session) = &explain.statement.body else {
            return Ok(self.created_from(&explain.statement, info)?.map(around));
        };
        let inner = match &**session {
            SessionStatement::Declare { statement, .. } => Statement::clone(statement),
            SessionStatement::Execute { name, args } => {
                let prepared = self.replanned_statement(name)?;
                check_count(name, args.len(), prepared.params.len())?;
                let Some(statement) = &prepared.statement else { return Ok(None) };
                // Inside the statement, an argument could read its columns.
                self.plan_arguments(args, &prepared)?;
                let values = argument_texts(args, &prepared.params);
                let text = with_values(&statement.text[statement.range.clone()], &values)?;
                syntax::parse(&text)?.pop().ok_or_else(|| SqlError::internal("no statement"))?
            }
            _ => return Ok(None),
        };
        Ok(Some(around(inner)))
    }

    /// CREATE TABLE AS EXECUTE with the prepared query, whose arguments are computed once.
    fn created_from(&mut self, statement: &Statement, info: &Arc<SessionInfo>) -> Result<Option<Statement>> {
        let Body::OwnDdl(definition) = &statement.body else { return Ok(None) };
        let DdlStatement::CreateTableAs(create) = &**definition else { return Ok(None) };
        let Body::Session(session) = &create.query.body else { return Ok(None) };
        let SessionStatement::Execute { name, args } = &**session else { return Ok(None) };
        if create.materialized {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"EXECUTE\"")
                .at(create.query.range.start));
        }
        let prepared = self.replanned_statement(name)?;
        check_count(name, args.len(), prepared.params.len())?;
        let is_query = |query: &&Statement| matches!(&query.body, Body::Bindable(tree) if matches!(**tree, sqlparser::ast::Statement::Query(_)));
        let (Some(query), Some(columns)) = (prepared.statement.as_ref().filter(is_query), &prepared.columns)
        else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "prepared statement is not a SELECT"));
        };
        let literal = |(arg, ty): (&String, &Oid)| -> Result<String> {
            let (base, value) = run::constant(&info.catalog, info, arg).map_err(SqlError::unplaced)?;
            // The session's format may lose digits and time zones.
            let call = CallContext::new(info, &info.catalog);
            let text = Io { fmt: &OutputFormat::default(), ..call.io() }.to_text(base, &value);
            let text = text.map_or_else(|| "NULL".to_owned(), |text| quote_literal(&text));
            Ok(assignment_text(&text, *ty, None))
        };
        let args = argument_texts(args, &prepared.params);
        let values = args.iter().zip(&prepared.params).map(literal).collect::<Result<Vec<_>>>()?;
        let text = with_values(&query.text[query.range.clone()], &values)?;
        let mut create = create.clone();
        *create.query = syntax::parse(&text)?.pop().ok_or_else(|| SqlError::internal("no statement"))?;
        let unnamed = columns.iter().skip(create.columns.len());
        create
            .columns
            .extend(unnamed.map(|column| sqlparser::ast::Ident::with_quote('"', column.name.clone())));
        Ok(Some(Statement {
            body: Body::OwnDdl(Box::new(DdlStatement::CreateTableAs(create))),
            ..statement.clone()
        }))
    }

    pub(super) fn deallocate(&mut self, name: Option<&str>) -> Result<Outcome> {
        match name {
            Some(name) if self.statements.remove(name) => done("DEALLOCATE"),
            Some(name) => Err(statements::no_statement(name)),
            None => {
                self.statements.remove_named();
                done("DEALLOCATE ALL")
            }
        }
    }
}

/// 42601 for another number of values than a statement has parameters.
fn check_count(name: &str, given: usize, wanted: usize) -> Result<()> {
    if given == wanted {
        return Ok(());
    }
    let message = format!("wrong number of parameters for prepared statement \"{name}\"");
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message)
        .with_detail(format!("Expected {wanted} parameters but got {given}.")))
}

/// Returns the arguments of EXECUTE as expressions of their parameters' types.
fn argument_texts(args: &[String], types: &[Oid]) -> Vec<String> {
    let numbered = (1..).zip(args.iter().zip(types));
    numbered.map(|(number, (arg, ty))| assignment_text(arg, *ty, Some(number))).collect()
}

/// A statement's text with values in the places of `$n`.
fn with_values(text: &str, values: &[String]) -> Result<String> {
    let (mut out, mut from) = (String::new(), 0);
    for token in tokens(text)? {
        let Token::Placeholder(name) = &token.token else { continue };
        let value = name[1..].parse::<usize>().ok().and_then(|n| values.get(n.checked_sub(1)?));
        if let (Some(value), Some(start), Some(end)) = (value, offset_of(token.span), end_of(token.span)) {
            out += &text[from..start];
            out += value;
            from = end;
        }
    }
    out += &text[from..];
    Ok(out)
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
