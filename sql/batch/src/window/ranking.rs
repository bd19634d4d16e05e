//! `row_number`, `rank` and `dense_rank` need only the row before. A window with no other call holds no partition.

use super::same;
use crate::plan::compare_keys;
use crate::plan::window::{What, WindowWork};
use crate::types::Datum;

#[derive(Default)]
pub(super) struct Ranking {
    previous: Option<Vec<Datum>>,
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

    /// The calls' values for the next row.
    pub(super) fn values(&mut self, work: &WindowWork, row: Vec<Datum>) -> Vec<Datum> {
        let previous = self.previous.take().filter(|previous| same(&work.partition, previous, &row));
        if previous.is_none() {
            *self = Ranking::default();
        }
        self.row_number += 1;
        let at = work.partition.len();
        if previous.is_none_or(|previous| compare_keys(&work.order, &previous[at..], &row[at..]).is_ne()) {
            self.rank = self.row_number;
            self.dense_rank += 1;
        }
        self.previous = Some(row);
        let values = work.calls.iter().map(|call| match call.what {
            What::Rank => self.rank,
            What::DenseRank => self.dense_rank,
            _ => self.row_number,
        });
        values.map(Datum::Int8).collect()
    }
}
