//! Window functions over a sorted input, a partition at a time, by their definition: for every row
//! its frame is found, then the call is computed over the frame's rows.

mod frame;
mod ranking;

pub(super) use frame::{Bound, FrameSpec, RangeLimits};

use super::column::ColumnReader;
use super::env::QueryEnv;
use super::size::{bytes_of_rows, compacted};
use crate::ir::{FrameExclude, FrameMode};
use crate::plan::{CallOrder, compare_keys};
use crate::resources::error::from_df;
use crate::types::{self, Datum};
use crate::{Oid, Result, SqlError, SqlState};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use ranking::Ranking;
use sql_functions::AggregateKernel;
use std::iter::Chain;
use std::ops::Range;
use std::sync::Arc;

/// Places of rows: before those that a frame excludes, the row itself among them, behind them.
type FrameRows = Chain<Chain<Range<usize>, Range<usize>>, Range<usize>>;

/// The calls over one window. The operator reads, in this order: partition columns, order columns,
/// then each call's arguments and filter.
#[derive(Debug)]
pub(super) struct WindowWork {
    pub(super) partition: Vec<Oid>,
    pub(super) order: Vec<CallOrder>,
    pub(super) frame: FrameSpec,
    pub(super) calls: Vec<WindowFunction>,
}

pub(super) struct WindowFunction {
    pub(super) what: What,
    /// Positions of its arguments among the columns read.
    pub(super) args: Vec<usize>,
    pub(super) filter: Option<usize>,
    /// The arguments' types and the result's.
    pub(super) types: Vec<Oid>,
    pub(super) returns: Oid,
}

impl std::fmt::Debug for WindowFunction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WindowFunction").field("args", &self.args).finish_non_exhaustive()
    }
}

#[derive(Clone)]
pub(super) enum What {
    Aggregate(Arc<dyn AggregateKernel>),
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
}

impl What {
    /// The window function of that name.
    pub(super) fn named(name: &str) -> Option<What> {
        Some(match name {
            "row_number" => What::RowNumber,
            "rank" => What::Rank,
            "dense_rank" => What::DenseRank,
            "percent_rank" => What::PercentRank,
            "cume_dist" => What::CumeDist,
            "ntile" => What::Ntile,
            "lag" => What::Lag,
            "lead" => What::Lead,
            "first_value" => What::FirstValue,
            "last_value" => What::LastValue,
            "nth_value" => What::NthValue,
            _ => return None,
        })
    }
}

/// Rows with the values that the calls add to each.
pub(super) type Done = Option<(RecordBatch, Vec<Vec<Datum>>)>;

/// A running window: the batches of the current partition.
pub(super) struct WindowRun {
    schema: SchemaRef,
    held: Vec<RecordBatch>,
    rows: Vec<Vec<Datum>>,
    memory: MemoryReservation,
    ranking: Ranking,
}

impl WindowRun {
    pub(super) fn new(schema: SchemaRef, context: &Arc<TaskContext>) -> WindowRun {
        let memory = MemoryConsumer::new("WindowAgg").register(context.memory_pool());
        WindowRun { schema, held: vec![], rows: vec![], memory, ranking: Ranking::default() }
    }

    /// Takes a batch; returns the rows of the partitions that it completes.
    pub(super) fn push(
        &mut self,
        work: &WindowWork,
        reads: &[(usize, Oid)],
        env: &QueryEnv,
        batch: RecordBatch,
    ) -> Result<Done> {
        let readers = reads
            .iter()
            .map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty))
            .collect::<Result<Vec<_>>>()?;
        let rows = (0..batch.num_rows()).map(|row| readers.iter().map(|r| r.get(row)).collect::<Result<_>>());
        if Ranking::suffices(work) {
            let values = rows.map(|row| Ok(self.ranking.values(work, row?))).collect::<Result<_>>()?;
            return Ok(Some((batch, values)));
        }
        let unseen = self.rows.len().saturating_sub(1);
        for row in rows {
            self.rows.push(row?);
        }
        let bytes = bytes_of_rows(&batch);
        self.held.push(batch);
        // The last partition may go on in the next batch; everything before it is complete.
        let Some(last) = self.rows.last() else { return Ok(None) };
        match self.rows[unseen..].iter().rposition(|row| !same(&work.partition, row, last)) {
            Some(at) => self.complete(work, env, unseen + at + 1).map(Some),
            None => self.memory.try_grow(2 * bytes).map(|()| None).map_err(from_df),
        }
    }

    /// The rows of the last partition.
    pub(super) fn finish(&mut self, work: &WindowWork, _: &[(usize, Oid)], env: &QueryEnv) -> Result<Done> {
        match self.rows.len() {
            0 => Ok(None),
            rows => self.complete(work, env, rows).map(Some),
        }
    }

    fn complete(
        &mut self,
        work: &WindowWork,
        env: &QueryEnv,
        count: usize,
    ) -> Result<(RecordBatch, Vec<Vec<Datum>>)> {
        let all = concat_batches(&self.schema, &self.held).map_err(|e| from_df(e.into()))?;
        let rest: Vec<Vec<Datum>> = self.rows.split_off(count);
        let rows = std::mem::replace(&mut self.rows, rest);
        let mut values = Vec::with_capacity(count);
        let mut start = 0;
        while start < rows.len() {
            let same =
                rows[start..].iter().take_while(|row| same(&work.partition, row, &rows[start])).count();
            partition_values(work, env, &rows[start..start + same], &mut values)?;
            start += same;
        }
        self.held = vec![compacted(&all.slice(count, all.num_rows() - count)).map_err(from_df)?];
        self.memory.try_resize(2 * bytes_of_rows(&self.held[0])).map_err(from_df)?;
        Ok((all.slice(0, count), values))
    }
}

fn same(types: &[Oid], a: &[Datum], b: &[Datum]) -> bool {
    types.iter().zip(a.iter().zip(b)).all(|(ty, (a, b))| match (a.is_null(), b.is_null()) {
        (false, false) => types::compare(*ty, a, b).is_eq(),
        (a, b) => a == b,
    })
}

/// Appends the calls' values for every row of one partition.
fn partition_values(
    work: &WindowWork,
    env: &QueryEnv,
    rows: &[Vec<Datum>],
    out: &mut Vec<Vec<Datum>>,
) -> Result<()> {
    let first = out.len();
    out.resize_with(first + rows.len(), Vec::new);
    let frame = work.frame.with_offsets(work.frame.offsets.map(|at| at.map(|at| &rows[0][at])))?;
    let partition = Partition { frame, env, rows, peers: peers(work, rows) };
    for call in &work.calls {
        let values = partition.call(call)?;
        for (row, value) in out[first..].iter_mut().zip(values) {
            row.push(value);
        }
    }
    Ok(())
}

/// The number of every row's group of peers, from 0.
fn peers(work: &WindowWork, rows: &[Vec<Datum>]) -> Vec<usize> {
    let at = work.partition.len();
    let mut group = 0;
    let number = |(i, row): (usize, &Vec<Datum>)| {
        if i > 0 && compare_keys(&work.order, &rows[i - 1][at..], &row[at..]).is_ne() {
            group += 1;
        }
        group
    };
    rows.iter().enumerate().map(number).collect()
}

struct Partition<'p> {
    frame: FrameSpec,
    env: &'p QueryEnv,
    rows: &'p [Vec<Datum>],
    peers: Vec<usize>,
}

impl Partition<'_> {
    fn call(&self, call: &WindowFunction) -> Result<Vec<Datum>> {
        let count = self.rows.len();
        match call.what {
            What::Aggregate(ref kernel) => self.aggregate(call, &**kernel),
            What::RowNumber => Ok((1..=count as i64).map(Datum::Int8).collect()),
            What::DenseRank => Ok(self.peers.iter().map(|p| Datum::Int8(*p as i64 + 1)).collect()),
            What::Rank => Ok((0..count).map(|i| Datum::Int8(self.group(i).start as i64 + 1)).collect()),
            What::PercentRank => {
                Ok((0..count).map(|i| Datum::Float8(percent(self.group(i).start, count))).collect())
            }
            What::CumeDist => {
                Ok((0..count).map(|i| Datum::Float8(self.group(i).end as f64 / count as f64)).collect())
            }
            What::Ntile => (0..count).map(|i| self.ntile(call, i)).collect(),
            What::Lag => (0..count).map(|i| self.shifted(call, i, -1)).collect(),
            What::Lead => (0..count).map(|i| self.shifted(call, i, 1)).collect(),
            What::FirstValue => self.in_frame(call, |frame, _| Ok(frame.next())),
            What::LastValue => self.in_frame(call, |frame, _| Ok(frame.next_back())),
            What::NthValue => self.in_frame(call, |frame, row| {
                let n = match &row[call.args[1]] {
                    Datum::Null => return Ok(None),
                    Datum::Int4(n) if *n > 0 => *n as usize,
                    _ => {
                        return Err(SqlError::new(
                            SqlState::INVALID_ARGUMENT_FOR_NTH_VALUE_FUNCTION,
                            "argument of nth_value must be greater than zero",
                        ));
                    }
                };
                Ok(frame.nth(n - 1))
            }),
        }
    }

    /// The rows that are peers of a row.
    fn group(&self, row: usize) -> Range<usize> {
        let group = self.peers[row];
        self.peers.partition_point(|p| *p < group)..self.peers.partition_point(|p| *p <= group)
    }

    fn ntile(&self, call: &WindowFunction, row: usize) -> Result<Datum> {
        let buckets = match &self.rows[0][call.args[0]] {
            Datum::Null => return Ok(Datum::Null),
            Datum::Int4(n) if *n > 0 => *n as usize,
            _ => {
                return Err(SqlError::new(
                    SqlState::INVALID_ARGUMENT_FOR_NTILE_FUNCTION,
                    "argument of ntile must be greater than zero",
                ));
            }
        };
        let (size, larger) = (self.rows.len() / buckets, self.rows.len() % buckets);
        let boundary = larger * (size + 1);
        let bucket = match row < boundary {
            true => row / (size + 1),
            false => larger + (row - boundary) / size.max(1),
        };
        Ok(Datum::Int4(bucket as i32 + 1))
    }

    /// lag and lead: (value [, offset [, default]]).
    fn shifted(&self, call: &WindowFunction, row: usize, sign: i64) -> Result<Datum> {
        let here = &self.rows[row];
        let offset = match call.args.get(1).map(|at| &here[*at]) {
            None => 1,
            Some(Datum::Int4(offset)) => i64::from(*offset),
            Some(_) => return Ok(Datum::Null),
        };
        let target = usize::try_from(row as i64 + sign * offset).ok().and_then(|at| self.rows.get(at));
        Ok(match (target, call.args.get(2)) {
            (Some(row), _) => row[call.args[0]].clone(),
            (None, Some(default)) => here[*default].clone(),
            (None, None) => Datum::Null,
        })
    }

    fn in_frame(
        &self,
        call: &WindowFunction,
        pick: impl Fn(&mut FrameRows, &[Datum]) -> Result<Option<usize>>,
    ) -> Result<Vec<Datum>> {
        (0..self.rows.len())
            .map(|i| {
                let picked = pick(&mut self.frame(i, 0), &self.rows[i])?;
                Ok(picked.map_or(Datum::Null, |at| self.rows[at][call.args[0]].clone()))
            })
            .collect()
    }

    /// The rows of a row's frame, `from` that place on. Any of them is reached at once.
    fn frame(&self, row: usize, from: usize) -> FrameRows {
        let (all, own) = (self.range(row), row..row + 1);
        let (excluded, spared) = match self.frame.exclude {
            FrameExclude::NoOthers => (0..0, 0..0),
            FrameExclude::CurrentRow => (own, 0..0),
            FrameExclude::Group => (self.group(row), 0..0),
            FrameExclude::Ties => (self.group(row), own),
        };
        let within = |part: Range<usize>| part.start.max(all.start).max(from)..part.end.min(all.end);
        within(0..excluded.start).chain(within(spared)).chain(within(excluded.end..all.end))
    }

    fn range(&self, row: usize) -> Range<usize> {
        let count = self.rows.len();
        let frame = &self.frame;
        let limits = frame.range.as_ref();
        let start = match (frame.start, limits.and_then(|l| Some((l, l.start?)))) {
            (Bound::UnboundedPreceding, _) => 0,
            (Bound::UnboundedFollowing, _) => count,
            (_, Some((limits, at))) => self.within(limits, row, at).start,
            (bound, None) => self.edge(row, bound).start,
        };
        let end = match (frame.end, limits.and_then(|l| Some((l, l.end?)))) {
            (Bound::UnboundedPreceding, _) => 0,
            (Bound::UnboundedFollowing, _) => count,
            (_, Some((limits, at))) => self.within(limits, row, at).end,
            (bound, None) => self.edge(row, bound).end,
        };
        start.min(count)..end.clamp(start.min(count), count)
    }

    /// Where the rows begin and end whose sort key is not before, not behind the limit of a row. Nulls are
    /// farther away than any offset.
    fn within(&self, limits: &RangeLimits, row: usize, limit: usize) -> Range<usize> {
        if self.rows[row][limits.key].is_null() {
            return self.group(row);
        }
        let is_null = |row: &Vec<Datum>| row[limits.key].is_null();
        // The nulls are all before this row, or all after it.
        let first = self.rows[..row].partition_point(is_null);
        let last = row + self.rows[row..].partition_point(|row| !is_null(row));
        let rows = &self.rows[first..last];
        let limit = &self.rows[row][limit];
        let order = |row: &Vec<Datum>| {
            let order = types::compare(limits.ty, &row[limits.key], limit);
            if limits.descending { order.reverse() } else { order }
        };
        first + rows.partition_point(|row| order(row).is_lt())
            ..first + rows.partition_point(|row| order(row).is_le())
    }

    /// The rows at a bound: one row in ROWS mode, a group of peers otherwise.
    fn edge(&self, row: usize, bound: Bound) -> Range<usize> {
        let groups = self.frame.mode != FrameMode::Rows;
        let here = if groups { self.peers[row] as i64 } else { row as i64 };
        let clamp = |n: u64| i64::try_from(n).unwrap_or(i64::MAX / 2).min(i64::MAX / 2);
        let at = match bound {
            Bound::Preceding(n) => here - clamp(n),
            Bound::Following(n) => here + clamp(n),
            _ => here,
        };
        let Ok(at) = usize::try_from(at) else { return 0..0 };
        match groups {
            false => at..at.saturating_add(1),
            true => self.peers.partition_point(|p| *p < at)..self.peers.partition_point(|p| *p <= at),
        }
    }

    /// An aggregate over every row's frame. A frame that only grows is added to, not recomputed.
    fn aggregate(&self, call: &WindowFunction, kernel: &dyn AggregateKernel) -> Result<Vec<Datum>> {
        let params = [];
        let eval = self.env.eval(&params);
        let cx = eval.call.kernel(&call.types, call.returns);
        let grows = matches!(self.frame.start, Bound::UnboundedPreceding)
            && self.frame.exclude == FrameExclude::NoOthers;
        let mut values: Vec<Datum> = Vec::with_capacity(self.rows.len());
        let (mut done, mut state) = (0, kernel.start());
        for row in 0..self.rows.len() {
            let end = self.range(row).end;
            if grows && row > 0 && end == done {
                values.push(values[row - 1].clone());
                continue;
            }
            if !grows {
                state = kernel.start();
            }
            for i in self.frame(row, if grows { done } else { 0 }) {
                let there = &self.rows[i];
                if call.filter.is_some_and(|at| !matches!(there[at], Datum::Bool(true))) {
                    continue;
                }
                let args: Vec<Datum> = call.args.iter().map(|at| there[*at].clone()).collect();
                state.accumulate(&cx, &args)?;
            }
            done = end;
            values.push(state.finish(&cx)?);
            self.env.cancel.check()?;
        }
        Ok(values)
    }
}

fn percent(before: usize, count: usize) -> f64 {
    match count {
        1 => 0.0,
        _ => before as f64 / (count - 1) as f64,
    }
}
