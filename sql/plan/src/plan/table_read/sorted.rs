//! How far an access path gives its rows in the order of ORDER BY.

use super::{Chooser, Part, PartSource, comparable};
use crate::plan::access::{Access, KeyItems, KeyList};
use sql_catalog::ir::SortKey;
use storage::engine::Direction;
use storage::key::{Nulls, SortOrder};

impl Chooser<'_> {
    pub(super) fn is_ordered(&self, access: &Access) -> bool {
        self.order(access).0 == self.order_by.len()
    }

    /// The number of leading sort keys that the rows are in the order of, and the direction of the read.
    pub(super) fn order(&self, access: &Access) -> (usize, Direction) {
        if self.order_by.is_empty() {
            return (0, Direction::Forward);
        }
        if let Some(order) = self.document_order(access) {
            return order;
        }
        let fixed = match access {
            Access::Key(_) | Access::Current(_) => return (self.order_by.len(), Direction::Forward),
            Access::Distance(_) => return (1, Direction::Forward),
            Access::Skip { .. } | Access::Sample(_) => return (0, Direction::Forward),
            Access::Rows(range) | Access::Index { range, .. } => range.equal.len(),
            Access::List(KeyList { items: KeyItems::Array { before, .. }, .. }) => before.len(),
            Access::List(_)
            | Access::Terms(_)
            | Access::Paths(_)
            | Access::Union(_)
            | Access::Intersection(_) => 0,
        };
        let (parts, is_unique) = self.entry_parts(access);
        // A cast that changes no bits may change the order all the same: `citext` as `text`.
        let sorts = |key: &SortKey, part: &Part<'_>| {
            self.is(&key.expr, part) && comparable(self.type_of(&key.expr), key.expr.ty.oid)
        };
        // Candidates come in ascending order only.
        let mut direction = access.term_search().is_some().then_some(Direction::Forward);
        let (mut next, mut sorted) = (fixed, 0);
        for key in self.order_by {
            let is_settled = match parts.get(next) {
                _ if parts[..next].iter().any(|part| sorts(key, part)) => true,
                None => is_unique,
                Some(part) => {
                    next += 1;
                    let path = path(key, part).filter(|_| part.is_in_order() && sorts(key, part));
                    path.is_some_and(|path| *direction.get_or_insert(path) == path)
                }
            };
            if !is_settled {
                break;
            }
            sorted += 1;
        }
        (sorted, direction.unwrap_or(Direction::Forward))
    }

    /// What the entries of an access path are sorted by, and whether no two are equal in it. Equal entries of an index lie in
    /// the order of the primary key.
    fn entry_parts(&self, access: &Access) -> (Vec<Part<'_>>, bool) {
        let key = self.key_parts();
        let has_key = !key.is_empty();
        let Some(index) = access.index().filter(|_| !matches!(access, Access::Terms(_))) else {
            return (key, has_key);
        };
        let mut parts = self.index_parts(index);
        if self.codec.indexes[index].is_shared() {
            return (parts, false);
        }
        let column = |part: &Part<'_>| match part.source {
            PartSource::Column(column) => Some(column),
            PartSource::Expression(_) => None,
        };
        let indexed: Vec<usize> = parts.iter().filter_map(column).collect();
        parts.extend(key.into_iter().filter(|part| column(part).is_none_or(|own| !indexed.contains(&own))));
        (parts, has_key)
    }
}

/// In which direction a column must be walked for a sort key; `None`: its nulls are at the other end.
fn path(key: &SortKey, part: &Part<'_>) -> Option<Direction> {
    let descending = part.order.sort == SortOrder::Descending;
    let path = if key.descending == descending { Direction::Forward } else { Direction::Reverse };
    let nulls_first = (part.order.nulls == Nulls::First) == (path == Direction::Forward);
    (part.never_null || nulls_first == key.nulls_first).then_some(path)
}
