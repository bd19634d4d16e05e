//! A running body: its instructions one after the other, until one needs what only a driver has.

use sql_state::info::profiler::ProfiledCall;
use sql_syntax::plpgsql::program::{Address, Failure, FragmentId, Op, Slot};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::fragment::EvalMode;
use super::frame::Frame;
use super::regions::Region;
use super::{Calls, Routine, Typed, Value};
use crate::expr::{CallContext, EvalContext};

/// Iterations of loops after which the driver looks whether the body may go on.
pub(super) const ITERATIONS_AT_ONCE: u32 = 1024;

/// What a machine works with. It is rebuilt whenever a statement may have changed it.
pub struct Env<'a> {
    pub routine: &'a Routine,
    /// Its `around` is `calls`.
    pub call: CallContext<'a>,
    pub(super) calls: &'a Calls<'a>,
}

#[derive(Debug)]
pub struct Machine {
    pub frame: Frame,
    /// The current instruction, and the one after it.
    pub at: Address,
    pub(super) next: Address,
    pub operands: Vec<Value>,
    pub(super) regions: Vec<Region>,
    /// So many of the outermost regions are not left without a stop: the driver keeps something for the last of them.
    pub watched: usize,
    /// The value that `Stop::Value` has requested.
    pub(super) given: Option<Value>,
    /// Rows of the last statement.
    pub row_count: u64,
    /// Since the last `Stop::Pause`.
    pub(super) iterations: u32,
    /// The propagating error already has the context line of this body.
    pub(super) is_placed: bool,
    pub(super) profiled: Option<Box<ProfiledCall>>,
}

/// Why a machine does not go on by itself.
#[derive(Debug)]
pub enum Stop {
    /// It has returned. A function that returns a set has no value of its own.
    Done(Datum),
    /// One more result of a set.
    Next(Datum),
    /// The value of an expression takes a statement: `take_value`.
    Value(FragmentId),
    /// The current instruction is a command.
    Command,
    /// The innermost region has used up its rows: `more_rows`.
    Rows,
    /// It has left a region that is watched.
    Left,
    Pause,
}

impl<'a> Env<'a> {
    pub fn new(routine: &'a Routine, call: CallContext<'a>, calls: &'a Calls<'a>) -> Env<'a> {
        Env { routine, call: CallContext { around: Some(calls), ..call }, calls }
    }

    pub(crate) fn name_of(&self, slot: Slot) -> &'a str {
        &self.routine.program.variables[slot].name
    }
}

impl Machine {
    /// A body at its beginning, with the arguments of a call.
    pub fn new(routine: &Routine, args: &[Datum]) -> Machine {
        let mut frame = Frame::new(&routine.signature.variables);
        for (slot, value) in routine.signature.inputs.iter().zip(args) {
            frame.give(*slot, value.clone());
        }
        frame.values[routine.program.found] = Datum::Bool(false);
        Machine {
            frame,
            at: 0,
            next: 0,
            operands: vec![],
            regions: vec![],
            watched: 0,
            given: None,
            row_count: 0,
            iterations: 0,
            is_placed: false,
            profiled: None,
        }
    }

    /// Goes on to the next stop. After an error: `recover`.
    pub fn run(&mut self, env: &Env<'_>) -> Result<Stop> {
        loop {
            self.at = self.next;
            let instruction = &env.routine.program.code[self.at];
            if self.profiled.is_some() {
                self.profile(env, instruction);
            }
            let mut value = match instruction.value {
                None => None,
                Some(_) if self.given.is_some() => self.given.take(),
                Some(fragment)
                    if let Op::Assign(target) = &instruction.op
                        && matches!(self.frame.values[target.slot], Datum::Array(_))
                        && self.frame.append(env, target, fragment)? =>
                {
                    self.next += 1;
                    continue;
                }
                Some(fragment) => match self.computed(env, fragment)? {
                    None => return Ok(Stop::Value(fragment)),
                    value => value,
                },
            };
            // A null keeps its domain, for `Env::converted`.
            if let Some((Datum::Null, ty)) = &mut value
                && let (Op::Assign(_) | Op::Return, Some(fragment)) = (&instruction.op, instruction.value)
                && let Some(domain) = self.frame.bound(env, fragment)?.domain
            {
                ty.oid = domain;
            }
            // A parameter of EXECUTE has the collation of its type, not that of its expression.
            if let (Op::Push, Some(fragment)) = (&instruction.op, instruction.value)
                && let Some((Datum::Text(_) | Datum::Array(_) | Datum::Null, ty)) = &mut value
            {
                let declared = self.frame.bound(env, fragment)?.domain.unwrap_or(ty.oid);
                ty.collation = env.call.catalog.base_type(TypeRef::of(declared)).collation;
            }
            self.next += 1;
            if let Some(stop) = self.apply(env, &instruction.op, value)? {
                return Ok(stop);
            }
        }
    }

    /// The value of an expression; `None`: it, or a function in it, needs a statement.
    #[inline]
    pub(super) fn computed(&self, env: &Env<'_>, fragment: FragmentId) -> Result<Option<Value>> {
        let bound = self.frame.bound(env, fragment)?;
        let EvalMode::Computed { value, ty, calls, .. } = &bound.eval_mode else { return Ok(None) };
        let notice_count = if *calls { env.calls.notice_count() } else { 0 };
        match value.eval(&EvalContext { call: env.call, params: &self.frame.values }, &[]) {
            Ok(value) => Ok(Some((value, *ty))),
            Err(_) if *calls && env.calls.is_given_up() => {
                env.calls.forget_since(notice_count);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// A flat match over the operations: every one appears once.
    #[inline]
    fn apply(&mut self, env: &Env<'_>, op: &Op, value: Option<Value>) -> Result<Option<Stop>> {
        match (op, value) {
            (Op::Assign(target), Some(value)) => {
                self.frame.assign(env, target, &self.operands, value)?;
                self.operands.clear();
            }
            (Op::Unless(to), Some(value)) => {
                if !holds(env, value)? {
                    self.next = *to;
                }
            }
            (Op::Leave { depth, to }, when) => {
                if when.map_or(Ok(true), |when| holds(env, when))? {
                    self.next = *to;
                    return Ok(self.leave(env, *depth));
                }
            }
            (Op::Repeat(to), _) => {
                // The iterations between two pauses may fill variables with gigabytes.
                sql_types::memory::check()?;
                (self.next, self.iterations) = (*to, (self.iterations + 1) % ITERATIONS_AT_ONCE);
                return Ok((self.iterations == 0).then_some(Stop::Pause));
            }
            (Op::Iterate { targets, end }, _) => return self.iterate(env, targets, *end),
            (Op::Declare(slot), value) => self.frame.declare(env, *slot, value)?,
            (Op::Push, Some(value)) => self.operands.push(value),
            (Op::Subject(slot), Some((value, ty))) => {
                self.frame.types[*slot] = Typed::plain(ty);
                self.frame.give(*slot, value);
            }
            (Op::Count { reverse }, _) => self.count(env, *reverse)?,
            (Op::Elements { slice, first }, Some(value)) => self.elements(env, value, *slice, first)?,
            (Op::Try { .. }, _) => self.regions.push(Region::Try(self.at)),
            (Op::Return, value) => return self.give_back(env, value).map(|value| Some(Stop::Done(value))),
            (Op::Next, value) => return self.next_result(env, value).map(|value| Some(Stop::Next(value))),
            (Op::Raise(raise), _) => self.raise(env, raise)?,
            (Op::Asserting(to), _) => {
                if env.is_set("plpgsql.check_asserts") == Some(false) {
                    self.next = *to;
                }
            }
            (Op::Fail(failure), message) => return Err(failed(env, *failure, message)),
            (Op::Diagnostic(target, item), _) => self.diagnostic(env, target, *item)?,
            (Op::Command(_), _) => return Ok(Some(Stop::Command)),
            (Op::Assign(_) | Op::Unless(_) | Op::Push | Op::Subject(_) | Op::Elements { .. }, None) => {
                return Err(SqlError::internal("an instruction without its value"));
            }
        }
        Ok(None)
    }

    pub fn set_found(&mut self, routine: &Routine, found: bool) {
        self.frame.values[routine.program.found] = Datum::Bool(found);
    }
}

#[inline]
fn holds(env: &Env<'_>, condition: Value) -> Result<bool> {
    Ok(matches!(env.value_as(condition, Oid::BOOL)?, Datum::Bool(true)))
}

fn failed(env: &Env<'_>, failure: Failure, message: Option<Value>) -> SqlError {
    match failure {
        Failure::Assertion => {
            let message = message.and_then(|message| env.shown(&message));
            SqlError::new(SqlState::ASSERT_FAILURE, message.unwrap_or_else(|| "assertion failed".to_owned()))
        }
        Failure::NoCase => SqlError::new(SqlState::CASE_NOT_FOUND, "case not found")
            .with_hint("CASE statement is missing ELSE part."),
        Failure::NoReturn(body) => SqlError::new(
            SqlState::FUNCTION_EXECUTED_NO_RETURN_STATEMENT,
            format!("control reached end of {body} without RETURN"),
        ),
    }
}
