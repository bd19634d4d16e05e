//! The value of one call for the current row. Rows with the same frame share one value.

use super::WindowInput;
use super::partition::Partition;
use crate::resources::HeldBytes;
use sql_catalog::ir::FrameExclude;
use sql_functions::{AggregateKernel, AggregateState};
use sql_plan::plan::window::{What, WindowFunction};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::ops::Range;

/// An aggregate's state may take this many bytes without an account.
const FREE_BYTES: usize = 2 << 20;

/// What a call keeps from one row of a partition to the next.
#[derive(Default)]
pub(super) struct CallState {
    /// The last value, and the rows that it was made of.
    last: Option<(Range<usize>, Datum)>,
    aggregate: Option<Box<dyn AggregateState>>,
    /// A state has failed to drop a row, so the next ones are those for moving frames.
    is_moving: bool,
    args: Vec<Datum>,
    held: HeldBytes,
}

pub(super) struct CallRun<'c, 'i> {
    pub(super) call: &'c WindowFunction,
    pub(super) state: &'c mut CallState,
    pub(super) partition: &'c mut Partition,
    pub(super) stored: &'c mut WindowInput<'i>,
}

impl CallRun<'_, '_> {
    pub(super) fn value(mut self) -> Result<Datum> {
        let (first, count, call) = (self.partition.rows.start, self.partition.rows.len(), self.call);
        let (partition, stored) = (&mut *self.partition, &mut *self.stored);
        let picked = match &call.what {
            What::Aggregate(kernel) => return self.aggregate(&**kernel),
            What::RowNumber => return Ok(Datum::Int8((partition.current - first + 1) as i64)),
            What::DenseRank => return Ok(Datum::Int8(partition.peers(stored)?.number as i64)),
            What::Rank => return Ok(Datum::Int8((partition.peers(stored)?.rows.start - first + 1) as i64)),
            What::PercentRank => return Ok(ratio(partition.peers(stored)?.rows.start - first, count - 1)),
            What::CumeDist => return Ok(ratio(partition.peers(stored)?.rows.end - first, count)),
            What::Ntile => return self.bucket(),
            What::Lag => return self.shifted(-1),
            What::Lead => return self.shifted(1),
            What::FirstValue => partition.frame_rows(stored)?.next(),
            What::LastValue => partition.frame_rows(stored)?.next_back(),
            What::NthValue => {
                let (n, mut rows) =
                    (stored.value(partition.current, call.args[1])?, partition.frame_rows(stored)?);
                positive(&n, SqlState::INVALID_ARGUMENT_FOR_NTH_VALUE_FUNCTION, "nth_value")?
                    .and_then(|n| rows.nth(n - 1))
            }
        };
        picked.map_or(Ok(Datum::Null), |row| self.argument_of(row))
    }

    /// As in PostgreSQL, `ntile` begins to count at the first row whose argument is not null, and keeps that argument.
    fn bucket(&mut self) -> Result<Datum> {
        let (row, partition) = (self.partition.current, &self.partition.rows);
        let (rows, buckets) = match self
            .state
            .last
            .take()
            .filter(|(rows, buckets)| rows.contains(&row) && !buckets.is_null())
        {
            Some(known) => known,
            None => (row..partition.end, self.stored.value(row, self.call.args[0])?),
        };
        let bucket = ntile(&buckets, row - rows.start, partition.len());
        self.state.last = Some((rows, buckets));
        bucket
    }

    fn argument_of(&mut self, row: usize) -> Result<Datum> {
        match &mut self.state.last {
            Some((rows, value)) if rows.start == row => Ok(value.clone()),
            last => Ok(last.insert((row..row + 1, self.stored.value(row, self.call.args[0])?)).1.clone()),
        }
    }

    /// The arguments of lag and lead are (value [, offset [, default]]).
    fn shifted(&mut self, sign: isize) -> Result<Datum> {
        let (row, args) = (self.partition.current, &self.call.args);
        let offset = match args.get(1).map(|at| self.stored.value(row, *at)).transpose()? {
            None => 1,
            Some(Datum::Int4(offset)) => offset as isize,
            Some(_) => return Ok(Datum::Null),
        };
        match row.checked_add_signed(sign * offset).filter(|target| self.partition.rows.contains(target)) {
            Some(target) => self.argument_of(target),
            None => args.get(2).map_or(Ok(Datum::Null), |default| self.stored.value(row, *default)),
        }
    }

    /// The state follows the frame if it can, and is rebuilt otherwise.
    fn aggregate(&mut self, kernel: &dyn AggregateKernel) -> Result<Datum> {
        let frame = self.partition.bounds(self.stored)?;
        let before =
            self.state.last.as_ref().filter(|_| self.partition.frame.exclude == FrameExclude::NoOthers);
        if let Some((_, value)) = before.filter(|(rows, _)| *rows == frame) {
            return Ok(value.clone());
        }
        let before = before.map(|(rows, _)| rows.clone());
        let before = before.filter(|rows| rows.contains(&frame.start) && rows.end <= frame.end);
        let (context, call) = (self.stored.call, self.call);
        let cx = context.kernel(&call.types, call.returns);
        let mut kept = self.state.aggregate.take().zip(before);
        while let Some((state, rows)) = kept.as_mut().filter(|(_, rows)| rows.start < frame.start) {
            rows.start += 1;
            if self.read_arguments(rows.start - 1)? && !state.retract(&cx, &self.state.args)? {
                (kept, self.state.is_moving) = (None, true);
            }
        }
        let (mut state, done) = match kept {
            Some((state, rows)) => (state, rows.len()),
            None if self.state.is_moving => (kernel.start_moving(), 0),
            None => (kernel.start(), 0),
        };
        for row in self.partition.frame_rows(self.stored)?.skip(done) {
            if self.read_arguments(row)? {
                state.accumulate(&cx, &self.state.args)?;
            }
            if state.bytes() > FREE_BYTES {
                self.state.held.set(self.stored.engine, state.bytes())?;
            }
        }
        let _memory = sql_types::memory::reserve_text(state.bytes())?;
        let value = state.finish(&cx)?;
        (self.state.aggregate, self.state.last) = (Some(state), Some((frame, value.clone())));
        Ok(value)
    }

    /// Returns whether the row passes the call's FILTER.
    fn read_arguments(&mut self, row: usize) -> Result<bool> {
        self.stored.cancel.check()?;
        if let Some(at) = self.call.filter
            && !matches!(self.stored.value(row, at)?, Datum::Bool(true))
        {
            return Ok(false);
        }
        self.state.args.clear();
        for at in &self.call.args {
            self.state.args.push(self.stored.value(row, *at)?);
        }
        Ok(true)
    }
}

fn ratio(part: usize, all: usize) -> Datum {
    Datum::Float8(part as f64 / all.max(1) as f64)
}

/// Returns `None` for a null.
fn positive(argument: &Datum, code: SqlState, function: &str) -> Result<Option<usize>> {
    match argument {
        Datum::Null => Ok(None),
        Datum::Int4(n) if *n > 0 => Ok(Some(*n as usize)),
        _ => Err(SqlError::new(code, format!("argument of {function} must be greater than zero"))),
    }
}

fn ntile(buckets: &Datum, row: usize, count: usize) -> Result<Datum> {
    let Some(buckets) = positive(buckets, SqlState::INVALID_ARGUMENT_FOR_NTILE_FUNCTION, "ntile")? else {
        return Ok(Datum::Null);
    };
    let (size, larger) = (count / buckets, count % buckets);
    let boundary = larger * (size + 1);
    let bucket = if row < boundary { row / (size + 1) } else { larger + (row - boundary) / size.max(1) };
    Ok(Datum::Int4(bucket as i32 + 1))
}
