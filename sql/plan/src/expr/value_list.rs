//! `IN` and `NOT IN` with values that are not constants, such as the parameters that ORMs bind. They are compared where they lie:
//! no array is built or cast for each row, and no function called for each value.

use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::Datum;

use super::comparison::Comparison;
use super::eval::Node;
use super::sorted_list::SortedList;

#[derive(Clone, Debug)]
pub(super) struct ValueList {
    pub(super) values: ListValues,
    comparison: Comparison,
    all: bool,
    /// With constants it would be a `SortedList`.
    can_sort: bool,
}

#[derive(Clone, Debug)]
pub(super) enum ListValues {
    Array(Node),
    /// Constants, parameters and slots.
    Each(Vec<Node>),
}

impl ValueList {
    /// Returns the comparison of `=` or `<>`, if it needs no call.
    pub(super) fn comparison(function: Oid, operator: Oid) -> Option<Comparison> {
        Registry::get().operator(operator).filter(|row| matches!(row.name, "=" | "<>"))?;
        Comparison::of_operator(function, operator)
    }

    pub(super) fn new(comparison: Comparison, operator: Oid, all: bool, array: Node) -> ValueList {
        // The comparison does not tell apart the types that such a cast relabels.
        let array = match array {
            Node::ArrayCast { item, arg, .. } if matches!(*item, Node::CaseOperand) => *arg,
            array => array,
        };
        let items = match &array {
            Node::Array { items, nested: false, .. } => items.iter().map(as_value).collect(),
            _ => None,
        };
        let values = items.map_or(ListValues::Array(array), ListValues::Each);
        ValueList { values, comparison, all, can_sort: SortedList::key_type(operator, all).is_some() }
    }

    /// SQL's three-valued ANY or ALL.
    pub(super) fn test<'v>(&self, left: &Datum, values: impl Iterator<Item = &'v Datum>) -> Datum {
        let mut unknown = false;
        for value in values {
            match self.comparison.test(left, value) {
                Some(verdict) if verdict != self.all => return Datum::Bool(verdict),
                Some(_) => {}
                None => unknown = true,
            }
        }
        if unknown { Datum::Null } else { Datum::Bool(self.all) }
    }

    /// The values that a custom plan would sort. An array that is not among the `params` counts as one.
    pub(super) fn sortable_values(&self, params: &[Datum]) -> usize {
        match &self.values {
            _ if !self.can_sort => 0,
            ListValues::Each(items) if items.iter().any(|item| matches!(item, Node::Slot(_))) => 0,
            ListValues::Each(items) => items.len(),
            ListValues::Array(Node::Param(at)) => match params.get(*at) {
                Some(Datum::Array(array)) => array.items.len(),
                _ => 1,
            },
            ListValues::Array(_) => 0,
        }
    }
}

/// An item that computes nothing. Integers of any size compare with each other.
fn as_value(item: &Node) -> Option<Node> {
    match item {
        Node::Const(_) | Node::Param(_) | Node::Slot(_) => Some(item.clone()),
        Node::Call { callee, args } if callee.is_integer_cast() => as_value(args.first()?),
        _ => None,
    }
}
