//! Runs a body in the session's transaction, handling each suspension of its machine.
//!
//! - `statements`: their plans, snapshots and rows. `cursors`, also loops over rows and RETURN QUERY.
//!
//! A block with handlers gets its savepoint when the first statement in it is about to run: until then there is nothing to undo.

mod cursors;
mod statements;

use sql_catalog::catalog::{CatalogSnapshot, FunctionDescriptor};
use sql_catalog::privilege::member::is_superuser;
use sql_plan::expr::CallContext;
use sql_plan::expr::routine::{Calls, Env, Machine, Routine, Stop, shown_place};
use sql_runtime::access::newest::Restart;
use sql_runtime::access::{Caller, Cursor, ExecContext, MayEnd, Returned, Savepoint};
use sql_runtime::resources::RowStore;
use sql_state::info::SessionInfo;
use sql_state::info::effects::EffectsMark;
use sql_syntax::plpgsql::program::{Command, Op, QuerySource, ReturnKind, Target};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

/// A body with what it is bound to.
pub(crate) struct Body {
    pub(super) routine: Arc<Routine>,
    pub(super) machine: Machine,
    /// The session and the catalog as its last statement has left them.
    session: Arc<SessionInfo>,
    catalog: Arc<CatalogSnapshot>,
}

struct Run {
    body: Body,
    /// The resources of the open regions, each with its depth, innermost last.
    held: Vec<(usize, Held)>,
    /// Of a function that returns a set.
    results: RowStore,
    /// As it was at the call.
    may_end: MayEnd,
    /// How many bodies enclose this one.
    callers: usize,
}

enum Held {
    Savepoint {
        savepoint: Savepoint,
        effects: EffectsMark,
        opened: u64,
    },
    /// The query of a loop.
    Rows(Box<Cursor>),
    /// The cursor of a loop, which has a name.
    Named(String),
}

impl Body {
    /// That of a function, with arguments of these types.
    pub(crate) fn of(
        function: &FunctionDescriptor,
        types: &[Oid],
        args: &[Datum],
        cx: &ExecContext<'_>,
    ) -> Result<Body> {
        Body::new(cx, args, |call| Routine::of(function, types, call))
    }

    /// That of a DO.
    pub(crate) fn of_block(text: &str, cx: &ExecContext<'_>) -> Result<Body> {
        Body::new(cx, &[], |call| Routine::of_block(text, call))
    }

    fn new(
        cx: &ExecContext<'_>,
        args: &[Datum],
        routine: impl FnOnce(&CallContext<'_>) -> Result<Arc<Routine>>,
    ) -> Result<Body> {
        let catalog = cx.txn.catalog().shared().clone();
        let session = current_session(cx.info, &catalog);
        let routine = routine(&CallContext::new(&session, &catalog))?;
        let mut machine = Machine::new(&routine, args);
        machine.join_profile(&routine, &CallContext::new(&session, &catalog), || None);
        Ok(Body { machine, routine, session, catalog })
    }

    /// Lets the machine work, and hands on the notices that it has.
    fn with<T>(
        &mut self,
        cx: &mut ExecContext<'_>,
        work: impl FnOnce(&mut Machine, &Env<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut calls = Calls::new(&self.routine, Some(cx.cancel));
        let env = Env::new(&self.routine, CallContext::new(&self.session, &self.catalog), &calls);
        let done = work(&mut self.machine, &env);
        cx.take_notices();
        cx.notices.append(&mut calls.take_notices());
        done
    }

    /// Follows what a statement, or going back to a savepoint, has done to the session and the catalog.
    fn follow(&mut self, cx: &ExecContext<'_>) -> Result<()> {
        let catalog = cx.txn.catalog().shared();
        if Arc::ptr_eq(catalog, &self.catalog) && self.session.is_current() {
            return Ok(());
        }
        (self.session, self.catalog) = (current_session(&self.session, catalog), catalog.clone());
        self.routine = self.routine.rebound(&CallContext::new(&self.session, catalog))?;
        Ok(())
    }
}

/// The session as the next statement of a body finds it. Its role may have ceased to be a superuser while the body ran.
fn current_session(session: &Arc<SessionInfo>, catalog: &CatalogSnapshot) -> Arc<SessionInfo> {
    let session = session.current(catalog);
    // The server's own work runs as the first superuser, whatever attributes that role has.
    if !session.superuser || session.role == Oid::BOOTSTRAP_ROLE || is_superuser(catalog, session.role) {
        return session;
    }
    Arc::new(SessionInfo { superuser: false, ..SessionInfo::clone(&session) })
}

/// Runs a body to its end.
pub(crate) async fn call(body: Body, cx: &mut ExecContext<'_>) -> Result<Returned> {
    sql_types::stack::check_call()?;
    if cx.depth == 0 {
        // Those of a statement that was broken off.
        cx.txn.callers.clear();
    }
    cx.depth += 1;
    cx.txn.restart = Restart::Impossible;
    let (outer, may_end, callers) = (cx.txn.outer_statement(), cx.txn.may_end, cx.txn.callers.len());
    let mut run = Run { body, held: vec![], results: RowStore::default(), may_end, callers };
    let value = run.run_to_end(cx).await;
    cx.txn.callers.truncate(callers);
    cx.txn.may_end = may_end;
    cx.txn.resume(outer);
    cx.depth -= 1;
    let value = value?;
    Ok(match run.body.routine.signature.result.gives {
        ReturnKind::Set | ReturnKind::SetOfOuts => Returned::Set(run.results),
        ReturnKind::Procedure => Returned::Nothing,
        _ => Returned::Value(value),
    })
}

impl Run {
    async fn run_to_end(&mut self, cx: &mut ExecContext<'_>) -> Result<Datum> {
        loop {
            let served = match self.body.with(cx, |machine, env| machine.run(env)) {
                Ok(Stop::Done(value)) => return self.release(0, cx).map(|()| value),
                Ok(Stop::Next(value)) => self.results.push(&cx.node.engine, cx.info, [value]).map(|()| None),
                // Boxed: a body that only computes does not pay for its size.
                Ok(stop) => Box::pin(self.serve(stop, cx)).await,
                Err(error) => Err(error),
            };
            match served {
                Ok(None) => {}
                Ok(Some(value)) => return Ok(value),
                Err(error) => self.recover(error, cx)?,
            }
        }
    }

    /// Does what the machine has stopped for; the function's value if that ends it.
    async fn serve(&mut self, stop: Stop, cx: &mut ExecContext<'_>) -> Result<Option<Datum>> {
        cx.cancel.check()?;
        let program = self.body.routine.program.clone();
        match (stop, &program.code[self.body.machine.at].op) {
            // The timers that watch a statement advance only when it yields its thread.
            (Stop::Pause, _) => tokio::task::yield_now().await,
            (Stop::Left, _) => self.release(self.body.machine.depth(), cx)?,
            (Stop::Value(fragment), _) => {
                self.prepare(cx);
                self.value(fragment, cx).await?;
            }
            (Stop::Rows, _) => {
                self.prepare(cx);
                self.more_rows(cx).await?;
            }
            (Stop::Command, Op::Command(command)) => {
                self.prepare(cx);
                return self.command(command, cx).await;
            }
            _ => return Err(SqlError::internal("a body has stopped for nothing")),
        }
        Ok(None)
    }

    async fn command(&mut self, command: &Command, cx: &mut ExecContext<'_>) -> Result<Option<Datum>> {
        match command {
            Command::Run { source, into } => self.statement(*source, into.as_ref(), cx).await?,
            Command::Perform(fragment) => self.perform(*fragment, cx).await?,
            Command::ReturnRow(fragment) => return self.last_statement(*fragment, cx).await.map(Some),
            Command::ReturnRows(source) => self.all_results(*source, cx).await?,
            Command::Call { fragment, args } => self.call(*fragment, args, cx).await?,
            Command::Rows(source) => self.begin_rows(*source, cx).await?,
            Command::Through(cursor) => self.begin_through(*cursor, cx)?,
            Command::Open { cursor, scroll, source } => self.open(*cursor, *scroll, *source, cx).await?,
            Command::Fetch { cursor, direction, targets } => {
                self.fetch(*cursor, *direction, targets, cx).await?
            }
            Command::Close(cursor) => cursors::close(&self.cursor_name(*cursor)?, cx)?,
            Command::End(ending) => Box::pin(self.end_transaction(*ending, cx)).await?,
            Command::Context { target, stacked } => self.context(target, *stacked, cx)?,
        }
        Ok(None)
    }

    /// Before a statement: creates savepoints for the enclosing handlers, and records its location for the bodies that it calls.
    fn prepare(&mut self, cx: &mut ExecContext<'_>) {
        let Body { machine, routine, .. } = &self.body;
        cx.txn.may_end = self.may_end;
        for depth in machine.guarded() {
            if depth >= machine.watched {
                let (effects, opened) = (cx.info.effects.mark(), cx.info.objects.opened_mark());
                self.held
                    .push((depth, Held::Savepoint { savepoint: cx.txn.savepoint(cx.node), effects, opened }));
            }
            if self.may_end == MayEnd::Yes {
                cx.txn.may_end = MayEnd::InSubtransaction;
            }
        }
        cx.txn.callers.truncate(self.callers);
        let (function, program) = (routine.signature.function, routine.program.clone());
        cx.txn.callers.push(Caller { function, program, at: machine.at });
        self.watch();
    }

    fn watch(&mut self) {
        self.body.machine.watched = self.held.last().map_or(0, |(depth, _)| depth + 1);
    }

    /// The regions from `depth` on have been left.
    fn release(&mut self, depth: usize, cx: &mut ExecContext<'_>) -> Result<()> {
        while let Some((_, held)) = self.held.pop_if(|(own, _)| *own >= depth) {
            self.watch();
            match held {
                Held::Savepoint { savepoint, .. } => cx.txn.release(savepoint)?,
                Held::Named(name) if cx.info.objects.has_cursor(&name) => cursors::close(&name, cx)?,
                Held::Named(_) | Held::Rows(_) => {}
            }
        }
        Ok(())
    }

    /// Continues with the handler of an error, after undoing what its block has done.
    fn recover(&mut self, error: SqlError, cx: &mut ExecContext<'_>) -> Result<()> {
        self.body.with(cx, |machine, env| machine.recover(env, error))?;
        let depth = self.body.machine.depth() - 1;
        let undone = self.held.split_off(self.held.partition_point(|(own, _)| *own < depth));
        self.watch();
        // The savepoints and cursors of the regions inside go with the outermost.
        if let Some((_, Held::Savepoint { savepoint, effects, opened })) = undone.into_iter().next() {
            cx.txn.rollback_to(&savepoint)?;
            cx.info.effects.back_to(effects);
            cx.info.objects.close_since(opened);
            cx.txn.release(savepoint)?;
        }
        self.body.follow(cx)
    }

    /// The location of the running statement, or the context of the current error; then the locations of the callers.
    fn context(&mut self, target: &Target, stacked: bool, cx: &mut ExecContext<'_>) -> Result<()> {
        let Body { machine, routine, session, catalog } = &self.body;
        let call = CallContext::new(session, catalog);
        let mut lines = vec![match stacked {
            true => {
                machine.in_handler("GET STACKED DIAGNOSTICS")?.fields().context.clone().unwrap_or_default()
            }
            false => shown_place(&call, routine.signature.function, routine.program.code[machine.at].place),
        }];
        for Caller { function, program, at } in cx.txn.callers.iter().take(self.callers).rev() {
            let instruction = &program.code[*at];
            if let Op::Command(
                Command::Run { source: QuerySource::Query(fragment), .. }
                | Command::ReturnRows(QuerySource::Query(fragment))
                | Command::Perform(fragment)
                | Command::Call { fragment, .. },
            ) = &instruction.op
                && !program.is_sql
            {
                lines.push(format!("SQL statement \"{}\"", program.fragments[*fragment].text));
            }
            lines.push(shown_place(&call, *function, instruction.place));
        }
        let value = (Datum::text(lines.join("\n")), TypeRef::of(Oid::TEXT));
        self.body.with(cx, |machine, env| machine.put_value(env, std::slice::from_ref(target), value))
    }
}
