//! `row_number`, `rank` and `dense_rank` need only the row before. A window with no other call holds no partition.

use sql_plan::plan::compare_keys;
use sql_plan::plan::window::{What, WindowWork};
use sql_types::Result;
use sql_types::types::Datum;

use super::same;

#[derive(Default)]
pub(super) struct Ranking {
    partition: Option<Vec<Datum>>,
    /// The sort keys of the last row, and room for those of the next.
    previous: Vec<Datum>,
    current: Vec<Datum>,
    row_number: i64,
    rank: i64,
    dense_rank: i64,
}

impl Ranking {
    /// The offsets of a frame have to be checked, though these functions ignore them.
    pub(super) fn suffices(work: &WindowWork) -> bool {
        work.frame.offsets == [None, None]
            && work
                .calls
                .iter()
                .all(|call| matches!(call.what, What::RowNumber | What::Rank | What::DenseRank))
    }

    /// Starts again, unless the next row's partition key equals that of the last.
    pub(super) fn enter(&mut self, work: &WindowWork, key: Vec<Datum>) {
        if !self.partition.as_ref().is_some_and(|last| same(&work.partition, last, &key)) {
            *self = Ranking { partition: Some(key), ..Ranking::default() };
        }
    }

    /// Replaces `values` with those of the calls for the next row.
    pub(super) fn next(
        &mut self,
        work: &WindowWork,
        sort_keys: impl Iterator<Item = Result<Datum>>,
        values: &mut Vec<Datum>,
    ) -> Result<()> {
        self.row_number += 1;
        if work.calls.iter().any(|call| !matches!(call.what, What::RowNumber)) {
            self.current.clear();
            for key in sort_keys {
                self.current.push(key?);
            }
            if self.row_number == 1 || compare_keys(&work.order, &self.previous, &self.current).is_ne() {
                (self.rank, self.dense_rank) = (self.row_number, self.dense_rank + 1);
            }
            std::mem::swap(&mut self.previous, &mut self.current);
        }
        values.clear();
        values.extend(work.calls.iter().map(|call| match call.what {
            What::Rank => Datum::Int8(self.rank),
            What::DenseRank => Datum::Int8(self.dense_rank),
            _ => Datum::Int8(self.row_number),
        }));
        Ok(())
    }
}
