//! The steps of a body, carried out in the session's transaction.
//!
//! - `sql`: statements and expressions. `assign`: what becomes of their values. `cursors`.
//! - `loops`, also CASE. `raise`, also GET DIAGNOSTICS. `answer`: RETURN.

mod answer;
mod assign;
mod cursors;
mod loops;
mod raise;
mod sql;

use super::ending::end_transaction;
use crate::bind::{self, Names, ParamTypes};
use crate::catalog::CatalogSnapshot;
use crate::exec::access::{
    Answer, ExecContext, MayEnd, Record, Returned, Variables, check_domain, variables,
};
use crate::info::SessionInfo;
use crate::ir::OutputColumn;
use crate::oid::derived::row_type;
use crate::parse::Block;
use crate::parse::plpgsql::ast::{BoundCursor, Declaration, Declared, Step};
use crate::plan::{Plans, RoutineBody};
use crate::resources::HeldRows;
use crate::types::{Datum, TypeLookup, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use futures::future::BoxFuture;
use std::sync::Arc;

/// Turns of loops after which a body lets others have its thread: timers look after it that only go on then.
const TURNS_AT_ONCE: u32 = 1024;

/// Deepest nesting of functions that call each other, through triggers too.
const DEEPEST: u16 = 64;

/// How a step leaves.
enum Flow {
    Next,
    Jump { again: bool, label: Option<String> },
    Return(Returned),
}

/// Runs a body: that of the function `of`, or of a DO. `answer` is what RETURN's value has to be; `None`: nobody minds.
pub(crate) async fn call(
    of: Option<Oid>,
    body: &RoutineBody,
    variables: Variables,
    answer: Option<&Answer>,
    cx: &mut ExecContext<'_>,
) -> Result<Returned> {
    if cx.depth >= DEEPEST {
        return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded"));
    }
    cx.depth += 1;
    let outer = cx.txn.outer_statement();
    let mut run = Run {
        of,
        is_placed: false,
        variables,
        answer,
        answers: vec![],
        held: HeldRows::default(),
        plans: &body.plans,
        rows: 0,
        handled: None,
        turns: 0,
        session: None,
        bound: vec![],
    };
    run.variables.add("found", TypeRef::of(Oid::BOOL), Datum::Bool(false));
    let flow = run.block(&body.block, cx).await;
    cx.txn.resume(outer);
    cx.depth -= 1;
    let flow = match flow {
        Err(error) if !run.is_placed => return Err(error.within(run.shown_function(cx))),
        flow => flow?,
    };
    match flow {
        Flow::Return(_) | Flow::Next if answer.is_some_and(|answer| answer.is_set) => {
            Ok(Returned::Set(run.answers))
        }
        Flow::Return(value) => Ok(value),
        Flow::Next => run.own_value(),
        Flow::Jump { .. } => {
            Err(SqlError::new(SqlState::SYNTAX_ERROR, "EXIT or CONTINUE cannot be used outside a loop"))
        }
    }
}

/// The columns of a statement, if it has any, and its rows.
type Rows = (Option<Vec<OutputColumn>>, Vec<Vec<Datum>>);

struct Run<'a> {
    /// The function; `None`: a DO.
    of: Option<Oid>,
    /// Whether the error on its way tells already where in this body it came from.
    is_placed: bool,
    variables: Variables,
    answer: Option<&'a Answer>,
    /// Of a function that returns a set, and their memory.
    answers: Vec<Datum>,
    held: HeldRows,
    plans: &'a Plans,
    /// Rows of the last statement.
    rows: u64,
    /// The error whose handler runs.
    handled: Option<SqlError>,
    /// Turns since others had the thread.
    turns: u32,
    /// The session as the last statement had it.
    session: Option<Arc<SessionInfo>>,
    /// Cursors with queries of their own, inner blocks last.
    bound: Vec<(String, Arc<BoundCursor>)>,
}

impl Run<'_> {
    async fn block(&mut self, block: &Block, cx: &mut ExecContext<'_>) -> Result<Flow> {
        let (mark, bound) = (self.variables.mark(), self.bound.len());
        for declaration in &block.declarations {
            if let Err(error) = self.declare(declaration, cx).await {
                let place = "during statement block local variable initialization";
                return Err(self.placed(error, declaration.line, place, cx));
            }
        }
        let declared = self.variables.mark();
        let savepoint = (!block.handlers.is_empty()).then(|| {
            let asked = (cx.info.effects.mark(), cx.info.kept.opened_mark());
            (cx.txn.savepoint(cx.node), asked)
        });
        let may_end = cx.txn.may_end;
        if savepoint.is_some() && may_end == MayEnd::Yes {
            cx.txn.may_end = MayEnd::InSubtransaction;
        }
        let outcome = match (self.steps(&block.steps, cx).await, savepoint) {
            (Err(error), Some((savepoint, asked))) => {
                let handler = block.handlers.iter().find(|h| h.conditions.iter().any(|c| c.takes(&error)));
                match handler {
                    Some(handler) => {
                        self.is_placed = false;
                        cx.txn.rollback_to(&savepoint)?;
                        let (asked, opened) = asked;
                        cx.info.effects.back_to(asked);
                        cx.info.kept.close_since(opened);
                        cx.txn.release(savepoint)?;
                        self.variables.back_to(declared);
                        let text = TypeRef::of(Oid::TEXT);
                        self.variables.add("sqlstate", text, Datum::text(error.code().code()));
                        self.variables.add("sqlerrm", text, Datum::text(error.message()));
                        let around = self.handled.replace(error);
                        let outcome = self.steps(&handler.steps, cx).await;
                        self.handled = around;
                        outcome
                    }
                    None => Err(error),
                }
            }
            (outcome, Some((savepoint, _))) => {
                cx.txn.release(savepoint)?;
                outcome
            }
            (outcome, None) => outcome,
        };
        cx.txn.may_end = may_end;
        self.variables.back_to(mark);
        self.bound.truncate(bound);
        Ok(match outcome? {
            // EXIT with a block's label leaves the block.
            Flow::Jump { again: false, label: Some(label) } if Some(&label) == block.label.as_ref() => {
                Flow::Next
            }
            flow => flow,
        })
    }

    async fn declare(&mut self, declaration: &Declaration, cx: &mut ExecContext<'_>) -> Result<()> {
        let name = &declaration.name;
        // It may speak of a variable of the same name further out.
        let first = match &declaration.value {
            Some(text) => Some(self.any_value(text, cx).await?),
            None => None,
        };
        let target = std::slice::from_ref(name);
        let ty = match &declaration.ty {
            Declared::Record => {
                self.variables.add_record(name, Record::default());
                if let Some((value, from)) = first {
                    self.assign(target, value, from, cx).await?;
                }
                return self.variables.restrict(declaration.constant, declaration.not_null);
            }
            Declared::Cursor(cursor) => {
                // Its name is that of the variable, unless it gets another one.
                self.variables.add(name, TypeRef::of(Oid::REFCURSOR), Datum::text(name));
                self.bound.push((name.clone(), cursor.clone()));
                return Ok(());
            }
            Declared::Type(ty) => binder(cx, |bind_cx| bind::resolve_type(bind_cx, ty))?,
            Declared::LikeColumn(column) => type_like(cx, &self.variables, column)?,
            Declared::RowOf(table) => {
                let found = binder(cx, |bind_cx| bind::resolve_relation(bind_cx, table))?;
                TypeRef::of(row_type(found.oid()))
            }
        };
        let declared = declared_type(cx.txn.catalog().snapshot(), ty);
        let domain = declared.domain;
        self.variables.add_declared(name, declared, Datum::Null);
        match first {
            Some((value, from)) => self.assign(target, value, from, cx).await?,
            None => check_domain(domain, &Datum::Null, cx)?,
        }
        self.variables.restrict(declaration.constant, declaration.not_null)
    }

    fn steps<'s>(
        &'s mut self,
        steps: &'s [(u32, Step)],
        cx: &'s mut ExecContext<'_>,
    ) -> BoxFuture<'s, Result<Flow>> {
        Box::pin(async move {
            cx.cancel.check()?;
            self.pause().await;
            for (line, step) in steps {
                match self.step(step, cx).await {
                    Ok(Flow::Next) => {}
                    Err(error) => {
                        let place = std::format!("at {}", step.name());
                        return Err(self.placed(error, *line, &place, cx));
                    }
                    flow => return flow,
                }
            }
            Ok(Flow::Next)
        })
    }

    /// Once a turn of every loop, also of one without steps.
    async fn pause(&mut self) {
        self.turns += 1;
        if self.turns == TURNS_AT_ONCE {
            self.turns = 0;
            tokio::task::yield_now().await;
        }
    }

    /// An error with the place in this body where it came from, told once.
    fn placed(&mut self, error: SqlError, line: u32, place: &str, cx: &ExecContext<'_>) -> SqlError {
        if std::mem::replace(&mut self.is_placed, true) {
            return error;
        }
        let function = self.shown_function(cx);
        error.unplaced().within(match self.variables.is_of_sql() {
            true => std::format!("{function} statement {line}"),
            false => std::format!("{function} line {line} {place}"),
        })
    }

    /// The body as the context of errors names it.
    fn shown_function(&self, cx: &ExecContext<'_>) -> String {
        let catalog = cx.txn.catalog().snapshot();
        let Some(function) = self.of.and_then(|of| catalog.function(of)) else {
            return "PL/pgSQL function inline_code_block".to_owned();
        };
        if self.variables.is_of_sql() {
            return std::format!("SQL function \"{}\"", function.name);
        }
        let names = Names { catalog, session: cx.info };
        let shown = names.reg_output(Oid::REGPROCEDURE, function.oid);
        std::format!("PL/pgSQL function {}", shown.unwrap_or_else(|| function.name.clone()))
    }

    async fn step(&mut self, step: &Step, cx: &mut ExecContext<'_>) -> Result<Flow> {
        cx.cancel.check()?;
        match step {
            Step::Null => {}
            Step::Block(block) => return self.block(block, cx).await,
            Step::Assign { target, value } => {
                let (value, from) = self.assigned(&target.join("."), value, cx).await?;
                self.assign(target, value, from, cx).await?;
            }
            Step::Store { target, places, shown, value } => {
                self.store(target, places, (shown, value), cx).await?;
            }
            Step::Open { cursor, no_scroll, source, args } => {
                self.open(cursor, *no_scroll, source.as_ref(), args, cx).await?;
            }
            Step::Fetch { cursor, direction, into } => {
                self.fetch(cursor, direction, into.as_ref(), cx).await?
            }
            Step::Close(cursor) => self.close(cursor, cx)?,
            Step::If { arms, otherwise } => {
                for (condition, steps) in arms {
                    if self.holds(condition, cx).await? {
                        return self.steps(steps, cx).await;
                    }
                }
                return self.steps(otherwise, cx).await;
            }
            Step::Case { subject, arms, otherwise } => {
                let mark = self.variables.mark();
                let flow = self.case(subject.as_ref(), arms, otherwise.as_ref(), cx).await;
                self.variables.back_to(mark);
                return flow;
            }
            Step::Loop { label, kind, steps } => return self.repeat(label.as_ref(), kind, steps, cx).await,
            Step::Jump { again, label, when } => {
                let jumps = match when {
                    Some(condition) => self.holds(condition, cx).await?,
                    None => true,
                };
                if jumps {
                    return Ok(Flow::Jump { again: *again, label: label.clone() });
                }
            }
            Step::Return(value) => return self.give_back(value.as_ref(), cx).await.map(Flow::Return),
            Step::Next(value) => self.next(value.as_ref(), cx).await?,
            Step::Rows(source) => {
                let (columns, rows) = self.source(source, cx).await?;
                self.put(None, None, vec![], cx).await?;
                for row in rows {
                    let value = self.row_value(columns.as_deref().unwrap_or_default(), row, cx).await?;
                    self.keep(value, cx)?;
                }
            }
            Step::Answer(text) => return self.last_statement(text, cx).await.map(Flow::Return),
            Step::Assert { condition, message } => {
                if !self.holds(condition, cx).await? {
                    let message = match message {
                        Some(message) => self.shown(message, cx).await?,
                        None => None,
                    };
                    let message = message.unwrap_or_else(|| "assertion failed".to_owned());
                    return Err(SqlError::new(SqlState::ASSERT_FAILURE, message));
                }
            }
            Step::Raise(raise) => self.raise(raise, cx).await?,
            Step::Sql { text, into } => {
                let (columns, rows) = self.query(text, cx).await?;
                if into.is_none() && columns.is_some() {
                    let message = "query has no destination for result data";
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message)
                        .with_hint("If you want to discard the results of a SELECT, use PERFORM instead."));
                }
                self.put(into.as_ref(), columns.as_deref(), rows, cx).await?;
            }
            Step::Perform(text) => {
                let (columns, rows) = self.query(text, cx).await?;
                self.put(None, columns.as_deref(), rows, cx).await?;
            }
            Step::Execute { command, into } => {
                let (columns, rows) = self.execute(command, cx).await?;
                self.put(into.as_ref(), columns.as_deref(), rows, cx).await?;
            }
            Step::End(ending) => end_transaction(cx, *ending).await?,
            Step::Call { text, args } => self.call(text, args, cx).await?,
            Step::Diagnostics { stacked, items } => {
                if *stacked && self.handled.is_none() {
                    let message = "GET STACKED DIAGNOSTICS cannot be used outside an exception handler";
                    let state = SqlState::STACKED_DIAGNOSTICS_ACCESSED_WITHOUT_ACTIVE_HANDLER;
                    return Err(SqlError::new(state, message));
                }
                for (target, item) in items {
                    let (value, ty) = self.diagnostic(*item);
                    self.assign(target, value, TypeRef::of(ty), cx).await?;
                }
            }
        }
        Ok(Flow::Next)
    }
}

/// What a variable's declaration with that type says of its values.
pub(crate) fn declared_type(catalog: &CatalogSnapshot, ty: TypeRef) -> variables::Declared {
    let base = catalog.base_type(ty);
    let domain = catalog.domain(ty.oid).map(|_| ty.oid);
    variables::Declared { ty: base, domain, row: catalog.row_shape(base.oid) }
}

/// Runs `work` with what binding sees of the statement.
fn binder<T>(cx: &ExecContext<'_>, work: impl FnOnce(&mut bind::BindContext<'_>) -> Result<T>) -> Result<T> {
    let mut params = ParamTypes::default();
    work(&mut bind::BindContext {
        catalog: cx.txn.catalog().snapshot(),
        search_path: &cx.info.search_path,
        session: cx.info,
        params: &mut params,
    })
}

/// `name%TYPE`: of a variable, or of a table's column.
fn type_like(
    cx: &ExecContext<'_>,
    variables: &Variables,
    column: &sqlparser::ast::ObjectName,
) -> Result<TypeRef> {
    let mut table = column.clone();
    let name = table.0.pop().and_then(|part| part.as_ident().map(|ident| ident.value.clone()));
    let name = name.unwrap_or_default();
    if table.0.is_empty() {
        let invalid = || SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid type name \"{name}%type\""));
        let variable = std::slice::from_ref(&name);
        let ty = variables.type_of(variable).ok().flatten().ok_or_else(invalid)?;
        return Ok(variables.domain_of(variable)?.map_or(ty, TypeRef::of));
    }
    let found = binder(cx, |bind_cx| bind::resolve_relation(bind_cx, &table))?;
    let column = match &*found {
        crate::catalog::Descriptor::Table(table) => table.column_named(&name),
        _ => None,
    };
    column.map(|column| column.ty).ok_or_else(|| {
        let message = std::format!("column \"{name}\" of relation \"{}\" does not exist", found.name());
        SqlError::new(SqlState::UNDEFINED_COLUMN, message)
    })
}
