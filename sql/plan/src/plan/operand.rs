//! The value that a key column is compared with, and how it follows from a predicate's operand.

use super::prefix::PatternSyntax;
use crate::expr::{Compiled, EvalContext};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use storage::key::ColumnOrder;

const MICROS_PER_DAY: i64 = 86_400_000_000;
/// No change of a time zone's offset moves local time by this many days.
pub const ZONE_CHANGE_DAYS: i64 = 2;

/// A value to compare a key column with, of a type that the key column's can represent.
#[derive(Debug)]
pub struct Bound {
    pub value: Compiled,
    /// Type of the key column.
    pub ty: Oid,
    pub order: ColumnOrder,
    pub derivation: Derivation,
}

/// What the key column is compared with. The last two only limit a range: their predicate is still evaluated on its rows.
#[derive(Debug)]
pub enum Derivation {
    /// The value itself. No row equals a null.
    Value,
    /// The null of `IS NULL`.
    Null,
    /// A date or timestamp that its operator converts to the column's type, as this cast does with slot 0.
    WidenedTime(Box<Compiled>),
    /// An end of the texts that begin as a pattern does.
    Prefix(PatternSyntax, End),
    /// A date or timestamp of another type than the column's. `cast` converts slot 0.
    Time { cast: Box<Compiled>, has_zone: bool, end: End },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Lower,
    Upper,
}

impl Bound {
    /// `None`: it limits nothing.
    pub fn eval(&self, eval: &EvalContext<'_>) -> Result<Option<Datum>> {
        let value = self.value.eval(eval, &[]);
        Ok(match (&self.derivation, value) {
            (Derivation::Value | Derivation::Null, value) => Some(value?),
            (Derivation::WidenedTime(cast), value) => Some(widened(cast, value?, eval)),
            // The filter decides whether its error is raised.
            (_, Err(_)) => None,
            (_, Ok(Datum::Null)) => Some(Datum::Null),
            (Derivation::Prefix(syntax, end), Ok(Datum::Text(pattern))) => {
                syntax.prefix_end(&pattern, self.ty, *end).map(Datum::text)
            }
            (Derivation::Prefix(..), Ok(_)) => None,
            (Derivation::Time { cast, has_zone: true, end }, Ok(Datum::Timestamp(at))) => {
                local_end(cast, at, *end, eval)
            }
            (Derivation::Time { cast, .. }, Ok(value)) => cast.eval(eval, &[value]).ok(),
        })
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.derivation, Derivation::Null)
    }
}

/// A value beyond the range of timestamps compares as lying between all finite ones and infinity.
fn widened(cast: &Compiled, value: Datum, eval: &EvalContext<'_>) -> Datum {
    let is_late = matches!(value, Datum::Date(0..) | Datum::Timestamp(0..));
    cast.eval(eval, &[value]).unwrap_or(Datum::Timestamp(if is_late { i64::MAX - 1 } else { i64::MIN + 1 }))
}

/// The local date or time of an instant. Near a change of the zone's offset, the wider of the results under both offsets.
fn local_end(cast: &Compiled, at: i64, end: End, eval: &EvalContext<'_>) -> Option<Datum> {
    let under_offset_of = |days: i64| {
        let shift = days * MICROS_PER_DAY;
        match cast.eval(eval, &[Datum::Timestamp(at.checked_add(shift)?)]).ok()? {
            Datum::Date(date) => Some(i64::from(date) - days),
            Datum::Timestamp(local) => local.checked_sub(shift),
            _ => None,
        }
    };
    let (before, after) = (under_offset_of(-ZONE_CHANGE_DAYS)?, under_offset_of(ZONE_CHANGE_DAYS)?);
    let widest = if end == End::Lower { before.min(after) } else { before.max(after) };
    match cast.eval(eval, &[Datum::Timestamp(at)]).ok()? {
        Datum::Date(_) => i32::try_from(widest).ok().map(Datum::Date),
        _ => Some(Datum::Timestamp(widest)),
    }
}
