//! CALL: resolves the procedure and binds its arguments.
//!
//! A call passes a value for every parameter. The value of an OUT parameter is ignored.

use super::call::Arguments;
use super::coerce::place;
use super::resolve::{Candidate, Found, unhidden};
use super::{BindContext, Binder};
use sql_catalog::catalog::{FunctionArg, FunctionDescriptor};
use sql_catalog::ir::{Expr, Offset};
use sql_syntax::lexer::offset_of;
use sql_types::registry::CastContext;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Function};

/// A bound CALL.
pub struct BoundCall {
    pub procedure: Oid,
    /// Of the type that each parameter takes: IN and INOUT.
    pub args: Vec<Expr>,
    /// For each OUT and INOUT parameter in order, the index of its argument. `None`: no argument was given.
    pub results: Vec<Option<usize>>,
}

/// Binds `CALL name(…)`, a statement of its own.
pub fn bind_call(cx: &mut BindContext<'_>, text: &str, call: &Function) -> Result<BoundCall> {
    let mut binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, text);
    binder.push_level();
    binder.clause = super::scope::Clause::Call;
    let bound = binder.procedure_call(call)?;
    cx.params.check()?;
    Ok(bound)
}

/// The types of a call's values, and how many of them at its end form an array.
type Spread = (Vec<Oid>, usize);

/// See `FunctionDescriptor::parameters`.
type Parameter<'f> = (char, &'f str, TypeRef, Option<&'f FunctionArg>);

impl<'a> Binder<'a> {
    fn procedure_call(&mut self, call: &Function) -> Result<BoundCall> {
        let parts: Vec<&ast::Ident> = call.name.0.iter().filter_map(|p| p.as_ident()).collect();
        let at = parts.first().and_then(|p| offset_of(p.span));
        let (schemas, name) = match parts.as_slice() {
            [name] => (self.search_path.to_vec(), &*name.value),
            [.., schema, name] => {
                self.require_usage(&schema.value).map_err(|e| place(e, at))?;
                (self.schema_named(&schema.value).into_iter().collect(), &*name.value)
            }
            [] => return Err(SqlError::internal("a procedure without a name")),
        };
        let mut args = self.arguments(call)?;
        let (procedure, given, spread) = self.find_procedure(&schemas, name, &args, at)?;
        if let Some((types, variadic)) = spread {
            args.values = self.gathered((&types, variadic), args.values)?;
        }
        let (mut values, mut results) = (vec![], vec![]);
        for ((mode, _, ty, arg), given) in procedure.parameters().into_iter().zip(given) {
            if matches!(mode, 'o' | 'b') {
                results.push(given);
            }
            let Some(arg) = arg else { continue };
            values.push(match given {
                Some(at) => self.argument(args.values[at].clone(), ty)?,
                None => self.default_of(arg)?.with_at(at),
            });
        }
        self.pass_collation(&mut values);
        Ok(BoundCall { procedure: procedure.oid, args: values, results })
    }

    /// The procedure, and by parameter which of the given values is its own; `None`: it takes its default. The types and
    /// the number of values that first have to become its array, where there are any.
    fn find_procedure(
        &self,
        schemas: &[Oid],
        name: &str,
        args: &Arguments,
        at: Offset,
    ) -> Result<(&'a FunctionDescriptor, Vec<Option<usize>>, Option<Spread>)> {
        let catalog = self.catalog;
        let mut procedures: Vec<(usize, &'a FunctionDescriptor)> = vec![];
        for (rank, schema) in schemas.iter().enumerate() {
            procedures
                .extend(catalog.functions_named(*schema, name).filter(|f| f.is_procedure).map(|f| (rank, f)));
        }
        if args.names.iter().any(Option::is_some) {
            let fitting = procedures.iter().filter_map(|(rank, procedure)| {
                let (given, parameters) = (self.placed(procedure, args)?, procedure.parameters());
                let declared =
                    |value| Some(parameters[given.iter().position(|it| *it == Some(value))?].2.oid);
                let declared = (0..args.values.len()).map(declared).collect::<Option<_>>()?;
                Some((*rank, ((*procedure, given, None), declared)))
            });
            return Ok(self.only_procedure(self.best_by_name(args, fitting.collect()), name, args, at)?.row);
        }
        let count = args.values.len();
        let candidate = |f: &&'a FunctionDescriptor| {
            let parameters = f.parameters();
            let types =
                |of: &[Parameter<'_>]| of.iter().map(|(_, _, ty, _)| self.base_type(*ty).oid).collect();
            if f.variadic && !args.variadic && count >= parameters.len() {
                let mut types: Vec<Oid> = types(&parameters);
                let element = types.pop().and_then(|array| self.variadic_element(array))?;
                let variadic = count - types.len();
                types.extend(std::iter::repeat_n(element, variadic));
                return Some(Candidate { row: *f, args: types, variadic, defaulted: 0 });
            }
            let rest = parameters.get(count..)?;
            let takes = rest.iter().all(|(.., arg)| arg.is_some_and(|arg| arg.default.is_some()));
            (takes && f.variadic == args.variadic).then(|| Candidate {
                row: *f,
                args: types(&parameters[..count]),
                variadic: 0,
                defaulted: rest.len(),
            })
        };
        let types: Vec<Oid> = args.values.iter().map(|value| value.ty.oid).collect();
        let fitting = procedures.iter().filter_map(|(rank, procedure)| Some((*rank, candidate(procedure)?)));
        let visible = unhidden(fitting.collect(), |a, b| a.args == b.args);
        let found = self.only_procedure(self.best(&types, visible), name, args, at)?;
        let given = (0..found.row.parameters().len()).map(|at| (at < count).then_some(at));
        let spread = (found.variadic > 0).then_some((found.args, found.variadic));
        Ok((found.row, given.collect(), spread))
    }

    fn only_procedure<T: Clone>(
        &self,
        found: Found<T>,
        name: &str,
        args: &Arguments,
        at: Offset,
    ) -> Result<Candidate<T>> {
        match found {
            Found::Function(found) => Ok(found),
            Found::None => Err(self.no_procedure(name, args, at)),
            Found::Ambiguous => {
                let message = format!("procedure {} is not unique", self.called(name, args));
                let hint =
                    "Could not choose a best candidate procedure. You might need to add explicit type casts.";
                Err(place(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message).with_hint(hint), at))
            }
        }
    }

    /// As `find_procedure`, for values of which some have names.
    fn placed(&self, procedure: &FunctionDescriptor, args: &Arguments) -> Option<Vec<Option<usize>>> {
        let parameters = procedure.parameters();
        let mut given = vec![None; parameters.len()];
        for (at, (value, name)) in args.values.iter().zip(&args.names).enumerate() {
            let place = match name {
                Some(name) => parameters.iter().position(|(_, own, ..)| own == name)?,
                None => at,
            };
            let want = self.base_type(parameters.get(place)?.2).oid;
            let fits = self.can_coerce(value.ty.oid, want, CastContext::Implicit);
            if !fits || given[place].replace(at).is_some() {
                return None;
            }
        }
        let mut all = given.iter().zip(&parameters);
        let complete =
            all.all(|(given, (.., arg))| given.is_some() || arg.is_some_and(|arg| arg.default.is_some()));
        complete.then_some(given)
    }

    /// `name(integer, b => text)`.
    pub(super) fn called(&self, name: &str, args: &Arguments) -> String {
        let one = |(value, given): (&Expr, &Option<String>)| {
            let ty = self.type_label(value.ty.oid);
            given.as_ref().map_or_else(|| ty.clone(), |given| format!("{given} => {ty}"))
        };
        format!("{name}({})", args.values.iter().zip(&args.names).map(one).collect::<Vec<_>>().join(", "))
    }

    fn no_procedure(&self, name: &str, args: &Arguments, at: Offset) -> SqlError {
        let types: Vec<Oid> = args.values.iter().map(|value| value.ty.oid).collect();
        let error = match self.find_routine(None, name, &types, args.variadic) {
            Found::Function(_) => {
                let message = format!("{} is not a procedure", self.called(name, args));
                SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
                    .with_hint("To call a function, use SELECT.")
            }
            _ => {
                let message = format!("procedure {} does not exist", self.called(name, args));
                SqlError::new(SqlState::UNDEFINED_FUNCTION, message).with_hint(
                    "No procedure matches the given name and argument types. You might need to add explicit type casts.",
                )
            }
        };
        place(error, at)
    }

    /// 42809 where a query calls a procedure.
    pub(super) fn reject_procedure(&self, name: &str, args: &[Expr], at: Offset) -> Result<()> {
        let name = name.rsplit('.').next().unwrap_or(name);
        let mut named =
            self.search_path.iter().flat_map(|schema| self.catalog.functions_named(*schema, name));
        if !named.any(|f| f.is_procedure && f.args.len() == args.len()) {
            return Ok(());
        }
        let message = format!("{} is a procedure", self.signature(name, args));
        let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, message);
        Err(place(error.with_hint("To call a procedure, use CALL."), at))
    }
}
