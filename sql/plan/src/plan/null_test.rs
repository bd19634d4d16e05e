//! `IS NULL` and `count` ask only whether a value is there. A column that nothing else reads needs no out-of-line value fetched.

use sql_catalog::ir::{Expr, ExprKind};
use sql_types::registry::{Registry, TypeKind};

/// Whether a value cannot be a row, which `IS NULL` tests field by field.
pub(super) fn has_base_type(e: &Expr) -> bool {
    Registry::get().type_by_oid(e.ty.oid).is_some_and(|ty| ty.kind == TypeKind::Base)
}

/// Visits the operands of the null tests in an expression, outside its subqueries.
pub(super) fn for_each_null_tested<'e>(e: &'e Expr, visit: &mut dyn FnMut(&'e Expr)) {
    e.walk(&mut |e| match &e.kind {
        ExprKind::IsNull { arg, .. } if has_base_type(arg) => visit(arg),
        ExprKind::Aggregate(call)
            if !call.distinct
                && Registry::get().proc(call.function).is_some_and(|row| row.name == "count") =>
        {
            call.args.iter().for_each(&mut *visit);
        }
        _ => {}
    });
}
