//! pg_lsn: arithmetic with numbers of bytes.

use super::args::numeric;
use super::compare::pick;
use super::{KernelContext, Table};
use sql_types::types::money::{lsn, lsn_number};
use sql_types::types::{Datum, Numeric};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::cmp::Ordering;

fn rejected(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
}

fn number(place: &Datum) -> Numeric {
    Numeric::from_i128(lsn_number(place).into())
}

fn from_numeric(value: &Numeric) -> Result<Datum> {
    if value.is_nan() {
        return Err(rejected("cannot convert NaN to pg_lsn"));
    }
    if value.is_infinite() {
        return Err(rejected("cannot convert infinity to pg_lsn"));
    }
    let whole = value.round(0).to_i128().and_then(|value| u64::try_from(value).ok()).map(lsn);
    whole.ok_or_else(|| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "pg_lsn out of range"))
}

/// Moves an LSN forward or back by a number of bytes.
fn moved(place: &Datum, by: &Datum, back: bool) -> Result<Datum> {
    let by = numeric(by)?;
    if by.is_nan() {
        return Err(rejected(if back {
            "cannot subtract NaN from pg_lsn"
        } else {
            "cannot add NaN to pg_lsn"
        }));
    }
    from_numeric(&if back { number(place).sub(by)? } else { number(place).add(by)? })
}

/// `numeric + pg_lsn`.
pub(super) fn numeric_pl_pg_lsn(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    moved(&args[1], &args[0], false)
}

pub(crate) const TABLE: Table = &[
    ("pg_wal_lsn_diff", |_, args| number(&args[0]).sub(&number(&args[1])).map(Datum::Numeric)),
    ("pg_lsn_mi", |_, args| Ok(Datum::Numeric(number(&args[0]).sub(&number(&args[1]))?))),
    ("pg_lsn_pli", |_, args| moved(&args[0], &args[1], false)),
    ("pg_lsn_mii", |_, args| moved(&args[0], &args[1], true)),
    ("numeric_pg_lsn", |_, args| from_numeric(numeric(&args[0])?)),
    ("pg_lsn_larger", |_, args| Ok(pick(Oid::PG_LSN, args, Ordering::Greater))),
    ("pg_lsn_smaller", |_, args| Ok(pick(Oid::PG_LSN, args, Ordering::Less))),
];
