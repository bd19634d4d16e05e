//! A call inside an expression, on the thread that evaluates it.
//!
//! A body goes as far as it computes and, if neither it nor a caller is volatile, reads single tables at the query's snapshot.
//! At anything else the outermost call is aborted, its notices are discarded, and the session restarts it.
//! A stored expression has no session to do so, and evaluates the queries that read no table itself (`tableless`). It also
//! switches to the role and the settings that a function declares.

use super::fragment::EvalMode;
use super::machine::ITERATIONS_AT_ONCE;
use super::{Env, Machine, Routine, Rows, Site, Stop, within_fragment};
use crate::expr::CallContext;
use parking_lot::Mutex;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::FunctionDescriptor;
use sql_syntax::plpgsql::program::{Command, FragmentId, Op, QuerySource};
use sql_syntax::words::FunctionLanguage;
use sql_types::error::Notice;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

/// Iterations of loops and calls that one call may take in place, about a tenth of a second: timers wait for the thread.
const MAX_ITERATIONS: u32 = 1 << 21;

/// What a query or a handled error counts as.
const ITERATIONS_OF_MUCH: u32 = 16;

/// Rows of one statement that are read in place.
const MAX_ROWS: usize = 1024;

/// What the calls inside one call share. One thread uses it: it has atomics only to be part of what threads may share.
#[derive(Debug)]
pub struct Calls<'a> {
    /// That of the outermost routine, and so of all.
    pub(super) cache_entry: u64,
    cancel: Option<&'a CancelToken>,
    iterations: AtomicU32,
    is_given_up: AtomicBool,
    has_session: AtomicBool,
    notices: Mutex<Vec<Notice>>,
}

impl<'a> Calls<'a> {
    pub fn new(routine: &Routine, cancel: Option<&'a CancelToken>) -> Calls<'a> {
        Calls {
            cache_entry: routine.cache_entry,
            cancel,
            iterations: AtomicU32::new(0),
            is_given_up: AtomicBool::new(false),
            has_session: AtomicBool::new(cancel.is_some()),
            notices: Mutex::default(),
        }
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(self.notices.get_mut())
    }

    pub(super) fn push_notice(&self, notice: Notice) {
        self.notices.lock().push(notice);
    }

    pub(super) fn notice_count(&self) -> usize {
        self.notices.lock().len()
    }

    pub(super) fn forget_since(&self, notice_count: usize) {
        self.notices.lock().truncate(notice_count);
    }

    pub(super) fn is_given_up(&self) -> bool {
        self.is_given_up.load(Relaxed)
    }

    /// The error is seen only where no session can make the call.
    pub(super) fn give_up(&self) -> SqlError {
        self.is_given_up.store(true, Relaxed);
        SqlError::not_built("a function that runs statements, or for long, in this place")
    }

    /// Evaluates a stored expression inside a body.
    pub(in crate::expr) fn without_session<T>(&self, work: impl FnOnce() -> T) -> T {
        let had_session = self.has_session.swap(false, Relaxed);
        let result = work();
        self.has_session.store(had_session, Relaxed);
        result
    }

    pub(in crate::expr) fn spend(&self, iterations: u32) -> Result<()> {
        let spent = self.iterations.load(Relaxed).saturating_add(iterations);
        self.iterations.store(spent, Relaxed);
        if spent > MAX_ITERATIONS {
            return Err(self.give_up());
        }
        self.cancel.map_or(Ok(()), CancelToken::check)
    }
}

/// The value of a call.
pub(in crate::expr) fn call(
    site: &Site,
    function: Oid,
    types: &[Oid],
    args: &[Datum],
    cx: &CallContext<'_>,
) -> Result<Datum> {
    let routine = site.routine(function, types, cx)?.filter(|routine| routine.signature.may_run_in_place);
    if routine.is_none()
        && !cx.around.map_or(cx.users.is_some(), |calls| calls.has_session.load(Relaxed))
        && let Some(function) = cx.catalog.function(function)
        && function.has_own_session()
        && function.language != FunctionLanguage::Internal
        && !function.returns_set
    {
        return run_as_declared(function, types, args, cx);
    }
    if let Some(calls) = cx.around {
        sql_types::stack::check_call()?;
        let Some(routine) = routine else { return Err(calls.give_up()) };
        return run(&routine, args, cx, calls);
    }
    // The session knows of settings that earlier calls of this statement have changed.
    if let Some(routine) = routine.filter(|_| cx.users.is_none() || cx.session.is_current()) {
        let mut calls = Calls::new(&routine, cx.users.map(|users| users.cancel()));
        let result = run(&routine, args, cx, &calls);
        if !calls.is_given_up() || cx.users.is_none() {
            calls.take_notices().into_iter().for_each(|notice| cx.session.effects.add_notice(notice));
            return result;
        }
    }
    Ok(cx.results(function, types, args)?.next().transpose()?.unwrap_or(Datum::Null))
}

/// Runs a function that has `SET` or `SECURITY DEFINER` where no session can. Its body is bound under other settings than its caller's,
/// so it has `Calls` of its own, which go on with the caller's budget.
#[cold]
fn run_as_declared(
    function: &FunctionDescriptor,
    types: &[Oid],
    args: &[Datum],
    cx: &CallContext<'_>,
) -> Result<Datum> {
    sql_types::stack::check_call()?;
    let session = Arc::new(cx.session.clone()).of_function(function, cx.catalog)?;
    let inside = CallContext::new(&session, cx.catalog);
    let routine = Routine::of(function, types, &inside)?;
    let mut calls = Calls::new(&routine, cx.around.and_then(|outer| outer.cancel));
    *calls.has_session.get_mut() = false;
    *calls.iterations.get_mut() = cx.around.map_or(0, |outer| outer.iterations.load(Relaxed));
    let result = run(&routine, args, &inside, &calls);
    cx.session.end_function(&session, function);
    match cx.around {
        Some(outer) => {
            outer.iterations.store(calls.iterations.load(Relaxed), Relaxed);
            outer.is_given_up.fetch_or(calls.is_given_up(), Relaxed);
            outer.notices.lock().extend(calls.take_notices());
        }
        None => calls.take_notices().into_iter().for_each(|notice| cx.session.effects.add_notice(notice)),
    }
    result
}

fn run(routine: &Routine, args: &[Datum], cx: &CallContext<'_>, calls: &Calls<'_>) -> Result<Datum> {
    let signature = &routine.signature;
    if signature.strict && args.iter().any(Datum::is_null) {
        return Ok(Datum::Null);
    }
    // What a volatile function calls has to see newer rows than the query does.
    let env =
        Env::new(routine, CallContext { users: cx.users.filter(|_| !signature.is_volatile), ..*cx }, calls);
    let mut machine = Machine::new(routine, args);
    machine.join_profile(routine, cx, || Some(std::thread::current().id()));
    let result = run_to_end(&mut machine, &env);
    if let Some(call) = machine.profiled.take_if(|_| calls.is_given_up()) {
        call.discard();
    }
    result
}

#[inline]
fn run_to_end(machine: &mut Machine, env: &Env<'_>) -> Result<Datum> {
    let calls = env.calls;
    loop {
        let served = match machine.run(env) {
            Ok(Stop::Done(value)) => return calls.spend(machine.iterations + 1).map(|()| value),
            Ok(stop) => serve(machine, env, stop),
            Err(error) => Err(error),
        };
        match served {
            Ok(None) => {}
            Ok(Some(value)) => return Ok(value),
            Err(error) if calls.is_given_up() => return Err(error),
            Err(error) => {
                machine.recover(env, error)?;
                // Handlers may call again without end, and never return.
                calls.spend(ITERATIONS_OF_MUCH)?;
            }
        }
    }
}

/// Does what a machine has stopped for; the function's value if that ends it.
fn serve(machine: &mut Machine, env: &Env<'_>, stop: Stop) -> Result<Option<Datum>> {
    let program = &env.routine.program;
    match (stop, &program.code[machine.at].op) {
        (Stop::Pause, _) => env.calls.spend(ITERATIONS_AT_ONCE)?,
        (Stop::Value(fragment), _) => {
            let rows = read(machine, env, fragment, 2)?;
            machine.take_value(&program.fragments[fragment], rows)?;
        }
        (
            Stop::Command,
            Op::Command(Command::Run { source: QuerySource::Query(fragment), into: Some(into) }),
        ) => {
            let rows = read(machine, env, *fragment, env.rows_wanted(into))?;
            machine.row_count = rows.rows.len() as u64;
            machine.set_found(env.routine, !rows.rows.is_empty());
            machine.take_into(env, into, rows, &|machine| {
                machine.variables_of(env, &program.fragments[*fragment])
            })?;
        }
        (Stop::Command, Op::Command(Command::Perform(fragment))) => {
            machine.row_count = read(machine, env, *fragment, MAX_ROWS)?.rows.len() as u64;
            machine.set_found(env.routine, machine.row_count > 0);
        }
        (Stop::Command, Op::Command(Command::Rows(QuerySource::Query(fragment)))) => {
            let rows = read(machine, env, *fragment, MAX_ROWS)?;
            machine.begin_rows(rows, false);
        }
        (Stop::Command, Op::Command(Command::ReturnRow(fragment))) => {
            return env.first_as_result(read(machine, env, *fragment, 1)?).map(Some);
        }
        _ => return Err(env.calls.give_up()),
    }
    Ok(None)
}

/// The first rows of a query. `MAX_ROWS` represents all.
fn read(machine: &Machine, env: &Env<'_>, fragment: FragmentId, max: usize) -> Result<Rows> {
    let (bound, program) = (machine.frame.bound(env, fragment)?, &env.routine.program);
    let sql = &program.fragments[fragment];
    let has_session = env.calls.has_session.load(Relaxed);
    let rows = match (&bound.eval_mode, env.call.users, env.routine.signature.function) {
        _ if env.calls.is_given_up() => Ok(None),
        (EvalMode::Rejected(error), ..) => Err(error.clone()),
        (EvalMode::Computed { shape, .. }, ..) => {
            let row = |(value, _)| Rows { shape: shape.clone(), rows: vec![vec![value]] };
            machine.computed(env, fragment).map(|value| value.map(row))
        }
        _ if !has_session => {
            let max = if max == MAX_ROWS { usize::MAX } else { max };
            bound.tableless_rows(env, sql, &machine.frame.arguments(&bound), max)
        }
        (EvalMode::Reads, Some(users), Some(function)) => {
            env.calls.spend(ITERATIONS_OF_MUCH)?;
            users.read(function, &sql.text, &bound, &machine.frame.arguments(&bound), max)
        }
        _ => Ok(None),
    };
    match rows {
        Ok(Some(rows)) if rows.rows.len() < MAX_ROWS || !has_session => Ok(rows),
        Ok(_) => Err(env.calls.give_up()),
        Err(error) if program.is_sql => Err(error),
        Err(error) => Err(within_fragment(error, sql)),
    }
}
