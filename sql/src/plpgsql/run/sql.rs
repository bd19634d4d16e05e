//! Pieces of SQL in a body: statements, and the values of expressions.

use super::{Rows, Run};
use crate::bind::ParamTypes;
use crate::exec::access::{ExecContext, run_inner};
use crate::parse::Piece;
use crate::parse::plpgsql::ast::{Command, Into, Source};
use crate::plan::{PlanKind, plan_inner};
use crate::settings::Track;
use crate::shared::usage::micros_between;
use crate::types::{Datum, TypeRef, now};
use crate::{Oid, Result, SqlError, SqlState};

impl Run<'_> {
    pub(super) async fn source(&mut self, source: &Source, cx: &mut ExecContext<'_>) -> Result<Rows> {
        match source {
            Source::Query(query) => self.query(query, cx).await,
            Source::Execute(command) => self.execute(command, cx).await,
        }
    }

    pub(super) async fn execute(&mut self, command: &Command, cx: &mut ExecContext<'_>) -> Result<Rows> {
        let Datum::Text(text) = self.value(&command.text, TypeRef::of(Oid::TEXT), cx).await? else {
            let message = "query string argument of EXECUTE is null";
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        };
        let (mut types, mut values) = (vec![], vec![]);
        for piece in &command.using {
            let (value, ty) = self.any_value(piece, cx).await?;
            types.push(ty.oid);
            values.push(value);
        }
        let text = Piece::from(text.as_str());
        let answered = self.counted(&text, ParamTypes::declared(&types), values, cx).await;
        answered.map_err(|error| error.within_text("SQL statement", &text))
    }

    /// Runs a statement of the body over its variables.
    pub(super) async fn query(&mut self, text: &Piece, cx: &mut ExecContext<'_>) -> Result<Rows> {
        let (params, values) = self.variables.as_params(text);
        let answered = self.counted(text, params, values, cx).await;
        answered.map_err(|error| match self.variables.is_of_sql() {
            true => error,
            false => error.within_text("SQL statement", text),
        })
    }

    pub(super) async fn holds(&mut self, condition: &Piece, cx: &mut ExecContext<'_>) -> Result<bool> {
        Ok(matches!(self.value(condition, TypeRef::of(Oid::BOOL), cx).await?, Datum::Bool(true)))
    }

    /// The value of an expression, assigned to a type.
    pub(super) async fn value(
        &mut self,
        text: &Piece,
        ty: TypeRef,
        cx: &mut ExecContext<'_>,
    ) -> Result<Datum> {
        let (value, from) = self.any_value(text, cx).await?;
        self.converted(value, from, ty, cx).await
    }

    pub(super) async fn any_value(
        &mut self,
        text: &Piece,
        cx: &mut ExecContext<'_>,
    ) -> Result<(Datum, TypeRef)> {
        self.computed("SQL expression", "", text, cx).await
    }

    /// The value of an assignment.
    pub(super) async fn assigned(
        &mut self,
        target: &str,
        text: &Piece,
        cx: &mut ExecContext<'_>,
    ) -> Result<(Datum, TypeRef)> {
        self.computed("PL/pgSQL assignment", target, text, cx).await
    }

    /// An expression's value. `what` and `target`: how the context of errors shows it, unless it is nothing but
    /// computing.
    pub(super) async fn computed(
        &mut self,
        what: &str,
        target: &str,
        text: &Piece,
        cx: &mut ExecContext<'_>,
    ) -> Result<(Datum, TypeRef)> {
        const SELECT: &str = "SELECT ";
        let (params, values) = self.variables.as_params(text);
        let query: Piece = std::format!("{SELECT}{text}").into();
        let answered = match self.statement(&query, params.clone(), values, cx).await {
            Ok(answered) => answered,
            Err(error) => {
                let computes =
                    match plan_inner(self.plans, &query, params, cx.txn.catalog().shared(), cx.info) {
                        Ok(plan) => match &plan.kind {
                            PlanKind::Select(select) => select.read.is_none(),
                            PlanKind::Call(_) => true,
                            _ => false,
                        },
                        Err(_) => false,
                    };
                let shown =
                    if target.is_empty() { text.to_string() } else { std::format!("{target} := {text}") };
                let moved = |at: usize| (at + shown.len() - text.len()).saturating_sub(SELECT.len());
                return Err(if computes { error } else { error.moved(moved).within_text(what, &shown) });
            }
        };
        let (columns, mut rows) = answered;
        match (columns.as_deref(), rows.len()) {
            (Some([column]), 1) => Ok((rows.remove(0).remove(0), column.ty)),
            (Some([column]), 0) => Ok((Datum::Null, column.ty)),
            (Some([_]), _) => {
                let message = "query returned more than one row";
                let context = std::format!("query: {query}");
                Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message).within(context))
            }
            (columns, _) => {
                let count = columns.map_or(0, <[_]>::len);
                let message = std::format!("query returned {count} columns");
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message).within(std::format!("query: {query}")))
            }
        }
    }

    /// Runs a statement that the body has as such, not for an expression: `pg_stat_statements.track = all` counts these.
    async fn counted(
        &mut self,
        text: &Piece,
        params: ParamTypes,
        values: Vec<Datum>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Rows> {
        let began = (cx.info.tracking.statements == Track::All).then(now);
        let rows = self.statement(text, params, values, cx).await?;
        if let Some(began) = began {
            cx.info.count_inner(text, micros_between(began, now()), self.rows);
        }
        Ok(rows)
    }

    /// Runs one statement; its columns and rows.
    pub(super) async fn statement(
        &mut self,
        text: &Piece,
        params: ParamTypes,
        values: Vec<Datum>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Rows> {
        let before = self.session.as_ref().unwrap_or(cx.info);
        let session = before.current(cx.txn.catalog().snapshot());
        let answered = run_inner(self.plans, text, params, values, &mut cx.with_info(&session)).await?;
        self.session = Some(session);
        self.rows = answered.count;
        Ok((answered.columns, answered.rows))
    }

    /// Runs a procedure; what it answers goes into the variables that were given for it.
    pub(super) async fn call(
        &mut self,
        text: &Piece,
        args: &[Piece],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let (params, values) = self.variables.as_params(text);
        let plan = plan_inner(self.plans, text, params.clone(), cx.txn.catalog().shared(), cx.info)?;
        let PlanKind::Procedure(procedure) = &plan.kind else {
            return self.counted(text, params, values, cx).await.map(drop);
        };
        let mut targets = vec![];
        for (at, column) in procedure.answers.iter().zip(plan.columns.iter().flatten()) {
            let target: Vec<String> =
                at.and_then(|at| args.get(at)).map_or("", |arg| arg).split('.').map(variable).collect();
            if self.variables.type_of(&target).ok().flatten().is_none() {
                let message = std::format!(
                    "procedure parameter \"{}\" is an output parameter but corresponding argument is not writable",
                    column.name
                );
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            targets.push(target);
        }
        let (columns, rows) = self.counted(text, params, values, cx).await?;
        if targets.is_empty() {
            return Ok(());
        }
        self.put(Some(&Into { strict: false, single: false, targets }), columns.as_deref(), rows, cx).await
    }
}

/// A variable as it is written.
fn variable(written: &str) -> String {
    let written = written.trim();
    match written.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(quoted) => quoted.replace("\"\"", "\""),
        None => written.to_lowercase(),
    }
}
