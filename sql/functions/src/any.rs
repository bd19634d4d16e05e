//! Functions over values of any type.

use super::{KernelContext, Table};
use sql_types::Result;
use sql_types::types::Datum;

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

pub(super) const TABLE: Table = &[
    ("pg_num_nulls", |_, args| Ok(count_nulls(args, true))),
    ("pg_num_nonnulls", |_, args| Ok(count_nulls(args, false))),
    ("pg_typeof", |cx, _| Ok(Datum::Oid(cx.arg_type(0)))),
];
