//! Functions in FROM and set-returning ones in a select list: their rows over one row of slots.

use sql_bind::bind::{bind_assignment, call_collation, call_types};
use sql_catalog::ir::{Expr, ExprKind, TableFunction};
use sql_functions::KernelContext;
use sql_functions::set::Rows;
use sql_syntax::words::FunctionLanguage;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::CallContext;
use super::builtin::{Builtin, set_returning};
use super::json::JsonCall;
use super::routine::check_fields;
use crate::expr::{Compiled, DomainRules, EvalContext, Slots, compile};

/// The values of one call, in order.
pub(super) type Values = Rows;

/// One call, compiled.
#[derive(Debug)]
pub struct SetFunction {
    kind: SetFunctionKind,
    args: Vec<Compiled>,
    types: Vec<Oid>,
    result: Oid,
    collation: Option<Oid>,
    /// The columns that its values spread over; empty where a value is a column.
    columns: Vec<(String, TypeRef)>,
    /// Its values spread over `columns`, even if the row type has none.
    is_spread: bool,
    /// The user-defined function that it calls.
    user: Option<Oid>,
    /// See `TableFunction::domain`.
    domain: Option<Oid>,
}

#[derive(Debug)]
enum SetFunctionKind {
    /// Any other expression: one row.
    Scalar,
    User(Oid),
    JsonTable(Box<JsonCall>),
    Set {
        run: Builtin<Rows>,
        strict: bool,
        returns_set: bool,
    },
}

/// Compiles a call. Fails with 0A000 on a set-returning function that is not built.
pub fn set_function(expr: &Expr, slots: Slots<'_>) -> Result<SetFunction> {
    set_function_with(expr, &|arg| compile(arg, slots))
}

type ArgCompiler<'a> = &'a dyn Fn(&Expr) -> Result<Compiled>;

pub(super) fn set_function_with(expr: &Expr, compile_arg: ArgCompiler<'_>) -> Result<SetFunction> {
    let (function, args) = match &expr.kind {
        ExprKind::SetCall { function, args } => (*function, args),
        ExprKind::Call { function, args, .. } if set_returning(*function).is_some() => (*function, args),
        _ => return scalar(expr, compile_arg),
    };
    let (table, args) =
        JsonCall::of(expr)?.map_or((None, &args[..]), |(call, operands)| (Some(call), operands));
    let compiled = |kind| {
        Ok(SetFunction {
            kind,
            args: args.iter().map(compile_arg).collect::<Result<_>>()?,
            types: if function >= Oid::FIRST_USER {
                call_types(args)
            } else {
                args.iter().map(|a| a.ty.oid).collect()
            },
            collation: call_collation(args),
            result: expr.ty.oid,
            columns: Vec::new(),
            is_spread: false,
            user: None,
            domain: None,
        })
    };
    if let Some(table) = table {
        return compiled(SetFunctionKind::JsonTable(Box::new(table)));
    }
    if function >= Oid::FIRST_USER
        || function.considers_indexes()
        || function.reads_slot()
        || function == Oid::PG_SHOW_REPLICATION_ORIGIN_STATUS
    {
        return compiled(SetFunctionKind::User(function));
    }
    let row = Registry::get().proc(function);
    let Some((run, row)) = set_returning(function).zip(row) else {
        return match &expr.kind {
            ExprKind::SetCall { .. } => {
                Err(SqlError::not_built(format!("function {}", row.map_or("", |row| row.name))))
            }
            _ => scalar(expr, compile_arg),
        };
    };
    compiled(SetFunctionKind::Set { run, strict: row.strict, returns_set: row.returns_set })
}

fn scalar(expr: &Expr, compile_arg: ArgCompiler<'_>) -> Result<SetFunction> {
    let args = vec![compile_arg(expr)?];
    Ok(SetFunction {
        kind: SetFunctionKind::Scalar,
        args,
        types: Vec::new(),
        collation: None,
        result: expr.ty.oid,
        columns: Vec::new(),
        is_spread: false,
        user: None,
        domain: None,
    })
}

/// Compiles a function in FROM, whose values may be rows of columns.
pub fn table_function(function: &TableFunction, slots: Slots<'_>) -> Result<SetFunction> {
    table_function_with(function, &|arg| compile(arg, slots))
}

pub(super) fn table_function_with(
    function: &TableFunction,
    compile_arg: ArgCompiler<'_>,
) -> Result<SetFunction> {
    let columns = if function.spread { function.columns.clone() } else { Vec::new() };
    let user = match function.call.kind {
        ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. } => Some(function),
        _ => None,
    };
    Ok(SetFunction {
        columns,
        is_spread: function.spread,
        user,
        domain: function.domain,
        ..set_function_with(&function.call, compile_arg)?
    })
}

impl SetFunction {
    pub fn is_user_defined(&self) -> bool {
        matches!(self.kind, SetFunctionKind::User(_))
    }

    /// For a caller that runs a user-defined function itself, returns the function, its types and its arguments.
    pub fn user_call(&self, eval: &EvalContext<'_>) -> Result<Option<(Oid, &[Oid], Vec<Datum>)>> {
        let SetFunctionKind::User(function) = self.kind else { return Ok(None) };
        Ok(Some((
            function,
            &self.types[..],
            self.args.iter().map(|arg| arg.eval(eval, &[])).collect::<Result<_>>()?,
        )))
    }

    /// The values over one row of slots.
    pub(super) fn values(&self, eval: &EvalContext<'_>, row: &[Datum]) -> Result<Values> {
        let values = self.unchecked_values(eval, row)?;
        let Some(domain) = self.domain else { return Ok(values) };
        let (rules, values) =
            (DomainRules::of(eval.call.catalog, domain)?, values.collect::<Result<Vec<_>>>()?);
        values.iter().try_for_each(|value| rules.check(eval, value))?;
        Ok(Box::new(values.into_iter().map(Ok)))
    }

    fn unchecked_values(&self, eval: &EvalContext<'_>, row: &[Datum]) -> Result<Values> {
        // JSON_TABLE evaluates a DEFAULT only when a column needs it.
        let eager = if matches!(self.kind, SetFunctionKind::JsonTable(_)) { &[] } else { &self.args[..] };
        let args = eager.iter().map(|a| a.eval(eval, row)).collect::<Result<Vec<_>>>()?;
        match self.kind {
            SetFunctionKind::JsonTable(ref table) => {
                let rows = table.rows(&eval.call, &|at| self.args[at].eval(eval, row))?;
                Ok(Box::new(rows.into_iter().map(Ok)))
            }
            SetFunctionKind::Scalar => self.as_defined(Box::new(args.into_iter().map(Ok)), eval),
            SetFunctionKind::User(function) => {
                self.as_defined(eval.call.results(function, &self.types, &args)?, eval)
            }
            SetFunctionKind::Set { strict: true, returns_set, .. } if args.iter().any(Datum::is_null) => {
                let rows = if returns_set { 0 } else { 1 };
                Ok(Box::new(std::iter::repeat_n(Datum::Null, rows).map(Ok)))
            }
            SetFunctionKind::Set { ref run, .. } => eval.call.with_current(|call| {
                // `json_populate_record` and its like return rows of their first argument's type.
                if let (Oid::RECORD, Some(Datum::Record(base)), [_, ..]) =
                    (self.result, args.first(), &self.columns[..])
                    && self.types[0] == Oid::RECORD
                {
                    let given: Vec<Oid> = base.iter().map(|(ty, _)| *ty).collect();
                    let wanted: Vec<Oid> =
                        self.columns.iter().map(|(_, ty)| call.catalog.base_type(*ty).oid).collect();
                    check_defined(&eval.call, &given, &wanted)?;
                }
                let kernel = KernelContext {
                    columns: &self.columns,
                    collation: self.collation,
                    ..call.kernel(&self.types, self.result)
                };
                run.call(call, kernel, &args)
            }),
        }
    }
}

impl SetFunction {
    /// Records as rows of the columns that the query defines. The values of a function in SQL are assigned to them, any others
    /// have to be of their types.
    fn as_defined(&self, values: Values, eval: &EvalContext<'_>) -> Result<Values> {
        let function = self.user.and_then(|oid| eval.call.catalog.function(oid));
        let is_declared = function.map_or(self.user.is_some(), |function| !function.columns.is_empty());
        if self.result != Oid::RECORD || self.columns.is_empty() || is_declared {
            return Ok(values);
        }
        let declared: Vec<TypeRef> = self.columns.iter().map(|(_, ty)| *ty).collect();
        let message = match function {
            Some(function) if function.language == FunctionLanguage::Sql => {
                return assigned(values, &declared, eval);
            }
            Some(function) if function.returns_set => {
                Some("structure of query does not match function result type")
            }
            Some(_) => Some("returned record type does not match expected record type"),
            None => None,
        };
        let wanted: Vec<Oid> = declared.iter().map(|ty| eval.call.catalog.base_type(*ty).oid).collect();
        let mut values = values.peekable();
        if let Some(Ok(Datum::Record(first))) = values.peek() {
            let given: Vec<Oid> = first.iter().map(|(ty, _)| *ty).collect();
            match message {
                Some(message) => check_fields(&eval.call, given.into_iter(), &wanted, message)?,
                None => check_defined(&eval.call, &given, &wanted)?,
            }
        }
        // Later rows may be of yet other types.
        let checked = values.map(move |value| match value? {
            Datum::Record(row) if !row.iter().map(|(ty, _)| ty).eq(&wanted) => {
                Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message.unwrap_or(NOT_AS_DEFINED)))
            }
            value => Ok(value),
        });
        assigned(Box::new(checked), &declared, eval)
    }
}

const NOT_AS_DEFINED: &str = "function return row and query-specified return row do not match";

fn check_defined(cx: &CallContext<'_>, given: &[Oid], wanted: &[Oid]) -> Result<()> {
    let name = |ty: Oid| cx.names().format_type(ty, -1);
    let detail = match (given.len(), given.iter().zip(wanted).position(|(given, wanted)| given != wanted)) {
        (count, _) if count != wanted.len() => {
            let plural = if count == 1 { "" } else { "s" };
            format!("Returned row contains {count} attribute{plural}, but query expects {}.", wanted.len())
        }
        (_, Some(at)) => {
            let (given, wanted) = (name(given[at]), name(wanted[at]));
            format!("Returned type {given} at ordinal position {}, but query expects {wanted}.", at + 1)
        }
        (_, None) => return Ok(()),
    };
    Err(SqlError::new(SqlState::DATATYPE_MISMATCH, NOT_AS_DEFINED).with_detail(detail))
}

/// The rows of one query with their values assigned to other types.
fn assigned(values: Values, wanted: &[TypeRef], eval: &EvalContext<'_>) -> Result<Values> {
    let mut values = values.peekable();
    let nulls: Vec<_> = std::iter::from_fn(|| values.next_if(|row| matches!(row, Ok(Datum::Null)))).collect();
    let given: Option<Vec<Oid>> = match values.peek() {
        Some(Ok(Datum::Record(first))) => Some(first.iter().map(|(ty, _)| *ty).collect()),
        _ => None,
    };
    let values = nulls.into_iter().chain(values);
    let Some(given) = given else { return Ok(Box::new(values)) };
    if given.iter().copied().eq(wanted.iter().map(|ty| ty.oid)) && wanted.iter().all(|ty| ty.typmod < 0) {
        return Ok(Box::new(values));
    }
    let mismatch = || {
        SqlError::new(
            SqlState::INVALID_FUNCTION_DEFINITION,
            "return type mismatch in function declared to return record",
        )
    };
    let cast = |(from, to): (&Oid, &TypeRef)| {
        let bound = bind_assignment(eval.call.catalog, eval.call.session, *from, *to)?;
        compile(&bound.filter(|_| given.len() == wanted.len()).ok_or_else(mismatch)?, &|_| None)
    };
    let casts = given.iter().zip(wanted).map(cast).collect::<Result<Vec<_>>>()?;
    let mut rows = vec![];
    for value in values {
        let Datum::Record(row) = value? else {
            rows.push(Datum::Null);
            continue;
        };
        let mut fields = vec![];
        for (((_, value), cast), ty) in row.iter().zip(&casts).zip(wanted) {
            fields.push((
                eval.call.catalog.base_type(*ty).oid,
                cast.eval(&EvalContext { params: std::slice::from_ref(value), ..*eval }, &[])?,
            ));
        }
        rows.push(Datum::record(fields));
    }
    Ok(Box::new(rows.into_iter().map(Ok)))
}

/// The rows of several calls side by side: short ones are filled up with nulls.
pub struct SideBySide {
    calls: Vec<(Values, Option<usize>)>,
    ordinality: bool,
    row: i64,
}

/// Starts all calls over one row of slots. With `ordinality` the row's number, from 1, comes last.
pub fn side_by_side(
    calls: &[SetFunction],
    ordinality: bool,
    eval: &EvalContext<'_>,
    slots: &[Datum],
) -> Result<SideBySide> {
    let mut rows = SideBySide::new(ordinality);
    calls.iter().try_for_each(|call| rows.start(call, eval, slots))?;
    Ok(rows)
}

impl SideBySide {
    pub fn new(ordinality: bool) -> SideBySide {
        SideBySide { calls: vec![], ordinality, row: 0 }
    }

    /// Starts one more call.
    pub fn start(&mut self, call: &SetFunction, eval: &EvalContext<'_>, slots: &[Datum]) -> Result<()> {
        call.values(eval, slots).map(|values| self.push(call, values))
    }

    /// Adds the results of a `SetFunction::user_call`.
    pub fn add_results(&mut self, call: &SetFunction, results: Rows, eval: &EvalContext<'_>) -> Result<()> {
        call.as_defined(results, eval).map(|values| self.push(call, values))
    }

    fn push(&mut self, call: &SetFunction, values: Values) {
        self.calls.push((values, call.is_spread.then_some(call.columns.len())));
    }
}

impl Iterator for SideBySide {
    type Item = Result<Vec<Datum>>;

    fn next(&mut self) -> Option<Result<Vec<Datum>>> {
        let mut any = false;
        let mut row = Vec::with_capacity(self.calls.len() + 1);
        for (call, spread) in &mut self.calls {
            let value = match call.next().transpose() {
                Err(error) => return Some(Err(error)),
                Ok(value) => value,
            };
            any |= value.is_some();
            match (spread, value) {
                (None, value) => row.push(value.unwrap_or(Datum::Null)),
                (Some(width), Some(Datum::Record(fields))) => {
                    let fields = fields.iter().map(|(_, value)| value.clone());
                    row.extend(fields.chain(std::iter::repeat(Datum::Null)).take(*width));
                }
                (Some(width), _) => row.extend(std::iter::repeat_n(Datum::Null, *width)),
            }
        }
        if !any {
            return None;
        }
        self.row += 1;
        if self.ordinality {
            row.push(Datum::Int8(self.row));
        }
        Some(Ok(row))
    }
}
