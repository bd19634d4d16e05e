//! CREATE AGGREGATE. An aggregate is a function's descriptor: `routine` alters and drops it.

use super::binding::usable_type;
use super::names::display;
use super::{function, temporary};
use sql_bind::bind::{Names, SupportFunction, bind_operator, is_polymorphic};
use sql_catalog::catalog::{AggregateMode, FunctionDescriptor, UserAggregate};
use sql_catalog::ir::ExprKind;
use sql_plan::expr::is_built;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{ArgumentMode, CreateAggregate, Parameters};
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

/// The parameters of a mode; those of the moving one begin with `m`.
const OF_MODE: [&str; 7] =
    ["sfunc", "stype", "sspace", "initcond", "finalfunc", "finalfunc_extra", "finalfunc_modify"];
const OTHERS: [&str; 5] = ["basetype", "combinefunc", "minvfunc", "sortop", "parallel"];

pub(super) async fn create(create: &CreateAggregate, cx: &mut ExecContext<'_>) -> Result<()> {
    let place = temporary::target(&create.name, false, cx).await?;
    let given = &create.parameters;
    warn_of_unknown(given, cx)?;
    if create.args.iter().any(|arg| matches!(arg.mode, ArgumentMode::Out | ArgumentMode::InOut)) {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "aggregates cannot have output arguments",
        ));
    }
    if create.args.iter().any(|arg| arg.default.is_some()) {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "aggregates cannot have default values"));
    }
    let args = create.args.iter().map(|arg| function::argument(arg, cx)).collect::<Result<Vec<_>>>()?;
    let types: Vec<Oid> = args.iter().map(|arg| arg.ty.oid).collect();
    let (aggregate, returns) = ParameterReader { given, args: &types, cx }.aggregate()?;
    let function = FunctionDescriptor {
        variadic: function::is_variadic(&create.args, false, cx)?,
        parallel: letter(given, "parallel", [("SAFE", 's'), ("RESTRICTED", 'r'), ("UNSAFE", 'u')])?,
        aggregate: Some(aggregate),
        ..function::internal(place, args, TypeRef::of(returns), "aggregate_dummy", cx)
    };
    function::add(function, create.or_replace, cx).await
}

fn warn_of_unknown(given: &Parameters, cx: &mut ExecContext<'_>) -> Result<()> {
    for other in given.beside(&OTHERS) {
        match &*other.name {
            "hypothetical" => return Err(invalid("only ordered-set aggregates can be hypothetical")),
            "serialfunc" | "deserialfunc" => return Err(SqlError::not_built("a state of type internal")),
            name if OF_MODE.contains(&name.strip_prefix('m').unwrap_or(name)) => {}
            _ => cx.warning(other.unknown("aggregate")),
        }
    }
    Ok(())
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message.into())
}

/// The catalog's letter for a parameter that is one of three words.
fn letter(given: &Parameters, name: &str, words: [(&str, char); 3]) -> Result<Option<char>> {
    let Some(text) = given.text(name) else { return Ok(None) };
    let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
    let [(a, _), (b, _), (c, _)] = words;
    let wrong =
        || SqlError::new(SqlState::SYNTAX_ERROR, format!("parameter \"{name}\" must be {a}, {b}, or {c}"));
    found.map(|(_, letter)| Some(*letter)).ok_or_else(wrong)
}

struct ParameterReader<'r, 'c> {
    given: &'r Parameters,
    args: &'r [Oid],
    cx: &'r ExecContext<'c>,
}

impl ParameterReader<'_, '_> {
    /// With the type of its result.
    fn aggregate(&self) -> Result<(UserAggregate, Oid)> {
        let (plain, returns) = self.mode("")?;
        let mut running =
            [plain.transition].into_iter().chain(plain.finish).filter_map(|oid| Registry::get().proc(oid));
        if let Some(missing) = running.find(|row| !is_built(row.oid)) {
            return Err(SqlError::not_built(format!("function {}", missing.name)));
        }
        let combine = self.given.object("combinefunc");
        let combine =
            combine.map(|name| self.to_state("combine", name, plain.state, &[plain.state])).transpose()?;
        let (moving, inverse) = self.moving(returns)?.unzip();
        let (combine, sort_operator) = (combine.map(|found| found.oid), self.sort_operator()?);
        Ok((UserAggregate { plain, moving, inverse, combine, sort_operator }, returns))
    }

    /// The mode whose parameters begin with `prefix`, and the type of its result.
    fn mode(&self, prefix: &str) -> Result<(AggregateMode, Oid)> {
        let given = self.given;
        let [sfunc, stype, sspace, initcond, finalfunc, extra, modify] =
            OF_MODE.map(|name| format!("{prefix}{name}"));
        let missing = |name: &str| invalid(format!("aggregate {name} must be specified"));
        let state = usable_type(self.cx, given.ty(&stype).ok_or_else(|| missing(&stype))?)?.oid;
        let transition = given.object(&sfunc).ok_or_else(|| missing(&sfunc))?;
        let initial = given.text(&initcond).map(str::to_owned);
        self.check_state(state, initial.as_deref())?;
        let transition = self.to_state("transition", transition, state, self.args)?;
        let is_state = |first: &Oid| Registry::get().binary_coercible(*first, state);
        if transition.strict && initial.is_none() && !self.args.first().is_some_and(is_state) {
            return Err(invalid(
                "must not omit initial value when transition function is strict and transition type is not compatible with input type",
            ));
        }
        let finish_extra = given.flag(&extra)?.unwrap_or(false);
        let finish_args = [&[state][..], if finish_extra { self.args } else { &[] }].concat();
        let finish = given
            .object(&finalfunc)
            .map(|name| function::support(name, &finish_args, self.cx))
            .transpose()?;
        if finish_extra && finish.is_some_and(|finish| finish.strict) {
            return Err(invalid("final function with extra arguments must not be declared STRICT"));
        }
        let no_integer =
            |_| SqlError::new(SqlState::SYNTAX_ERROR, format!("{sspace} requires an integer value"));
        let choices = [("READ_ONLY", 'r'), ("SHAREABLE", 's'), ("READ_WRITE", 'w')];
        let mode = AggregateMode {
            state,
            initial,
            transition: transition.oid,
            finish: finish.map(|finish| finish.oid),
            finish_extra,
            finish_modify: letter(given, &modify, choices)?.unwrap_or('r'),
            space: given.text(&sspace).map_or(Ok(0), str::parse).map_err(no_integer)?,
        };
        Ok((mode, finish.map_or(state, |finish| finish.returns)))
    }

    fn check_state(&self, state: Oid, initial: Option<&str>) -> Result<()> {
        if is_polymorphic(state) {
            let is_deducible = self.args.iter().any(|arg| is_polymorphic(*arg));
            return if is_deducible { Ok(()) } else { Err(invalid("cannot determine transition data type")) };
        }
        match Registry::get().type_by_oid(state).filter(|row| row.category == 'P').map(|row| row.name) {
            Some("internal") if self.cx.info.superuser => {
                Err(SqlError::not_built("a state of type internal"))
            }
            Some(name) => Err(invalid(format!("aggregate transition data type cannot be {name}"))),
            None => {
                initial.map_or(Ok(()), |text| self.cx.call().io().input(TypeRef::of(state), text).map(drop))
            }
        }
    }

    /// A function from a state and further values to a state.
    fn to_state(
        &self,
        role: &str,
        name: &ObjectName,
        state: Oid,
        further: &[Oid],
    ) -> Result<SupportFunction> {
        let found = function::support(name, &[&[state], further].concat(), self.cx)?;
        if found.returns != state {
            let message =
                format!("return type of {role} function {} is not {}", display(name), self.shown(state));
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        Ok(found)
    }

    /// The moving mode and its inverse function.
    fn moving(&self, returns: Oid) -> Result<Option<(AggregateMode, Oid)>> {
        if !self.given.has("mstype") {
            let stray = ["msfunc", "minvfunc", "mfinalfunc", "msspace", "minitcond"]
                .into_iter()
                .find(|name| self.given.has(name));
            return stray.map_or(Ok(None), |name| {
                Err(invalid(format!("aggregate {name} must not be specified without mstype")))
            });
        }
        let (mode, moving_result) = self.mode("m")?;
        let inverse = self.given.object("minvfunc");
        let inverse = inverse
            .ok_or_else(|| invalid("aggregate minvfunc must be specified when mstype is specified"))?;
        let inverse = self.to_state("inverse transition", inverse, mode.state, self.args)?;
        if moving_result != returns {
            let (moving, plain) = (self.shown(moving_result), self.shown(returns));
            return Err(invalid(format!(
                "moving-aggregate implementation returns type {moving}, but plain implementation returns type {plain}"
            )));
        }
        Ok(Some((mode, inverse.oid)))
    }

    fn sort_operator(&self) -> Result<Option<Oid>> {
        let Some(name) = self.given.text("sortop") else { return Ok(None) };
        let [ty] = self.args else {
            return Err(invalid("sort operator can only be specified for single-argument aggregates"));
        };
        match bind_operator(self.cx.txn.catalog().snapshot(), name, TypeRef::of(*ty))?.kind {
            ExprKind::Call { operator, .. } => Ok(Some(operator)),
            _ => Err(SqlError::not_built("this sort operator")),
        }
    }

    fn shown(&self, ty: Oid) -> String {
        Names { catalog: self.cx.txn.catalog().snapshot(), session: self.cx.info }.type_shown(ty)
    }
}
