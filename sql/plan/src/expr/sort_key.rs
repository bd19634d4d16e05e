//! The order of rows by their sort keys.

use sql_catalog::ir::SortKey;
use sql_types::Oid;
use sql_types::types::Datum;
use std::cmp::Ordering;

/// A sort key inside a call.
#[derive(Clone, Copy, Debug)]
pub struct CallOrder {
    pub ty: Oid,
    pub descending: bool,
    pub nulls_first: bool,
}

impl CallOrder {
    pub fn of(key: &SortKey) -> CallOrder {
        CallOrder { ty: key.expr.ty.oid, descending: key.descending, nulls_first: key.nulls_first }
    }
}

/// The order of two rows by their sort keys.
#[inline]
pub fn compare_keys(order: &[CallOrder], a: &[Datum], b: &[Datum]) -> Ordering {
    order
        .iter()
        .zip(a.iter().zip(b))
        .map(|(by, (a, b))| compare_key(*by, a, b))
        .find(|o| o.is_ne())
        .unwrap_or(Ordering::Equal)
}

#[inline]
fn compare_key(by: CallOrder, a: &Datum, b: &Datum) -> Ordering {
    let nulls = |first: bool| if first { Ordering::Less } else { Ordering::Greater };
    match (a.is_null(), b.is_null()) {
        (true, true) => Ordering::Equal,
        (true, false) => nulls(by.nulls_first),
        (false, true) => nulls(!by.nulls_first),
        (false, false) => {
            let order = sql_types::types::compare(by.ty, a, b);
            if by.descending { order.reverse() } else { order }
        }
    }
}
