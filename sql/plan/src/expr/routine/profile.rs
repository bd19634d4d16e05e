//! Reports a running body to the session's profiler.

use super::{Env, Machine, Routine};
use crate::expr::CallContext;
use sql_catalog::privilege::disclosure::{Source, Viewer};
use sql_state::info::profiler::Variables;
use sql_state::log::bounded_name;
use sql_syntax::plpgsql::program::{Instruction, Op, SourceLocation};
use sql_types::types::{Datum, TypeRef};
use std::thread::ThreadId;

/// A longer array is shown by its size.
const MAX_ITEMS: usize = 100;

impl Machine {
    /// At the start of a call. Its lines and variables are recorded only for a role that may see them.
    #[inline]
    pub fn join_profile(
        &mut self,
        routine: &Routine,
        cx: &CallContext<'_>,
        thread: impl FnOnce() -> Option<ThreadId>,
    ) {
        let profiler = &cx.session.objects.profiler;
        if profiler.is_on() {
            let function = routine.signature.function;
            let owner = function
                .and_then(|function| cx.catalog.function(function))
                .map_or(cx.session.role, |it| it.owner);
            let source = Source::Variables { owner, role: cx.session.role };
            self.profiled = profiler
                .enter(function, thread(), |role| Viewer::new(cx.catalog, role).may_see(source))
                .map(Box::new);
        }
    }

    #[cold]
    pub(super) fn profile(&mut self, env: &Env<'_>, instruction: &Instruction) {
        let Some(mut call) = self.profiled.take() else { return };
        let line = match (instruction.place, &instruction.op) {
            (_, Op::Repeat(_)) => {
                call.repeat();
                None
            }
            (SourceLocation::Step(line, kind @ ("EXIT" | "CONTINUE")), _) => Some((line, kind)),
            // The jump at the end of a branch or a block.
            (_, Op::Leave { .. }) if instruction.value.is_none() => None,
            (SourceLocation::Step(_, "statement block") | SourceLocation::Function, _) => None,
            (SourceLocation::Step(line, kind), _) => Some((line, kind)),
            (SourceLocation::Declaration(line), _) => Some((line, "DECLARE")),
            (SourceLocation::Statement(number), _) => Some((number, "SQL statement")),
        };
        if let Some(line) = line {
            call.reach(line, || self.shown_variables(env));
        }
        self.profiled = Some(call);
    }

    fn shown_variables(&self, env: &Env<'_>) -> Variables {
        let shown = |value: &Datum, ty: TypeRef| match value {
            Datum::Array(array) if array.items.len() > MAX_ITEMS => {
                Some(format!("({} elements)", array.items.len()))
            }
            _ => env.shown(&(value.clone(), ty)).map(|text| bounded_name(&text)),
        };
        let variables = env.routine.program.variables.iter().zip(&self.frame.values).zip(&self.frame.types);
        let named = variables.filter(|((variable, _), _)| !variable.name.is_empty());
        named.map(|((variable, value), typed)| (variable.name.clone(), shown(value, typed.ty))).collect()
    }
}
