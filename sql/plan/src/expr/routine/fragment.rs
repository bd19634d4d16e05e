//! A SQL fragment for the types that its variables have: its parameters, and whether it is computed without a statement.

use super::frame::Frame;
use super::{Env, Rows, shape_of};
use crate::expr::tableless::{Scope, TablelessQuery};
use crate::expr::{Compiled, EvalContext, compile};
use parking_lot::Mutex;
use sql_bind::bind::{self, BindContext, NamedParam, ParamTypes};
use sql_catalog::ir::{Bound, Distinct, Expr, ExprKind, Query, Rewrite, Target, rewrite};
use sql_catalog::privilege::need;
use sql_syntax::Body;
use sql_syntax::plpgsql::program::{FragmentId, SELECT, Slot, Sql, SqlKind};
use sql_types::registry::Registry;
use sql_types::types::{Datum, RowShape, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::any::Any;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock, Weak};

/// What it costs to parse and bind a short fragment, in the steps of `interrupt`.
const BINDING_STEPS: usize = 256;

#[derive(Debug)]
pub struct BoundSql {
    /// The variables that it holds for: their types, and their fields.
    guards: Vec<(Slot, Oid, Option<Arc<RowShape>>)>,
    tables: Vec<(String, Slot)>,
    pub params: ParamTypes,
    /// What each parameter is: a variable, or a field of one. `None`: a `$n` that the text does not have.
    sources: Vec<Option<(Slot, Option<usize>)>>,
    pub(super) eval_mode: EvalMode,
    /// The domain of its first column.
    pub(super) domain: Option<Oid>,
    /// Its plan, as long as the layer that makes plans keeps it.
    pub plan: Mutex<Option<Weak<dyn Any + Send + Sync>>>,
    /// The first call without a session compiles this.
    tableless: OnceLock<(TablelessQuery, Arc<RowShape>)>,
}

#[derive(Debug)]
pub(super) enum EvalMode {
    /// An expression whose parameters are the frame's values. `calls`: it has user-defined functions.
    Computed {
        value: Compiled,
        ty: TypeRef,
        calls: bool,
        /// Of the row that it is as a query.
        shape: Arc<RowShape>,
        append: Option<Box<Append>>,
    },
    /// A query without side effects, in a function that is not volatile.
    Reads,
    Statement,
    /// It cannot be bound, or the role may not run it.
    Rejected(SqlError),
}

/// The parts of `variable || operand` for an array. Assigned to the same variable, it need not copy the array.
#[derive(Debug)]
pub(super) struct Append {
    pub(super) slot: Slot,
    pub(super) operand: Compiled,
    /// The operand is an array too.
    pub(super) is_array: bool,
}

impl Append {
    /// The parameters of `value` are the frame's values.
    fn of(value: &Expr) -> Option<Box<Append>> {
        let ExprKind::Call { function, args, .. } = &value.kind else { return None };
        let [Expr { kind: ExprKind::Param(number), .. }, operand] = &args[..] else { return None };
        let is_array = match Registry::get().proc(*function)?.src {
            "array_append" => false,
            // An operand with several dimensions is evaluated again.
            "array_cat" if operand.properties(None).allows(Rewrite::Move) => true,
            _ => return None,
        };
        let (slot, operand) = (usize::from(*number) - 1, compile(operand, &|_| None).ok()?);
        Some(Box::new(Append { slot, operand, is_array }))
    }
}

fn is_same(one: Option<&Arc<RowShape>>, other: Option<&Arc<RowShape>>) -> bool {
    match (one, other) {
        (None, None) => true,
        (Some(one), Some(other)) => {
            Arc::ptr_eq(one, other)
                || one.names == other.names
                    && one
                        .fields
                        .iter()
                        .zip(&other.fields)
                        .all(|(a, b)| (a.ty.oid, a.base.collation) == (b.ty.oid, b.base.collation))
        }
        _ => false,
    }
}

impl Frame {
    /// A fragment for the variables as they are.
    #[inline]
    pub fn bound<'r>(&self, env: &Env<'r>, fragment: FragmentId) -> Result<Cow<'r, Arc<BoundSql>>> {
        let fits = |bound: &BoundSql| {
            bound.tables == self.tables
                && bound.guards.iter().all(|(slot, ty, row)| {
                    let typed = &self.types[*slot];
                    typed.ty.oid == *ty && is_same(typed.row.as_ref(), row.as_ref())
                })
        };
        let routine = env.routine;
        routine.fragments[fragment].get(fits, || self.bind(env, fragment))
    }

    #[cold]
    fn bind(&self, env: &Env<'_>, fragment: FragmentId) -> Result<BoundSql> {
        // A body without loops never pauses, and spends its time here.
        sql_types::interrupt::check(BINDING_STEPS)?;
        let sql = &env.routine.program.fragments[fragment];
        let mut bound = self.parameters(env, sql);
        bound.params = bound.params.with_stored(env.routine.signature.stored.get(fragment).cloned());
        let first = sql.text.split(|c: char| !c.is_alphabetic()).find(|word| !word.is_empty());
        let is_select = first.is_some_and(|word| word.eq_ignore_ascii_case("select"));
        if let Some(n) = sql.numbers.iter().find(|n| **n > env.routine.program.numbered).filter(|_| is_select)
        {
            let error = SqlError::new(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter ${n}"));
            return Err(error);
        }
        if is_select {
            // A rejection is cached with the routine, and a cancel must not be.
            let mode = sql_types::interrupt::abortable(|| Ok(bound.eval_mode(env, sql)))?;
            bound.eval_mode = mode.unwrap_or_else(EvalMode::Rejected);
        }
        Ok(bound)
    }

    /// First what `$n` means, then the variables that have names, then the fields of all.
    fn parameters(&self, env: &Env<'_>, sql: &Sql) -> BoundSql {
        let program = &env.routine.program;
        let count = sql.numbers.iter().max().map_or(0, |max| program.numbered.min(*max));
        // A name and a number are one parameter: GROUP BY has to see that they are the same.
        let own = |slot: Slot| sql.names.iter().position(|(_, of)| *of == slot).filter(|_| slot < count);
        let numbered = (0..count).map(|slot| match own(slot) {
            Some(at) => (sql.names[at].0.as_str(), Some(slot)),
            None => ("", sql.numbers.contains(&(slot + 1)).then_some(slot)),
        });
        let others = sql.names.iter().enumerate().filter(|(at, (_, slot))| own(*slot) != Some(*at));
        let named =
            others.map(|(_, name)| name).chain(&self.tables).map(|(name, slot)| (name.as_str(), Some(*slot)));
        let variables: Vec<(&str, Option<Slot>)> = numbered.chain(named).collect();
        let (mut params, mut sources, mut guards) = (vec![], vec![], vec![]);
        let (mut collations, mut domains) = (vec![], vec![]);
        for (of, (name, slot)) in (0..).zip(&variables) {
            let ty = slot.map_or(Oid::TEXT, |slot| self.types[slot].ty.oid);
            params.push(NamedParam { name: (*name).to_owned(), field: None, of, ty });
            sources.push(slot.map(|slot| (slot, None)));
            let own = slot.map_or(Oid::NONE, |slot| self.types[slot].ty.collation);
            let is_declared = slot.and_then(|slot| program.variables.get(slot)?.collation.as_ref()).is_some();
            collations.push(env.routine.signature.collation.filter(|_| !is_declared).unwrap_or(own));
            domains.push(slot.and_then(|slot| self.types[slot].domain).unwrap_or(ty));
            guards.extend(slot.map(|slot| (slot, ty, self.types[slot].row.clone())));
        }
        for (of, (name, slot)) in (0..).zip(&variables) {
            let Some(shape) = slot.and_then(|slot| self.types[slot].row.as_ref()) else { continue };
            for (at, (field, own)) in shape.names.iter().zip(&shape.fields).enumerate() {
                let (name, field) = ((*name).to_owned(), Some(field.to_string()));
                params.push(NamedParam { name, field, of, ty: own.base.oid });
                sources.push(slot.map(|slot| (slot, Some(at))));
                collations.push(own.base.collation);
                domains.push(own.ty.oid);
            }
        }
        let set = env.call.session.settings.get("plpgsql.variable_conflict");
        let params = ParamTypes::named(params).with_collations(collations).with_domains(domains);
        let params = match (params, program.conflict.as_ref().or(set).map(String::as_str)) {
            (params, conflict) if program.is_sql || conflict == Some("use_column") => params.behind_columns(),
            (params, Some("use_variable")) => params.before_columns(),
            (params, _) => params,
        };
        let tables = self.tables.clone();
        BoundSql {
            guards,
            tables,
            params,
            sources,
            eval_mode: EvalMode::Statement,
            domain: None,
            plan: Mutex::default(),
            tableless: OnceLock::new(),
        }
    }

    /// The values of a fragment's parameters.
    pub fn arguments(&self, bound: &BoundSql) -> Vec<Datum> {
        let value = |source: &Option<(Slot, Option<usize>)>| {
            let (slot, field) = (*source)?;
            match (&self.values[slot], field) {
                (value, None) => Some(value.clone()),
                (Datum::Record(row), Some(at)) => row.get(at).map(|(_, value)| value.clone()),
                _ => None,
            }
        };
        bound.sources.iter().map(|source| value(source).unwrap_or(Datum::Null)).collect()
    }
}

impl BoundSql {
    /// Binds the fragment, if it is a query.
    fn query(&self, env: &Env<'_>, sql: &Sql) -> Result<Option<Query>> {
        let (catalog, session, mut params) = (env.call.catalog, env.call.session, self.params.clone());
        let statement = sql_syntax::parse(&sql.text)?.pop().filter(|it| matches!(it.body, Body::Bindable(_)));
        let Some(statement) = statement else { return Ok(None) };
        let cx =
            &mut BindContext { catalog, search_path: &session.search_path, session, params: &mut params };
        let bound = bind::bind(cx, &statement)?;
        // What a table keeps is computed for whoever changes it.
        if session.role != Oid::NONE {
            need::check(catalog, session.role, &bound)?;
        }
        Ok(if let Bound::Query(query) = bound { Some(query) } else { None })
    }

    /// Returns the first `max` rows of a query without tables, or `None` for a statement with side effects.
    pub(super) fn tableless_rows(
        &self,
        env: &Env<'_>,
        sql: &Sql,
        params: &[Datum],
        max: usize,
    ) -> Result<Option<Rows>> {
        let (query, shape) = match self.tableless.get() {
            Some(known) => known,
            None => {
                let Some(query) = self.query(env, sql)?.filter(|query| !leaves_trace(query)) else {
                    return Ok(None);
                };
                let outputs = query.targets.iter().filter(|target| !target.junk);
                let shape =
                    shape_of(outputs.map(|target| (target.name.as_str(), bind::output_type(&target.expr))));
                // An exception handler must not turn an unsupported query into a stored value.
                let compiled = TablelessQuery::new(&query, &Scope::default()).inspect_err(|_| {
                    env.calls.give_up();
                })?;
                self.tableless.get_or_init(|| (compiled, shape))
            }
        };
        let rows = query.rows(&EvalContext { call: env.call, params }, &[], max)?;
        Ok(Some(Rows { shape: shape.clone(), rows }))
    }

    fn eval_mode(&mut self, env: &Env<'_>, sql: &Sql) -> Result<EvalMode> {
        let Some(query) = self.query(env, sql)? else { return Ok(EvalMode::Statement) };
        self.domain = self.params.domain_of_first_output(&query, env.call.catalog);
        if leaves_trace(&query) {
            return Ok(EvalMode::Statement);
        }
        let otherwise = if env.routine.signature.is_volatile { EvalMode::Statement } else { EvalMode::Reads };
        Ok(only_value(&query).and_then(|target| self.computed(target)).unwrap_or(otherwise))
    }

    fn computed(&self, target: &Target) -> Option<EvalMode> {
        let (mut value, ty) = (target.expr.clone(), bind::output_type(&target.expr));
        let shape = shape_of(std::iter::once((target.name.as_str(), ty)));
        let calls = bind::runs_statements(&value);
        let unreachable = || SqlError::internal("a parameter that is no variable");
        let mut to_slot = |e: &mut Expr, _: u16| -> Result<()> {
            let ExprKind::Param(n) = e.kind else { return Ok(()) };
            let (slot, field) =
                self.sources.get(usize::from(n) - 1).copied().flatten().ok_or_else(unreachable)?;
            let variable = ExprKind::Param(u16::try_from(slot + 1).map_err(|_| unreachable())?);
            e.kind = match field {
                None => variable,
                Some(at) => ExprKind::Field {
                    arg: Box::new(Expr::new(variable, TypeRef::of(Oid::RECORD))),
                    field: (at + 1).try_into().map_err(|_| unreachable())?,
                },
            };
            Ok(())
        };
        rewrite::expr(&mut value, 0, &mut to_slot).ok()?;
        let append = Append::of(&value).filter(|_| !calls);
        Some(EvalMode::Computed { value: compile(&value, &|_| None).ok()?, ty, calls, shape, append })
    }
}

fn leaves_trace(query: &Query) -> bool {
    let mut found = false;
    query.for_each_query(0, &mut |query, _| {
        query.for_each_expr(&mut |expr| found |= rewrite::any(expr, &is_call_with_trace));
    });
    found
}

/// Whether a built-in function needs its statement. For user-defined functions this is decided at run time.
fn is_call_with_trace(expr: &Expr) -> bool {
    let (ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. }) = &expr.kind else {
        return false;
    };
    Registry::get().proc(*function).is_some_and(bind::body::leaves_trace)
}

/// The expression of a query that is nothing else.
fn only_value(query: &Query) -> Option<&Target> {
    let is_plain = query.ranges.is_empty()
        && query.ctes.is_empty()
        && query.set_op.is_none()
        && query.group_by.is_empty()
        && !query.aggregated
        && matches!(query.distinct, Distinct::No)
        && [&query.filter, &query.having, &query.limit, &query.offset].iter().all(|part| part.is_none());
    match &query.targets[..] {
        [only] if is_plain => Some(only),
        _ => None,
    }
}

/// An error with the fragment whose statement has failed.
pub fn within_fragment(error: SqlError, sql: &Sql) -> SqlError {
    let value = sql.text.get(SELECT.len()..).unwrap_or_default();
    let (what, shown) = match &sql.kind {
        SqlKind::Statement => return error.within_text("SQL statement", &sql.text),
        SqlKind::Expression => ("SQL expression", value.to_owned()),
        SqlKind::Assignment(target) => ("PL/pgSQL assignment", format!("{target} := {value}")),
    };
    error.moved(|at| (at + shown.len()).saturating_sub(sql.text.len())).within_text(what, &shown)
}
