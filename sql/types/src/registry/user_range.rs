//! The OIDs of user-defined range types. They say what the elements are, so that values are compared, printed and made keys
//! without a catalog at hand.
//!
//! | bits | |
//! |---|---|
//! | 31, 30 | `01`, which no other type has |
//! | 29 to 15 | tell ranges over the same type apart |
//! | 14 to 1 | the type of the elements: one of the registry |
//! | 0 | set for the multirange |

use super::RangeRow;
use crate::Oid;

const MARK: u32 = 1 << 30;
const ELEMENTS: u32 = (1 << 14) - 1;

impl RangeRow {
    /// How many range types a database can have over one type.
    pub const MAX_OVER_ONE: u32 = 1 << 15;

    /// The OIDs of a range type over a type of the registry.
    pub fn numbered(number: u32, element: Oid) -> RangeRow {
        let range = MARK | (number % Self::MAX_OVER_ONE) << 15 | (element.0 & ELEMENTS) << 1;
        RangeRow { range: Oid(range), element, multirange: Oid(range | 1) }
    }

    /// What the OID of a user-defined range or multirange type encodes; `None` for every other type.
    pub fn of_user(ty: Oid) -> Option<RangeRow> {
        (ty.0 >> 30 == 1).then(|| RangeRow::numbered(ty.0 >> 15, Oid(ty.0 >> 1 & ELEMENTS)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oid_is_as_documented() {
        let made = RangeRow::numbered(RangeRow::MAX_OVER_ONE + 3, Oid::FLOAT8);
        assert_eq!(made.range.0, (1 << 30) + (3 << 15) + 701 * 2);
        assert_eq!([made.range, made.multirange].map(RangeRow::of_user), [Some(made); 2]);
        assert_eq!([Oid::INT4RANGE, Oid::FIRST_USER, Oid(3 << 30)].map(RangeRow::of_user), [None; 3]);
        assert_eq!(ELEMENTS + 1, Oid::FIRST_USER.0);
    }
}
