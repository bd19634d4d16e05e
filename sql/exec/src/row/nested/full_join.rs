//! FULL JOIN: all rows of the right side are hashed, and each remembers whether it has matched. Those that have not come last.

use super::join::{Output, clear, put};
use super::scan::Tuple;
use super::{Found, Row, Search};
use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use sql_plan::plan::cost::ROW;
use sql_plan::plan::{HashJoin, JoinStep};
use sql_types::SqlError;
use std::collections::VecDeque;

/// One run of such a step.
pub(super) struct FullJoin {
    /// A row of the join, with nulls for the left side.
    absent: Row,
    /// `None` before the first row.
    right: Option<RightSide>,
}

#[derive(Default)]
struct RightSide {
    /// Each with whether it has matched.
    rows: VecDeque<(Tuple, bool)>,
    buckets: FxHashMap<Vec<u8>, SmallVec<usize, 2>>,
}

impl FullJoin {
    pub(super) fn new(absent: Row) -> FullJoin {
        FullJoin { absent, right: None }
    }
}

impl Search<'_, '_> {
    /// Joins rows of the left side until there is a block. After the last one, adds the right side's rows without a match, and
    /// ends `join`.
    pub(super) async fn advance_full(
        &mut self,
        step: &JoinStep,
        join: &mut Option<Box<FullJoin>>,
        left: &mut VecDeque<Row>,
        out: &mut Output<'_, '_>,
    ) -> Found<()> {
        let (Some(hash), Some(FullJoin { absent, right })) = (step.hash.as_deref(), join.as_deref_mut())
        else {
            return Err(SqlError::internal("a full join without its hash table").into());
        };
        let right = match right {
            Some(right) => right,
            None => right.insert(self.right_side(hash, absent.clone()).await?),
        };
        if left.is_empty() {
            while !out.is_full(self.allocated()) {
                let Some((tuple, has_matched)) = right.rows.pop_front() else {
                    *join = None;
                    break;
                };
                if !has_matched {
                    let mut row = absent.clone();
                    put(&hash.table, tuple, &mut row);
                    self.emit_last(step, row, out)?;
                }
            }
            return Ok(());
        }
        while !out.is_full(self.allocated())
            && let Some(row) = left.pop_front()
        {
            self.join_left_row((step, hash), right, row, out)?;
        }
        Ok(())
    }

    fn join_left_row(
        &mut self,
        (step, hash): (&JoinStep, &HashJoin),
        right: &mut RightSide,
        mut row: Row,
        out: &mut Output<'_, '_>,
    ) -> Found<()> {
        let key = if right.buckets.is_empty() { None } else { self.key(&hash.outer, &row)? };
        let (before, mut has_match) = (self.allocated(), false);
        for at in key.and_then(|key| right.buckets.get(&key)).into_iter().flatten() {
            self.spend(1.0)?;
            let (tuple, has_matched) = &mut right.rows[*at];
            put(&hash.table, tuple.clone(), &mut row);
            if self.passes(hash.filter.as_ref(), &row)? {
                (has_match, *has_matched) = (true, true);
                self.emit(step, &mut row, out)?;
                self.check_growth(before)?;
            }
        }
        if has_match {
            return Ok(());
        }
        clear(&hash.table, &mut row);
        self.emit_last(step, row, out)
    }

    async fn right_side(&mut self, hash: &HashJoin, row: Row) -> Found<RightSide> {
        let mut right = RightSide::default();
        self.read_build_side(hash, row, |search, tuple, key| {
            search.hold(std::slice::from_ref(&tuple))?;
            key.into_iter().for_each(|key| right.buckets.entry(key).or_default().push(right.rows.len()));
            right.rows.push_back((tuple, false));
            search.spend(ROW)
        })
        .await?;
        Ok(right)
    }
}
