//! Calling functions of the user.

use crate::bind::concrete_function;
use crate::catalog::{CatalogSnapshot, FunctionDescriptor, sequence_of};
use crate::exec::access::{
    Answer, ExecContext, MayEnd, Progress, Returned, RowSink, Variables, check_domain, inner, large_object,
};
use crate::expr::{CallContext, EvalContext};
use crate::plan::{CallPlan, Plan};
use crate::privilege::need::require_sequence;
use crate::registry::Registry;
use crate::types::{Datum, TypeRef};
use crate::words::{FunctionLanguage, Privileges};
use crate::{Oid, Result, SqlError, SqlState, jobs, kernels, plpgsql, saga};
use std::sync::Arc;

pub(super) async fn run(
    plan: &Plan,
    call: &CallPlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let info = cx.info.clone();
    let eval = EvalContext { call: CallContext::new(&info, &plan.catalog), params };
    let args = call.args.iter().map(|arg| arg.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
    for value in call_function(call.function, &call.types, args, cx).await? {
        sink.row(&[value])?;
    }
    Ok(Progress::Done("SELECT 1".to_owned()))
}

/// Runs a function for arguments of its declared types: one answer, unless it returns a set. `types` are the arguments',
/// which a polymorphic function goes by.
pub(crate) async fn call_function(
    function: Oid,
    types: &[Oid],
    args: Vec<Datum>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Datum>> {
    if function == Oid::PG_SEQUENCE_LAST_VALUE {
        return last_value(&args, cx).await.map(|value| vec![value]);
    }
    if function == Oid::RUN_QUERY {
        let [Datum::Text(query)] = &args[..] else { return Err(SqlError::internal("no query to run")) };
        return Box::pin(inner::queried(query, cx)).await;
    }
    if function.is_of_large_objects() {
        return Box::pin(large_object::call(function, args, cx)).await.map(|answer| vec![answer]);
    }
    if function.steers_jobs() {
        return Box::pin(jobs::steer(function, &args, cx)).await.map(|answer| vec![answer]);
    }
    if function < Oid::FIRST_USER {
        return saga::call_function(function, args, cx).await.map(|answer| vec![answer]);
    }
    let catalog = cx.txn.catalog().shared().clone();
    let function = catalog.function(function).ok_or_else(|| {
        let message = format!("cache lookup failed for function {}", function.0);
        SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
    })?;
    if function.strict && args.iter().any(Datum::is_null) {
        return Ok(if function.returns_set { vec![] } else { vec![Datum::Null] });
    }
    if let Some(result) = function.constructor_of {
        let kernel =
            Registry::get().range_constructor(&function.body).and_then(|own| kernels::scalar(own.oid));
        let kernel = kernel.ok_or_else(|| SqlError::internal("a constructor without a kernel"))?;
        return Ok(vec![kernel(&cx.call().kernel(&[], result), &args)?]);
    }
    let concrete = concrete_function(&catalog, function, types)?;
    let function = concrete.as_ref().unwrap_or(function);
    let body = cx.node.functions.of(function)?;
    let mut variables = match function.language {
        FunctionLanguage::PlPgSql => Variables::default(),
        FunctionLanguage::Sql | FunctionLanguage::Internal => Variables::of_sql(),
    };
    for (arg, value) in function.args.iter().zip(args) {
        variables.add_declared(&arg.name, plpgsql::declared_type(&catalog, arg.ty), value);
    }
    let answer = answer(function, &catalog);
    if function.language == FunctionLanguage::PlPgSql {
        let outs = function.columns.iter().filter(|column| column.mode != 'b');
        outs.for_each(|column| {
            variables.add_declared(&column.name, plpgsql::declared_type(&catalog, column.ty), Datum::Null);
        });
    }
    let is_void = answer.ty.oid == Oid::VOID && !answer.is_set;
    let may_end = cx.txn.may_end;
    // What the caller was before has to come back.
    if !function.is_procedure || function.has_own_session() {
        cx.txn.may_end = MayEnd::No;
    }
    let wanted = (!is_void).then_some(&answer);
    let run = async |cx: &mut ExecContext<'_>| {
        plpgsql::call(Some(function.oid), &body, variables, wanted, cx).await
    };
    let returned = cx.for_function(function, run).await;
    cx.txn.may_end = may_end;
    let checked = |value| {
        check_answer(function, &value, cx)?;
        Ok(value)
    };
    match returned? {
        Returned::Value(value) => checked(value).map(|value| vec![value]),
        Returned::Set(values) => values.into_iter().map(checked).collect(),
        Returned::Nothing if is_void => Ok(vec![Datum::text("")]),
        Returned::Nothing if function.language == FunctionLanguage::Sql || function.is_procedure => {
            Ok(vec![Datum::Null])
        }
        Returned::Nothing => Err(SqlError::new(
            SqlState::FUNCTION_EXECUTED_NO_RETURN_STATEMENT,
            "control reached end of function without RETURN",
        )),
        Returned::Record(_) => Err(SqlError::internal("a record instead of a value")),
    }
}

/// `pg_sequence_last_value(regclass)`: null before the first `nextval`.
async fn last_value(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let Some(Datum::Oid(oid)) = args.first() else { return Ok(Datum::Null) };
    let catalog = cx.txn.catalog().shared().clone();
    let sequence = sequence_of(&catalog, *oid)?;
    let reads = Privileges::SELECT.with(Privileges::USAGE);
    require_sequence(&catalog, cx.info.role, sequence, reads)?;
    let view = cx.txn.view(cx.node);
    let state = cx.node.sequences.state(&view, sequence).await?;
    Ok(if state.called { Datum::Int8(state.last) } else { Datum::Null })
}

/// 23502 or 23514 for an answer that is none of the declared domain, or has a column that is none of its own.
fn check_answer(function: &FunctionDescriptor, value: &Datum, cx: &ExecContext<'_>) -> Result<()> {
    let catalog = cx.txn.catalog().snapshot();
    let domain = |ty: TypeRef| catalog.domain(ty.oid).map(|_| ty.oid);
    match (value, &function.columns[..]) {
        (Datum::Record(row), columns @ [_, _, ..]) => {
            let mut fields = columns.iter().zip(row.iter());
            fields.try_for_each(|(column, (_, value))| check_domain(domain(column.ty), value, cx))
        }
        _ => check_domain(domain(function.returns), value, cx),
    }
}

fn answer(function: &FunctionDescriptor, catalog: &CatalogSnapshot) -> Answer {
    let ty = match &function.columns[..] {
        // It returns a row of one column, which is handed on as its value.
        [only] if function.is_procedure => catalog.base_type(only.ty),
        _ => catalog.base_type(function.returns),
    };
    let row = match function.row(|ty| catalog.base_type(ty)) {
        Some(row) => Some(Arc::new(row)),
        None => catalog.row_shape(ty.oid),
    };
    let variables = match function.language {
        FunctionLanguage::PlPgSql => function.columns.iter().map(|column| column.name.clone()).collect(),
        FunctionLanguage::Sql | FunctionLanguage::Internal => vec![],
    };
    Answer { ty, row, variables, is_set: function.returns_set }
}
