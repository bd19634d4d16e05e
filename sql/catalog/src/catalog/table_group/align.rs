//! Finds the storage that has come to a group after its splits: new tables and indexes, and those that were truncated or rewritten.
//!
//! The table with the most splits at values, in its present or a replaced storage, says which range holds which *shard*, an interval of values. Another member's keys of
//! a shard go there if they lie in one range that also has that member's keys of another shard. So moves only ever divide a member
//! further, and never undo a split by size.

use super::{GroupMember, GroupValue, TableGroup, key_class, type_of};
use crate::catalog::keys::key_kind_of;
use crate::catalog::{CatalogSnapshot, Descriptor};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use storage::engine::{RangeId, Span};
use storage::key::table_prefix;
use txn::SpanSet;

/// A span, cut where its range changes.
pub type SpanParts = Vec<(RangeId, Span)>;

/// Keys that are to change their range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpanMove {
    pub source: RangeId,
    pub target: RangeId,
    pub span: Span,
}

struct Shard {
    /// `None` for the first one.
    from: Option<GroupValue>,
    range: RangeId,
}

impl TableGroup {
    /// Lets the splits outlast the storage of all its tables. `replaced`: earlier descriptors of any objects.
    pub fn with_predecessors(
        mut self,
        replaced: &[Arc<Descriptor>],
        catalog: &CatalogSnapshot,
    ) -> TableGroup {
        let predecessor = |old: &Arc<Descriptor>| {
            let Descriptor::Table(old) = &**old else { return None };
            let now = catalog.table(old.oid).filter(|now| now.storage_id != old.storage_id)?;
            let member = self.members.iter().find(|it| it.table == now.oid && it.index.is_none())?;
            let column = old.key_columns.first().filter(|first| now.key_columns.first() == Some(first))?;
            let ty =
                type_of(catalog, old, *column).filter(|ty| key_class(ty.oid) == key_class(member.ty.oid))?;
            let (kind, prefix) = (key_kind_of(ty.oid, catalog)?, table_prefix(old.storage_id, 0));
            Some(GroupMember { ty, kind, prefix, ..member.clone() })
        };
        // A copy of a database has the same OIDs.
        let own = replaced.iter().filter(|old| old.database() == catalog.database);
        self.predecessors = own.filter_map(predecessor).collect();
        self
    }

    pub fn misplaced(&self, parts_of: &dyn Fn(&Span) -> SpanParts) -> Vec<SpanMove> {
        let tables = self.members.iter().filter(|member| member.index.is_none());
        // Of equal ones, that of the oldest present storage.
        let shards = self
            .predecessors
            .iter()
            .chain(tables.rev())
            .map(|table| table.shards(parts_of))
            .max_by_key(Vec::len)
            .unwrap_or_default();
        if shards.len() < 2 {
            return vec![];
        }
        let ranges = shards.iter().map(|shard| shard.range).collect();
        let of_members = self.members.iter().flat_map(|member| member.misplaced(&shards, parts_of));
        of_members
            .chain(self.keyless.iter().flat_map(|table| table.share_row_ids(&ranges, parts_of)))
            .collect()
    }
}

impl GroupMember {
    fn shards(&self, parts_of: &dyn Fn(&Span) -> SpanParts) -> Vec<Shard> {
        let shard = |(at, (range, part)): (usize, (RangeId, Span))| match at {
            0 => Some(Shard { from: None, range }),
            _ => self.value_at(&part.lo).map(|_| Shard { from: self.value_of(&part.lo), range }),
        };
        parts_of(&self.span()).into_iter().enumerate().filter_map(shard).collect()
    }

    fn misplaced(&self, shards: &[Shard], parts_of: &dyn Fn(&Span) -> SpanParts) -> Vec<SpanMove> {
        let from = |at: usize| -> SpanSet {
            let span =
                |shard: &Shard| shard.from.as_ref().map_or(Some(self.span()), |value| self.span_from(value));
            shards.get(at).and_then(span).into_iter().collect()
        };
        let (mut moves, mut held) = (vec![], BTreeMap::<RangeId, BTreeSet<usize>>::new());
        for (at, shard) in shards.iter().enumerate() {
            let parts: SpanParts = from(at).difference(&from(at + 1)).iter().flat_map(parts_of).collect();
            for (range, _) in &parts {
                held.entry(*range).or_default().insert(at);
            }
            if let [(source, span)] = &parts[..] {
                moves.push(SpanMove { source: *source, target: shard.range, span: span.clone() });
            }
        }
        moves.retain(|it| it.source != it.target && held[&it.source].len() > 1);
        moves
    }
}
