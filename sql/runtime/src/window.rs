//! Window functions over one partition, for both executors. `partition` finds the frame of one row after the other, and each
//! `call` computes its value. The executor sorts and stores the rows.

mod call;
mod partition;

use crate::resources::Engine;
use call::{CallRun, CallState};
use partition::Partition;
use sql_catalog::cancel::CancelToken;
use sql_plan::expr::CallContext;
use sql_plan::plan::window::WindowWork;
use sql_types::types::{self, Datum};
use sql_types::{Oid, Result};
use std::ops::Range;

/// Rows in the order of their window.
pub trait SortedRows {
    /// `read` is a position among the values that the window reads.
    fn value(&mut self, row: usize, read: usize) -> Result<Datum>;
}

/// What the calls over a window run on.
pub struct WindowInput<'i> {
    pub work: &'i WindowWork,
    pub rows: &'i mut dyn SortedRows,
    pub call: CallContext<'i>,
    pub cancel: &'i CancelToken,
    /// It accounts for the large states of aggregates.
    pub engine: &'i Engine,
}

impl WindowInput<'_> {
    fn value(&mut self, row: usize, read: usize) -> Result<Datum> {
        self.rows.value(row, read)
    }

    /// Returns where the peers of the first of the rows end.
    fn end_of_peers(&mut self, rows: Range<usize>) -> Result<usize> {
        let (order, reads) = (&self.work.order, self.work.partition.len()..self.work.keys());
        if rows.len() < 2 || order.is_empty() {
            return Ok(rows.end);
        }
        let keys = reads.clone().map(|read| self.rows.value(rows.start, read)).collect::<Result<Vec<_>>>()?;
        for row in rows.start + 1..rows.end {
            self.cancel.check()?;
            for ((read, by), key) in reads.clone().zip(order).zip(&keys) {
                if !is_same(by.ty, key, &self.rows.value(row, read)?) {
                    return Ok(row);
                }
            }
        }
        Ok(rows.end)
    }
}

/// The calls of a window, between two rows of a partition.
pub struct PartitionRun {
    partition: Partition,
    states: Vec<CallState>,
}

impl PartitionRun {
    /// `rows` must not be empty. Fails if an offset of the frame is null or negative.
    pub fn new(rows: Range<usize>, input: &mut WindowInput<'_>) -> Result<PartitionRun> {
        let WindowWork { frame, calls, .. } = input.work;
        let [start, end] = frame.offsets.map(|at| at.map(|at| input.value(rows.start, at)).transpose());
        let partition = Partition::new(rows, frame.with_offsets([start?.as_ref(), end?.as_ref()])?);
        Ok(PartitionRun { partition, states: calls.iter().map(|_| CallState::default()).collect() })
    }

    pub fn is_done(&self) -> bool {
        self.partition.current == self.partition.rows.end
    }

    /// Appends the value of each call for the next row.
    pub fn push_next(&mut self, input: &mut WindowInput<'_>, values: &mut Vec<Datum>) -> Result<()> {
        let work = input.work;
        for (call, state) in work.calls.iter().zip(&mut self.states) {
            values.push(CallRun { call, state, partition: &mut self.partition, stored: input }.value()?);
        }
        self.partition.current += 1;
        Ok(())
    }
}

/// Whether two keys are equal or both null.
pub fn is_same(ty: Oid, a: &Datum, b: &Datum) -> bool {
    match (a.is_null(), b.is_null()) {
        (false, false) => types::compare(ty, a, b).is_eq(),
        (a, b) => a == b,
    }
}
