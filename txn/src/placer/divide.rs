//! Separates user tables from the keys that every node needs, places their ranges, and splits those where the policy changes.

use cluster::driver::Change;
use cluster::keys::{FIRST_DATA, user_tables};
use cluster::{Descriptor, SpanSet, SplitAt};

use super::{Round, has_changed};
use crate::Result;

impl Round<'_> {
    /// Returns whether any range was due.
    pub(super) async fn divide(&self) -> Result<bool> {
        let mut was_due = false;
        for range in self.db.ranges().all().into_values().filter(|range| range.range >= FIRST_DATA) {
            let tables = range.spans.intersection(&user_tables().into());
            match self.part_to_split(&range, &tables) {
                Some(part) => match self.db.ranges().get(FIRST_DATA) {
                    // A range of their own would be one more whose leader cannot move.
                    Some(first) if range.cede(&part, &first).is_some() => {
                        self.db.move_spans(range.route(), first.route(), part).await?;
                    }
                    _ => drop(self.db.split_range(&range, SplitAt::Spans(part)).await?),
                },
                None if range.is_placed() || range.stays_global() => continue,
                None => {
                    let (leader, global) = (self.leader.clone(), range.clone());
                    let place = async move { has_changed(leader.change(&global, Change::Place).await) };
                    self.db.with_ranges_drained([range.range].into(), place).await?;
                }
            }
            was_due = true;
        }
        Ok(was_due)
    }

    fn part_to_split(&self, range: &Descriptor, tables: &SpanSet) -> Option<SpanSet> {
        let whole = if range.is_placed() { range.spans_without_slots() } else { range.spans.clone() };
        let is_part = |part: &SpanSet| !part.is_empty() && *part != whole;
        if !range.is_placed() {
            // Any other range keeps its id with its tables: an operator may be moving its leader.
            let part = if range.range == FIRST_DATA { tables.clone() } else { whole.difference(tables) };
            return Some(part).filter(is_part);
        }
        let meeting = self
            .placements
            .policies
            .iter()
            .filter(|(spans, _)| range.spans.iter().any(|span| spans.meets(span)));
        meeting
            .map(|(spans, _)| range.spans.intersection(spans))
            .find(is_part)
            .filter(|_| range.frozen_for().is_none())
    }

    pub(super) fn has_global_tables(&self) -> bool {
        self.db.ranges().global().values().any(|range| !range.stays_global())
    }
}
