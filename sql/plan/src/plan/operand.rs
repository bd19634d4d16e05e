//! The value that a key column is compared with, and how it follows from a predicate's operand.

use crate::expr::{Compiled, EvalContext};
use crate::types::Datum;
use crate::{Oid, Result};
use storage::key::ColumnOrder;

const MICROS_PER_DAY: i64 = 86_400_000_000;
/// No change of a time zone's offset moves local time by this many days.
const ZONE_CHANGE_DAYS: i64 = 2;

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
    /// An end of the texts that begin as a `LIKE` pattern does.
    Prefix(End),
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
            // The filter decides whether its error is raised.
            (_, Err(_)) => None,
            (_, Ok(Datum::Null)) => Some(Datum::Null),
            (Derivation::Prefix(end), Ok(Datum::Text(pattern))) => {
                prefix_end(&pattern, *end).map(Datum::text)
            }
            (Derivation::Prefix(_), Ok(_)) => None,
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

/// The first text that a pattern may match, or one behind the last.
pub(super) fn prefix_end(pattern: &str, end: End) -> Option<String> {
    let (mut prefix, mut chars) = (String::new(), pattern.chars());
    while let Some(next) = chars.next().filter(|next| !matches!(next, '%' | '_')) {
        // A pattern that ends in its escape character fails, on a row that it reaches.
        prefix.push(if next == '\\' { chars.next()? } else { next });
    }
    let last = prefix.pop()?;
    prefix.push(if end == End::Lower { last } else { (last..=char::MAX).nth(1)? });
    Some(prefix)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(pattern: &str) -> [Option<String>; 2] {
        [End::Lower, End::Upper].map(|end| prefix_end(pattern, end))
    }

    #[test]
    fn a_prefix_ends_at_the_first_wildcard() {
        assert_eq!(ends("abc%d"), [Some("abc".into()), Some("abd".into())]);
        assert_eq!(ends("a\\%_"), [Some("a%".into()), Some("a&".into())]);
        assert_eq!(ends("\u{d7ff}%"), [Some("\u{d7ff}".into()), Some("\u{e000}".into())]);
        assert_eq!(ends("a\u{10ffff}"), [Some("a\u{10ffff}".into()), None]);
        for open in ["%a", "_", "", "a\\"] {
            assert_eq!(ends(open), [None, None], "{open}");
        }
    }
}
