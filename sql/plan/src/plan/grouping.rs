//! GROUPING, as an expression over the number of a row's grouping set.

use sql_catalog::ir::rewrite::fingerprint;
use sql_catalog::ir::{Expr, ExprKind};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

/// The value of GROUPING: a bit for each argument that the row's set leaves out, the last one lowest. `keys` are fingerprints.
pub fn grouping_value(
    call: &ExprKind,
    keys: &[String],
    set: Option<&Expr>,
    sets: Option<&[Vec<u32>]>,
) -> Result<Expr> {
    let ExprKind::Grouping(args) = call else { return Err(SqlError::internal("not a call of GROUPING")) };
    let int4 = TypeRef::of(Oid::INT4);
    let (Some(set), Some(sets)) = (set, sets) else { return Ok(Expr::constant(Datum::Int4(0), int4)) };
    let positions = args.iter().map(|arg| {
        let print = fingerprint(arg)?;
        let at = keys.iter().position(|key| *key == print);
        at.map(|at| at as u32).ok_or_else(|| SqlError::internal("GROUPING of something that is no key"))
    });
    let positions = positions.collect::<Result<Vec<_>>>()?;
    let equals =
        Registry::get().operators_named("=").iter().find(|o| (o.left, o.right) == (Oid::INT4, Oid::INT4));
    let equals = equals.ok_or_else(|| SqlError::internal("no equality of integers"))?;
    let arms = sets.iter().enumerate().map(|(number, selected)| {
        let bits = positions.iter().fold(0, |bits, key| bits << 1 | i32::from(!selected.contains(key)));
        let args = vec![set.clone(), Expr::constant(Datum::Int4(number as i32), int4)];
        let call = ExprKind::Call { function: equals.function, operator: equals.oid, args };
        (Expr::new(call, TypeRef::of(Oid::BOOL)), Expr::constant(Datum::Int4(bits), int4))
    });
    let kind = ExprKind::Case { operand: None, arms: arms.collect(), otherwise: None };
    Ok(Expr::new(kind, int4))
}
