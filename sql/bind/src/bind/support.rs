//! Support functions of user-defined aggregates and range types. They are resolved when the object is created, and bound to the
//! argument types of each call.

use sql_catalog::catalog::{AggregateMode, FunctionDescriptor};
use sql_catalog::ir::{Expr, ExprKind};
use sql_types::registry::{ProcKind, Registry, Volatility};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::coerce::is_polymorphic;
use super::resolve::{Candidate, Found, Routine};
use super::user_call::runs_statements;
use super::{BindContext, Binder};

#[derive(Clone, Copy, Debug)]
pub struct SupportFunction {
    pub oid: Oid,
    pub returns: Oid,
    pub strict: bool,
    pub immutable: bool,
}

/// The plain function of that name that takes values of those types as they are. Without a schema the search path counts.
pub fn support_function(
    cx: &mut BindContext<'_>,
    schema: Option<Oid>,
    name: &str,
    types: &[Oid],
) -> Result<SupportFunction> {
    let binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "");
    let base: Vec<Oid> = types.iter().map(|ty| binder.base_type(TypeRef::of(*ty)).oid).collect();
    let failed = |code, types: &[Oid], what: &str| {
        let types: Vec<String> = types.iter().map(|ty| binder.type_label(*ty)).collect();
        SqlError::new(code, format!("function {name}({}) {what}", types.join(", ")))
    };
    let found = [false, true].into_iter().find_map(|variadic| binder.taking(schema, name, &base, variadic));
    let missing = || failed(SqlState::UNDEFINED_FUNCTION, types, "does not exist");
    let found = found.ok_or_else(missing)?;
    let (oid, returns, returns_set, strict, immutable) = match found.row {
        Routine::Own(row) if row.kind == ProcKind::Function => {
            (row.oid, row.ret, row.returns_set, row.strict, row.volatility == Volatility::Immutable)
        }
        Routine::User(own) if own.aggregate.is_none() => {
            (own.oid, own.returns.oid, own.returns_set, own.strict, own.volatility == 'i')
        }
        _ => return Err(missing()),
    };
    if returns_set {
        return Err(failed(SqlState::DATATYPE_MISMATCH, types, "returns a set"));
    }
    let is_taken =
        |(have, want): (&Oid, &Oid)| is_polymorphic(*want) || Registry::get().binary_coercible(*have, *want);
    if !base.iter().zip(&found.args).all(is_taken) {
        return Err(failed(SqlState::DATATYPE_MISMATCH, &found.args, "requires run-time type coercion"));
    }
    let bindings =
        binder.polymorphic(&base, &found.args).filter(|_| !base.iter().any(|ty| is_polymorphic(*ty)));
    let returns = bindings.and_then(|bindings| binder.concrete(returns, &bindings)).unwrap_or(returns);
    Ok(SupportFunction { oid, returns, strict, immutable })
}

/// An aggregate for arguments of known types. In its expressions `$1` is the state, and the row's arguments follow.
pub struct AggregateSteps {
    pub state: TypeRef,
    pub transition: Expr,
    /// Whether the transition is left out for nulls.
    pub strict: bool,
    pub finish: Expr,
}

pub fn aggregate_steps(
    cx: &mut BindContext<'_>,
    function: &FunctionDescriptor,
    mode: &AggregateMode,
    args: &[TypeRef],
) -> Result<AggregateSteps> {
    let mut binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "");
    let have: Vec<Oid> = args.iter().map(|ty| ty.oid).collect();
    let bindings = binder.polymorphic(&have, &function.arg_types()).unwrap_or_default();
    let unknown = || SqlError::new(SqlState::DATATYPE_MISMATCH, "cannot determine transition data type");
    let state = binder.base_type(binder.ty(binder.concrete(mode.state, &bindings).ok_or_else(unknown)?));
    let state = args.iter().fold(state, |state, arg| binder.under_collation(state, arg.collation));
    let param = |(number, ty): (u16, &TypeRef)| Expr::new(ExprKind::Param(number), *ty);
    let values: Vec<Expr> = (1..).zip([&state].into_iter().chain(args)).map(param).collect();
    let mut finish = values[0].clone();
    if let Some(function) = mode.finish {
        let nulls = args.iter().filter(|_| mode.finish_extra).map(|ty| Expr::constant(Datum::Null, *ty));
        (finish, _) = binder.step(function, [finish].into_iter().chain(nulls).collect())?;
    }
    let (transition, strict) = binder.step(mode.transition, values)?;
    Ok(AggregateSteps { state, transition, strict, finish })
}

impl<'a> Binder<'a> {
    /// The routine that has an argument for each type, and no further one.
    fn taking(
        &self,
        schema: Option<Oid>,
        name: &str,
        types: &[Oid],
        variadic: bool,
    ) -> Option<Candidate<Routine<'a>>> {
        match self.find_routine(schema.as_ref().map(std::slice::from_ref), name, types, variadic) {
            Found::Function(found) if found.variadic + found.defaulted == 0 => Some(found),
            _ => None,
        }
    }

    /// The call of a support function, and whether that is strict.
    fn step(&mut self, function: Oid, args: Vec<Expr>) -> Result<(Expr, bool)> {
        let call = |function, args, ty| Expr::new(ExprKind::Call { function, operator: Oid::NONE, args }, ty);
        if let Some(row) = Registry::get().proc(function) {
            let (mut args, returns) = self.coerce_args(args, &row.args, row.ret, None)?;
            return Ok((call(self.cased(row, &mut args)?, args, self.ty(returns)), row.strict));
        }
        let own = self
            .catalog
            .function(function)
            .ok_or_else(|| SqlError::internal("a support function is gone"))?;
        let have: Vec<Oid> = args.iter().map(|arg| arg.ty.oid).collect();
        let concrete = self.with_concrete_types(own, &have, None)?;
        let own = concrete.as_ref().unwrap_or(own);
        let body = match self.inlined(own, &args, None) {
            // The EXECUTE privilege of the aggregate's owner applies.
            Err(error) if error.code() == SqlState::INSUFFICIENT_PRIVILEGE => None,
            body => body?.filter(|body| !runs_statements(body)),
        };
        Ok((body.unwrap_or_else(|| call(function, args, self.base_type(own.returns))), own.strict))
    }
}
