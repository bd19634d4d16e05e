//! Where a value lies among those of a key, which may be of another type.

use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};

use crate::expr::{EvalContext, compile};

/// Microseconds.
const DAY: i64 = 86_400_000_000;
/// Days around an instant whose offsets from UTC may count for it.
const NEAR: i64 = 2;

pub(super) enum Scaled {
    /// Keys compare with it as with the value.
    Exact(Datum),
    /// Keys below the first are less than the value, keys above the second greater.
    Between(Datum, Datum),
}

/// Whether values of two types lie in one order as they are, and hash alike.
pub(in crate::plan) fn is_same_order(a: Oid, b: Oid) -> bool {
    let integer = |ty| matches!(ty, Oid::INT2 | Oid::INT4 | Oid::INT8);
    let text = |ty| matches!(ty, Oid::TEXT | Oid::VARCHAR | Oid::NAME);
    a == b || (integer(a) && integer(b)) || (text(a) && text(b))
}

/// A value of type `ty` among keys of type `key`; `None`: that is not known.
pub(super) fn scaled(value: &Datum, ty: Oid, key: Oid, eval: &EvalContext<'_>) -> Option<Scaled> {
    let (low, high) = match (key, ty, value) {
        _ if is_same_order(key, ty) => return Some(Scaled::Exact(value.clone())),
        (Oid::FLOAT4 | Oid::FLOAT8, Oid::FLOAT4 | Oid::FLOAT8, _) => {
            return Some(Scaled::Between(value.clone(), value.clone()));
        }
        // The value is a collation key (`level::folded_citext`).
        (Oid::CITEXT, Oid::BYTEA, Datum::Bytes(key)) => {
            return Some(Scaled::Exact(Datum::text(std::str::from_utf8(key).ok()?)));
        }
        // The operators, too, convert the value.
        (Oid::TIMESTAMP | Oid::TIMESTAMPTZ, Oid::DATE, _) | (Oid::TIMESTAMPTZ, Oid::TIMESTAMP, _) => {
            return cast(value.clone(), ty, key, eval).map(Scaled::Exact);
        }
        (Oid::DATE, Oid::TIMESTAMP, Datum::Timestamp(time)) => (*time, *time),
        (Oid::DATE | Oid::TIMESTAMP, Oid::TIMESTAMPTZ, Datum::Timestamp(instant)) => local(*instant, eval)?,
        _ => return None,
    };
    // Infinities are no times.
    let (low, high) = (low.checked_sub(1)?.checked_add(1)?, high.checked_add(1)? - 1);
    let is_exact = low == high && (key == Oid::TIMESTAMP || low.rem_euclid(DAY) == 0);
    let day = |time: i64| i32::try_from(time.div_euclid(DAY)).ok().map(Datum::Date);
    let (low, high) = match key {
        Oid::DATE => (day(low.checked_add(DAY - 1)?)?, day(high)?),
        _ => (Datum::Timestamp(low), Datum::Timestamp(high)),
    };
    Some(if is_exact { Scaled::Exact(low) } else { Scaled::Between(low, high) })
}

/// The smallest and the greatest local time that may represent an instant. Where clocks are set, local times do not lie in the
/// order of their instants.
fn local(instant: i64, eval: &EvalContext<'_>) -> Option<(i64, i64)> {
    let (mut low, mut high) = (i64::MAX, i64::MIN);
    for away in (-NEAR..=NEAR).map(|days| days * DAY) {
        let there = Datum::Timestamp(instant.checked_add(away)?);
        let Datum::Timestamp(time) = cast(there, Oid::TIMESTAMPTZ, Oid::TIMESTAMP, eval)? else {
            return None;
        };
        let time = time.checked_sub(away)?;
        (low, high) = (low.min(time), high.max(time));
    }
    Some((low, high))
}

fn cast(value: Datum, from: Oid, to: Oid, eval: &EvalContext<'_>) -> Option<Datum> {
    let kind = CastKind::Function(Registry::get().cast(from, to)?.function);
    let arg = Box::new(Expr::constant(value, TypeRef::of(from)));
    let cast = Expr::new(ExprKind::Cast { kind, arg, explicit: true }, TypeRef::of(to));
    compile(&cast, &|_| None).and_then(|cast| cast.eval(eval, &[])).ok()
}
