//! Functions over values of any type.

use super::args::{array, int4, text};
use super::{KernelContext, ScalarFn, Table};
use sql_types::registry::{Registry, TypeKind};
use sql_types::types::{Datum, TypeRef, typmod_in};
use sql_types::{Oid, Result, SqlError, SqlState};

/// How many arguments are null, or are not.
fn count_nulls(args: &[Datum], null: bool) -> Datum {
    Datum::Int4(args.iter().filter(|arg| arg.is_null() == null).count() as i32)
}

/// A value's binary format, as the send functions of all types return it.
pub(super) fn send(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut out = Vec::new();
    cx.io().send_checked(cx.arg_type(0), &args[0], &mut out)?;
    Ok(Datum::Bytes(out.into()))
}

/// Returns the input and output functions of the base types that have their own, such as `textin` and `int4out`.
pub(super) fn text_functions() -> impl Iterator<Item = (Oid, ScalarFn)> {
    let registry = Registry::get();
    let own = registry.types().iter().filter(move |ty| {
        ty.kind == TypeKind::Base && registry.proc(ty.input).is_some_and(|input| input.ret == ty.oid)
    });
    own.flat_map(|ty| [(ty.input, input as ScalarFn), (ty.output, output as ScalarFn)])
}

fn input(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    // The types trust their modifiers, which only the parser validates.
    if args.get(2).map(int4).transpose()?.is_some_and(|typmod| typmod >= 0) {
        return Err(SqlError::not_built("a call of an input function with a type modifier"));
    }
    cx.io().input(TypeRef::of(cx.result), text(&args[0])?)
}

fn output(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(cx.io().try_to_text(cx.arg_type(0), &args[0])?.map_or(Datum::Null, Datum::text))
}

/// Computes a type's modifier from the numbers in its parentheses.
fn modifier(cx: &KernelContext<'_>, ty: Oid, numbers: &Datum) -> Result<Datum> {
    let number = |item: &Datum| match item {
        Datum::Text(digits) => int4(&cx.io().input(TypeRef::of(Oid::INT4), digits)?),
        _ => Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "typmod array must not contain nulls")),
    };
    let numbers = array(numbers)?.items.iter().map(number).collect::<Result<Vec<_>>>()?;
    typmod_in(ty, &numbers).map(Datum::Int4)
}

pub(super) const TABLE: Table = &[
    ("bittypmodin", |cx, args| modifier(cx, Oid::BIT, &args[0])),
    ("bpchartypmodin", |cx, args| modifier(cx, Oid::BPCHAR, &args[0])),
    ("numerictypmodin", |cx, args| modifier(cx, Oid::NUMERIC, &args[0])),
    ("timetypmodin", |cx, args| modifier(cx, Oid::TIME, &args[0])),
    ("timestamptypmodin", |cx, args| modifier(cx, Oid::TIMESTAMP, &args[0])),
    ("timestamptztypmodin", |cx, args| modifier(cx, Oid::TIMESTAMPTZ, &args[0])),
    ("timetztypmodin", |cx, args| modifier(cx, Oid::TIMETZ, &args[0])),
    ("varbittypmodin", |cx, args| modifier(cx, Oid::VARBIT, &args[0])),
    ("varchartypmodin", |cx, args| modifier(cx, Oid::VARCHAR, &args[0])),
    ("pg_num_nulls", |_, args| Ok(count_nulls(args, true))),
    ("pg_num_nonnulls", |_, args| Ok(count_nulls(args, false))),
    ("pg_typeof", |cx, _| Ok(Datum::Oid(cx.arg_type(0)))),
];
