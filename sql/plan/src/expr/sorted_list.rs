//! `IN` and `NOT IN` with a list of constants: a binary search in place of a call for each.

use super::eval::Node;
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::{Datum, compare};
use std::borrow::Cow;

#[derive(Clone, Debug)]
pub(super) struct SortedList {
    ty: Oid,
    /// Ascending, without the nulls.
    items: Vec<Datum>,
    has_null: bool,
    is_negated: bool,
}

impl SortedList {
    /// The type that the list is sorted as. Only `= ANY` and `<> ALL` have one, for the types of keys.
    pub(super) fn key_type(operator: Oid, all: bool) -> Option<Oid> {
        let operator =
            Registry::get().operator(operator).filter(|row| row.name == if all { "<>" } else { "=" })?;
        match (operator.left, operator.right) {
            (Oid::INT2 | Oid::INT4 | Oid::INT8, Oid::INT2 | Oid::INT4 | Oid::INT8) => Some(Oid::INT8),
            (Oid::TEXT, Oid::TEXT) | (Oid::UUID, Oid::UUID) => Some(operator.left),
            _ => None,
        }
    }

    pub(super) fn of(operator: Oid, all: bool, array: &Node) -> Option<SortedList> {
        let Node::Const(Datum::Array(list)) = array else { return None };
        let ty = SortedList::key_type(operator, all).filter(|_| !list.items.is_empty())?;
        let mut items: Vec<Datum> = list.items.iter().map(|item| widened(item).into_owned()).collect();
        let has_null = items.iter().any(Datum::is_null);
        items.retain(|item| !item.is_null());
        items.sort_unstable_by(|a, b| compare(ty, a, b));
        Some(SortedList { ty, items, has_null, is_negated: all })
    }

    pub(super) fn test(&self, value: &Datum) -> Datum {
        let value = widened(value);
        let is_found =
            !value.is_null() && self.items.binary_search_by(|item| compare(self.ty, item, &value)).is_ok();
        if is_found || !(value.is_null() || self.has_null) {
            Datum::Bool(is_found != self.is_negated)
        } else {
            Datum::Null
        }
    }
}

fn widened(value: &Datum) -> Cow<'_, Datum> {
    match value {
        Datum::Int2(value) => Cow::Owned(Datum::Int8(i64::from(*value))),
        Datum::Int4(value) => Cow::Owned(Datum::Int8(i64::from(*value))),
        value => Cow::Borrowed(value),
    }
}
