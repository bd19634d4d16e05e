//! Moves spans after a change of the catalog: new storage joins the ranges of its table group, and dropped storage leaves them.

use super::SqlNode;
use crate::node::placement::{live_storage, may_have_large_values};
use sql_catalog::catalog::{CatalogSnapshot, SpanMove, SpanParts, TableGroup};
use sql_catalog::txn_error;
use sql_types::{Oid, Result};
use std::cell::Cell;
use std::collections::BTreeMap;
use storage::Ts;
use storage::engine::{RangeId, Span};
use storage::key::{split_table_prefix, table_prefix};
use txn::SpanSet;

impl SqlNode {
    /// At the meta leader, for the changes of the catalog after `since`. `false`: it has to be repeated, because it has moved
    /// spans or could not.
    pub async fn align_ranges(&self, since: Ts) -> Result<bool> {
        if !self.db.ranges().has_span_sets() {
            return Ok(true);
        }
        let (replaced, mut moves, mut is_any_waiting) = (self.catalog.replaced_since(since), vec![], false);
        for catalog in self.catalog.all() {
            for group in TableGroup::all(&catalog) {
                let group = group.with_predecessors(&replaced, &catalog);
                let unaligned = self.unaligned_values(&group, &catalog);
                match self.due_moves(&self.with_values(group, &unaligned).await?) {
                    Some(due) => moves.extend(due),
                    None => is_any_waiting = true,
                }
            }
        }
        // Dropped storage shows the splits until its successor has them.
        if self.move_spans(moves).await? || is_any_waiting {
            return Ok(false);
        }
        let dropped = self.without_copies(self.dropped_spans()).await?;
        Ok(dropped.iter().all(|it| self.can_move(it)) && !self.move_spans(dropped).await?)
    }

    /// Before a split of the group, which would otherwise give new storage ranges of its own.
    pub(super) async fn align_group(&self, group: &TableGroup, catalog: &CatalogSnapshot) -> Result<()> {
        if self.db.ranges().has_span_sets() {
            let group = group.clone().with_predecessors(&self.catalog.replaced_since(Ts::ZERO), catalog);
            self.db.await_span_moves().await;
            if self.move_spans(self.due_moves(&group).unwrap_or_default()).await? {
                self.db.await_span_moves().await;
            }
        }
        Ok(())
    }

    /// `None`: the group has to wait, for earlier moves or for a node. Its moves are all or none: a range that is left with one
    /// shard of a table no longer counts as misplaced.
    fn due_moves(&self, group: &TableGroup) -> Option<Vec<SpanMove>> {
        let is_moving = Cell::new(false);
        let moves = group.misplaced(&|span| {
            let parts = self.parts_of(span);
            is_moving.set(is_moving.get() || parts.iter().any(|(range, _)| self.db.is_moving_spans(*range)));
            parts
        });
        (!is_moving.get() && moves.iter().all(|it| self.can_move(it))).then_some(moves)
    }

    fn can_move(&self, &SpanMove { source, target, .. }: &SpanMove) -> bool {
        let is_global = |range| !self.db.ranges().is_placed(range);
        is_global(source) && is_global(target) || self.db.can_move_spans(source, target)
    }

    /// Returns the keys of out-of-line values that would have to move if there were any. Only these are worth measuring.
    fn unaligned_values(&self, group: &TableGroup, catalog: &CatalogSnapshot) -> SpanSet {
        let mut whole = group.clone();
        group.out_of_line_values().into_iter().for_each(|values| whole.add(values));
        let moving: SpanSet =
            whole.misplaced(&|span| self.parts_of(span)).into_iter().map(|it| it.span).collect();
        let all = group.out_of_line_values().into_iter();
        let unaligned = all.filter(|it| moving.meets(&it.span()) && may_have_large_values(catalog, it.table));
        unaligned.map(|values| values.span()).collect()
    }

    fn parts_of(&self, span: &Span) -> SpanParts {
        let (mut parts, mut rest) = (vec![], span.clone());
        while let Some((route, part)) = self.db.ranges().first_part(&rest).filter(|_| rest.lo != rest.hi) {
            rest.lo = part.hi.clone();
            parts.push((route.range, part));
        }
        parts
    }

    /// They go to the range around them, so that descriptors do not grow with each TRUNCATE.
    fn dropped_spans(&self) -> Vec<SpanMove> {
        let (ranges, live) = (self.db.ranges(), live_storage(&self.catalog.all()));
        let dropped = |source: RangeId, span: &Span| {
            let (table, _) = split_table_prefix(&span.lo)
                .ok()
                .filter(|(table, _)| table.sid >= Oid::FIRST_USER.0.into())?;
            let behind_indexes = table_prefix(table.sid, u32::MAX);
            let next_live = live.get(live.partition_point(|live| live.hi <= span.lo));
            let is_dropped = !span.hi.is_empty()
                && span.hi < behind_indexes
                && !next_live.is_some_and(|live| live.meets(span));
            let target = ranges.find(&behind_indexes).filter(|_| is_dropped)?.range;
            Some(SpanMove { source, target, span: span.clone() })
        };
        let all = ranges.all();
        all.values()
            .flat_map(|range| range.spans.iter().filter_map(|span| dropped(range.range, span)))
            .collect()
    }

    /// A placed range would copy dropped rows to other nodes. Its span goes after a later change, when they are collected.
    async fn without_copies(&self, dropped: Vec<SpanMove>) -> Result<Vec<SpanMove>> {
        let mut kept = vec![];
        for it in dropped.into_iter().filter(|it| it.source != it.target) {
            let is_placed = self.db.ranges().is_placed(it.source);
            if !is_placed || self.db.approx_bytes_of(it.span.clone().into()).await.map_err(txn_error)? == 0 {
                kept.push(it);
            }
        }
        Ok(kept)
    }

    /// One move for each pair of ranges. A global range keeps what would leave it empty. Returns whether any was due.
    async fn move_spans(&self, moves: Vec<SpanMove>) -> Result<bool> {
        let mut by_ranges: BTreeMap<[RangeId; 2], Vec<Span>> = BTreeMap::new();
        for SpanMove { source, target, span } in moves {
            by_ranges.entry([source, target]).or_default().push(span);
        }
        let mut was_due = false;
        for (ranges, spans) in by_ranges {
            let spans: SpanSet = spans.into_iter().collect();
            let [Some(source), Some(target)] = ranges.map(|range| self.db.ranges().get(range)) else {
                continue;
            };
            let is_possible = match source.is_placed() || target.is_placed() {
                true => self.db.may_merge(source.range, target.range),
                false => source.cede(&spans, &target).is_some(),
            };
            if !is_possible {
                continue;
            }
            was_due = true;
            let (source, target) = (source.route(), target.route());
            match self.db.meta_leader() {
                Some(_) => self.options.cluster.move_spans(source, target, spans).await?,
                None => drop(self.db.move_spans(source, target, spans).await.map_err(txn_error)?),
            }
        }
        Ok(was_due)
    }
}
