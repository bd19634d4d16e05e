//! The statements of a body: their plans and snapshots, and those that run at once.

use super::Run;
use sql_bind::bind::body::with_escapes;
use sql_bind::bind::{NamedParam, ParamTypes};
use sql_catalog::settings::Track;
use sql_plan::expr::routine::{Machine, Rows, Value, within_fragment};
use sql_plan::plan::prepared::{arguments_query, check_count, check_result_type};
use sql_plan::plan::{PlanKind, Planned};
use sql_runtime::access::cursor::is_query;
use sql_runtime::access::freshness::Upcoming;
use sql_runtime::access::newest::{Restart, follow_catalog, lock_and_learn, renew};
use sql_runtime::access::{ExecContext, Progress, RowSink, lock};
use sql_state::shared::stats::micros_between;
use sql_syntax::plpgsql::program::{FragmentId, Into, QuerySource, Target};
use sql_syntax::{Body, Fragment, SessionStatement};
use sql_types::quote::quote_identifier;
use sql_types::types::{Datum, now};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A statement with its plan and the values of its parameters.
pub(super) struct Ready {
    pub(super) planned: Arc<Planned>,
    pub(super) params: Vec<Datum>,
    pub(super) text: Fragment,
    /// `None`: a dynamic statement of EXECUTE.
    fragment: Option<FragmentId>,
    /// When it was planned, if `pg_stat_statements.track = all` counts it.
    began: Option<i64>,
}

/// Keeps the first rows, and counts all.
#[derive(Default)]
pub(super) struct FirstRows {
    pub(super) max: usize,
    pub(super) rows: Vec<Vec<Datum>>,
    pub(super) count: u64,
}

impl RowSink for FirstRows {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.count += 1;
        if self.rows.len() < self.max {
            self.rows.push(row.to_vec());
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}

impl Ready {
    /// Returns the name and the arguments, if it is SQL's EXECUTE.
    fn executes(&self) -> Option<(&str, &[String])> {
        let PlanKind::Ddl(statement) = &self.planned.plan.kind else { return None };
        let Body::Session(statement) = &statement.body else { return None };
        let SessionStatement::Execute { name, args } = &**statement else { return None };
        Some((name, args))
    }

    /// The first words of its tag.
    pub(super) fn command(&self) -> String {
        let words = self.text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty());
        let mut words =
            words.map(str::to_uppercase).filter(|word| !matches!(&**word, "TEMP" | "TEMPORARY" | "UNIQUE"));
        match (&self.planned.plan.kind, words.next().unwrap_or_default()) {
            (PlanKind::Modify(modify), _) => modify.tag(0).split(' ').next().unwrap_or_default().to_owned(),
            (PlanKind::Ddl(_), first) if first == "SELECT" => "SELECT INTO".to_owned(),
            (PlanKind::Ddl(_), first) if matches!(&*first, "CREATE" | "ALTER" | "DROP") => {
                format!("{first} {}", words.next().unwrap_or_default())
            }
            (PlanKind::Rewritten(rewritten), _) => rewritten.event.command().to_owned(),
            (PlanKind::Parts(_), _) => "SELECT".to_owned(),
            (_, first) => first,
        }
    }

    pub(super) fn count(&self, rows: u64, cx: &ExecContext<'_>) {
        if let Some(began) = self.began {
            cx.info.count_inner(&self.text, micros_between(began, now()), rows);
        }
    }

    fn rows(&self, first: FirstRows) -> Option<Rows> {
        Some(Rows { shape: self.planned.shape.clone()?, rows: first.rows })
    }
}

impl Run {
    /// Plans a statement. Of several that EXECUTE brings all but the last run here.
    pub(super) async fn ready(&mut self, source: QuerySource, cx: &mut ExecContext<'_>) -> Result<Ready> {
        let empty =
            || SqlError::new(SqlState::INVALID_CURSOR_DEFINITION, "cannot open empty query as cursor");
        self.ready_if_any(source, cx).await?.ok_or_else(empty)
    }

    /// `None`: the text of EXECUTE is empty.
    async fn ready_if_any(&mut self, source: QuerySource, cx: &mut ExecContext<'_>) -> Result<Option<Ready>> {
        match self.as_written(source, cx).await? {
            Some(ready) if ready.executes().is_some() => Box::pin(self.resolved(ready, cx)).await.map(Some),
            ready => Ok(ready),
        }
    }

    /// Replaces SQL's EXECUTE with the prepared statement and the values of its arguments.
    async fn resolved(&mut self, ready: Ready, cx: &mut ExecContext<'_>) -> Result<Ready> {
        let Some((name, args)) = ready.executes() else { return Ok(ready) };
        let found = self.check_volatility(&ready).and_then(|()| cx.info.objects.statement(name));
        let prepared = found.map_err(|error| self.failed(error, &ready))?;
        check_count(name, args.len(), prepared.params.len()).map_err(|error| self.failed(error, &ready))?;
        if prepared.is_historical {
            return Err(SqlError::not_built("AS OF SYSTEM TIME in a function"));
        }
        let mut values = vec![];
        if !args.is_empty() {
            let query = arguments_query(args, &prepared.params).into();
            let mut query = self.of_text(query, ready.planned.params.clone(), ready.params.clone(), cx)?;
            values = self.run(&mut query, Some(1), cx).await?.rows.pop().unwrap_or_default();
        }
        let types = ParamTypes::declared(&prepared.params);
        let mut target = self.of_text(prepared.source().into(), types.clone(), values, cx)?;
        if self.is_outdated(&target, cx).await? {
            target = self.of_text(target.text, types, target.params, cx)?;
        }
        check_result_type(prepared.columns.as_deref(), target.planned.plan.columns.as_deref())?;
        prepared.uses.fetch_add(1, Ordering::Relaxed);
        Ok(target)
    }

    async fn as_written(&mut self, source: QuerySource, cx: &mut ExecContext<'_>) -> Result<Option<Ready>> {
        if self.body.routine.signature.is_volatile && follow_catalog(cx) {
            self.body.follow(cx)?;
        }
        let QuerySource::Query(fragment) = source else { return self.executed(cx).await };
        let ready = self.of_fragment(fragment, cx)?;
        if self.is_outdated(&ready, cx).await? {
            self.of_fragment(fragment, cx).map(Some)
        } else {
            Ok(Some(ready))
        }
    }

    /// Whether a statement has to be replanned, since catalog entries have changed by the time it has its locks.
    async fn is_outdated(&mut self, ready: &Ready, cx: &mut ExecContext<'_>) -> Result<bool> {
        let plan = &ready.planned.plan;
        if plan.locks.tables.is_empty() || !self.body.routine.signature.is_volatile {
            return Ok(false);
        }
        let learned = Box::pin(lock_and_learn(plan, cx)).await.map_err(|error| self.failed(error, ready))?;
        self.body.follow(cx)?;
        Ok(learned)
    }

    fn of_fragment(&mut self, fragment: FragmentId, cx: &mut ExecContext<'_>) -> Result<Ready> {
        let bound =
            self.body.with(cx, |machine, env| Ok(machine.frame.bound(env, fragment)?.into_owned()))?;
        let (body, bodies) = (&self.body, &cx.node.functions);
        let (sql, function) = (&body.routine.program.fragments[fragment], body.routine.signature.function);
        let (text, planned) = match &sql.current_of {
            None => (
                sql.text.clone(),
                bodies.of_fragment(function, (&sql.text, &bound), &body.catalog, &body.session),
            ),
            Some((place, cursor)) => {
                let name = self.cursor_name(*cursor)?;
                let (before, behind) = (&sql.text[..place.start], &sql.text[place.end..]);
                let text = Fragment::from(format!("{before}{}{behind}", quote_identifier(&name)));
                (
                    text.clone(),
                    bodies.of_text(function, (&text, bound.params.clone()), &body.catalog, &body.session),
                )
            }
        };
        let planned = planned.map_err(|error| self.within(error, Some(fragment), &text))?;
        let (params, began) = (body.machine.frame.arguments(&bound), began(cx));
        Ok(Ready { planned, params, text, fragment: Some(fragment), began })
    }

    /// EXECUTE, whose text and values are the operands. It sees no variables, but the tables of a trigger.
    async fn executed(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<Ready>> {
        let mut operands = std::mem::take(&mut self.body.machine.operands);
        let given = operands.remove(0);
        let Datum::Text(text) = self.body.with(cx, |_, env| env.value_as(given, Oid::TEXT))? else {
            let message = "query string argument of EXECUTE is null";
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        };
        let text = with_escapes(&text, cx.info)?;
        let frame = &self.body.machine.frame;
        let table = |(name, slot): &(String, usize)| {
            (name.clone(), frame.values[*slot].clone(), frame.types[*slot].ty)
        };
        let all = operands
            .into_iter()
            .map(|(value, ty)| (String::new(), value, ty))
            .chain(frame.tables.iter().map(table));
        let (mut names, mut collations, mut params) = (vec![], vec![], vec![]);
        for (of, (name, value, ty)) in (0..).zip(all) {
            names.push(NamedParam { name, field: None, of, ty: ty.oid });
            collations.push(ty.collation);
            params.push(value);
        }
        let (types, mut texts) = (ParamTypes::named(names).with_collations(collations), separate(&text));
        let last = texts.pop().unwrap_or_else(|| (*text).into());
        for text in texts {
            let ready = self.of_text(text, types.clone(), params.clone(), cx)?;
            let mut ready = Box::pin(self.resolved(ready, cx)).await?;
            self.run(&mut ready, None, cx).await?;
        }
        let ready = match self.of_text(last.clone(), types.clone(), params, cx) {
            Err(_) if sql_syntax::parse(&last).is_ok_and(|statements| statements.is_empty()) => {
                return Ok(None);
            }
            ready => ready?,
        };
        if self.is_outdated(&ready, cx).await? {
            self.of_text(last, types, ready.params, cx).map(Some)
        } else {
            Ok(Some(ready))
        }
    }

    fn of_text(
        &self,
        text: Fragment,
        types: ParamTypes,
        params: Vec<Datum>,
        cx: &ExecContext<'_>,
    ) -> Result<Ready> {
        let (body, began) = (&self.body, began(cx));
        let function = body.routine.signature.function;
        let planned = cx.node.functions.of_text(function, (&text, types), &body.catalog, &body.session);
        let planned = planned.map_err(|error| self.within(error, None, &text))?;
        Ok(Ready { planned, params, text, fragment: None, began })
    }

    /// An error with the statement that it came from.
    fn within(&self, error: SqlError, fragment: Option<FragmentId>, text: &str) -> SqlError {
        let program = &self.body.routine.program;
        match fragment {
            _ if program.is_sql => error,
            Some(fragment) => within_fragment(error, &program.fragments[fragment]),
            None => error.within_text("SQL statement", text),
        }
    }

    /// As `within`, for a statement that has begun. An expression that only calls and computes is not shown.
    pub(super) fn failed(&self, error: SqlError, ready: &Ready) -> SqlError {
        let program = &self.body.routine.program;
        let computes = program.code[self.body.machine.at].value.is_some() && ready.planned.only_computes;
        let error = error.without_replanning();
        if computes { error } else { self.within(error, ready.fragment, &ready.text) }
    }

    fn check_volatility(&self, ready: &Ready) -> Result<()> {
        let (plan, is_volatile) = (&ready.planned.plan, self.body.routine.signature.is_volatile);
        if !is_volatile && (plan.kind.modifies() || matches!(plan.kind, PlanKind::Ddl(_))) {
            let message = format!("{} is not allowed in a non-volatile function", ready.command());
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(())
    }

    /// Locks the tables of a statement. In a volatile function it gets a snapshot of its own; in others it has that of the
    /// calling statement, and may change nothing.
    pub(super) async fn begin(&mut self, ready: &Ready, cx: &mut ExecContext<'_>) -> Result<()> {
        let (plan, is_volatile) = (&ready.planned.plan, self.body.routine.signature.is_volatile);
        self.check_volatility(ready)?;
        let outer = (!is_volatile).then(|| cx.txn.outer_statement());
        lock::lock_tables(cx, plan).await?;
        match outer {
            Some(outer) => cx.txn.keep_snapshot(outer),
            None => {
                if cx.txn.may_be_stale(cx.node) {
                    let statement = Upcoming { plan, params: &ready.params, info: cx.info };
                    cx.txn.refresh_for(cx.node, Some(statement)).await?;
                }
                cx.txn.start_statement();
            }
        }
        Ok(())
    }

    /// Runs a statement, and sets ROW_COUNT. With `max` it keeps this many rows, and a query stops behind them.
    async fn run(
        &mut self,
        ready: &mut Ready,
        max: Option<usize>,
        cx: &mut ExecContext<'_>,
    ) -> Result<FirstRows> {
        if ready.planned.may_end_transaction(&self.body.catalog) {
            self.read_loops_to_end(cx).await?;
        }
        let mut first = FirstRows { max: max.map_or(0, |max| max.max(2)), ..FirstRows::default() };
        let progress = loop {
            let (progress, has_waited) = self.try_to_run(ready, max, &mut first, cx).await;
            if !has_waited {
                break progress;
            }
            // It has the lock of one more child table now, and sees what it has waited for.
            renew(cx);
            self.body.follow(cx)?;
            let (types, params) = (ready.planned.params.clone(), std::mem::take(&mut ready.params));
            *ready = Ready {
                fragment: ready.fragment,
                began: ready.began,
                ..self.of_text(ready.text.clone(), types, params, cx)?
            };
        };
        let session = self.body.session.clone();
        let inner = &mut cx.with_info(&session);
        self.body.machine.row_count = match progress.map_err(|error| self.failed(error, ready))? {
            // Tags of statements with rows end in their number.
            Progress::Done(tag) => tag.rsplit(' ').next().and_then(|n| n.parse().ok()).unwrap_or(first.count),
            Progress::Suspended | Progress::Paused => first.count,
        };
        ready.count(self.body.machine.row_count, inner);
        self.body.follow(inner)?;
        Ok(first)
    }

    /// The first call of a statement, and whether it is to restart: then `ready` still has its parameters.
    async fn try_to_run(
        &mut self,
        ready: &mut Ready,
        max: Option<usize>,
        first: &mut FirstRows,
        cx: &mut ExecContext<'_>,
    ) -> (Result<Progress>, bool) {
        let session = self.body.session.clone();
        let inner = &mut cx.with_info(&session);
        if let Err(error) = self.begin(ready, inner).await {
            return (Err(error), false);
        }
        let plan = &ready.planned.plan;
        let may_repeat = plan.locks.names_partition_tree && self.body.routine.signature.is_volatile;
        if may_repeat {
            inner.txn.restart = Restart::at_start(plan, inner.txn.options().isolation);
        }
        let params = if may_repeat { ready.params.clone() } else { std::mem::take(&mut ready.params) };
        let limit = max.filter(|_| is_query(plan)).map(|max| max as u64);
        let mut running = inner.runner.start(plan, params);
        let progress = running.go_on(inner, limit, first).await;
        let has_waited = inner.txn.restart.end() && progress.as_ref().is_err_and(SqlError::needs_new_plan);
        (progress, has_waited)
    }

    /// The value of an expression that takes a statement. ROW_COUNT does not report it.
    pub(super) async fn value(&mut self, fragment: FragmentId, cx: &mut ExecContext<'_>) -> Result<()> {
        let (mut ready, count) = (
            Ready { began: None, ..self.ready(QuerySource::Query(fragment), cx).await? },
            self.body.machine.row_count,
        );
        let first = self.run(&mut ready, Some(2), cx).await?;
        let rows = ready.rows(first).ok_or_else(|| SqlError::internal("an expression without a value"))?;
        self.body.machine.row_count = count;
        self.body.machine.take_value(&self.body.routine.program.fragments[fragment], rows)
    }

    pub(super) async fn perform(&mut self, fragment: FragmentId, cx: &mut ExecContext<'_>) -> Result<()> {
        let mut ready = self.ready(QuerySource::Query(fragment), cx).await?;
        self.run(&mut ready, None, cx).await?;
        self.set_found();
        Ok(())
    }

    pub(super) fn set_found(&mut self) {
        let found = self.body.machine.row_count > 0;
        self.body.machine.set_found(&self.body.routine, found);
    }

    /// A statement as written, or EXECUTE, which leaves FOUND alone.
    pub(super) async fn statement(
        &mut self,
        source: QuerySource,
        into: Option<&Into>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let using = self.body.machine.operands.iter().skip(1).filter(|_| into.is_some());
        let using: Vec<(String, Value)> =
            (1..).zip(using).map(|(n, value)| (format!("${n}"), value.clone())).collect();
        let Some(mut ready) = self.ready_if_any(source, cx).await? else {
            self.body.machine.row_count = 0;
            return Ok(());
        };
        let max = into.map(|into| self.body.with(cx, |_, env| Ok(env.rows_wanted(into)))).transpose()?;
        let first = self.run(&mut ready, max, cx).await?;
        if ready.fragment.is_some() && !matches!(ready.planned.plan.kind, PlanKind::Ddl(_)) {
            self.set_found();
        }
        let wrong = |message: &str| SqlError::new(SqlState::SYNTAX_ERROR, message);
        match (into, ready.rows(first), ready.fragment) {
            (Some(into), Some(rows), fragment) => self.body.with(cx, |machine, env| {
                let given = |machine: &Machine| match fragment {
                    Some(fragment) => machine.variables_of(env, &env.routine.program.fragments[fragment]),
                    None => using.clone(),
                };
                machine.take_into(env, into, rows, &given)
            }),
            (Some(_), None, _) => Err(wrong("INTO used with a command that cannot return data")),
            (None, Some(_), Some(_)) if is_query(&ready.planned.plan) => {
                Err(wrong("query has no destination for result data")
                    .with_hint("If you want to discard the results of a SELECT, use PERFORM instead."))
            }
            (None, Some(_), Some(_)) => Err(wrong("query has no destination for result data")),
            (None, ..) => Ok(()),
        }
    }

    /// The result of a body in SQL.
    pub(super) async fn last_statement(
        &mut self,
        fragment: FragmentId,
        cx: &mut ExecContext<'_>,
    ) -> Result<Datum> {
        let mut ready = self.ready(QuerySource::Query(fragment), cx).await?;
        let first = self.run(&mut ready, Some(1), cx).await?;
        ready
            .rows(first)
            .map_or(Ok(Datum::Null), |rows| self.body.with(cx, |_, env| env.first_as_result(rows)))
    }

    /// Runs a procedure; what it returns goes into the variables that were given for it.
    pub(super) async fn call(
        &mut self,
        fragment: FragmentId,
        args: &[Option<Target>],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let mut ready = self.ready(QuerySource::Query(fragment), cx).await?;
        let (plan, mut targets) = (ready.planned.plan.clone(), vec![]);
        if let PlanKind::Procedure(procedure) = &plan.kind {
            for (at, column) in procedure.results.iter().zip(plan.columns.iter().flatten()) {
                targets.push(self.written(at.and_then(|at| args.get(at)?.as_ref()), &column.name)?);
            }
        }
        let first = self.run(&mut ready, Some(1), cx).await?;
        let Some(rows) = ready.rows(first) else { return Ok(()) };
        self.body.with(cx, |machine, env| machine.put_results(env, &targets, rows))
    }

    /// The variable that was given for an OUT argument.
    fn written<'t>(&self, target: Option<&'t Target>, argument: &str) -> Result<&'t Target> {
        let Some(target) = target else {
            let message = format!(
                "procedure parameter \"{argument}\" is an output parameter but corresponding argument is not writable"
            );
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        };
        self.check_changeable(target.slot).map(|()| target)
    }

    pub(super) fn check_changeable(&self, slot: usize) -> Result<()> {
        let variable = &self.body.routine.program.variables[slot];
        if variable.constant {
            let message = format!("variable \"{}\" is declared CONSTANT", variable.name);
            return Err(SqlError::new(SqlState::ERROR_IN_ASSIGNMENT, message));
        }
        Ok(())
    }
}

fn began(cx: &ExecContext<'_>) -> Option<i64> {
    (cx.info.tracking.statements == Track::All).then(now)
}

/// The statements of a text, if it has several.
fn separate(text: &str) -> Vec<Fragment> {
    let statements = if text.contains(';') { sql_syntax::parse(text).unwrap_or_default() } else { vec![] };
    let several = statements.iter().filter(|_| statements.len() > 1);
    several.map(|statement| Fragment::from(&statement.text[statement.range.clone()])).collect()
}
