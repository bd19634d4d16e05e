//! LIMIT and OFFSET whose counts are only known when the query runs, and FETCH … WITH TIES.

use super::column::ColumnReader;
use super::subplan::{Runner, SubPlan};
use super::unary::take;
use datafusion::arrow::array::RecordBatch;
use sql_plan::plan::row_key;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// It reads the sort keys that ties share.
#[derive(Debug)]
pub(super) struct LimitWork {
    pub(super) ties: bool,
    /// One row: the offset, then the limit. It runs before the first row of the input is requested.
    pub(super) counts: Arc<SubPlan>,
}

/// A running limit.
#[derive(Default)]
pub(super) struct LimitRun {
    counts: Counts,
    /// Rows seen so far.
    seen: u64,
    /// Sort key of the last row within the limit.
    last: Option<Vec<u8>>,
}

#[derive(Clone, Copy, Default)]
struct Counts {
    skip: u64,
    /// Number of the first row behind the limit.
    end: u64,
}

impl LimitRun {
    /// Evaluates the counts; `false`: no row is wanted.
    pub(super) async fn start(&mut self, counts: Runner) -> Result<bool> {
        let rows = counts.run(&[], 1).await?;
        let Some([offset, limit]) = rows.first().map(Vec::as_slice) else {
            return Err(SqlError::internal("a limit without its counts"));
        };
        self.counts = Counts::new(limit, offset)?;
        Ok(self.counts.end > self.counts.skip)
    }

    /// The rows of a batch that stay, and whether there can be more.
    pub(super) fn push(
        &mut self,
        work: &LimitWork,
        reads: &[(usize, Oid)],
        batch: &RecordBatch,
    ) -> Result<(RecordBatch, bool)> {
        let readers = reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty));
        let readers = readers.collect::<Result<Vec<_>>>()?;
        let (counts, mut selected) = (self.counts, vec![]);
        for row in 0..batch.num_rows() {
            let number = self.seen;
            self.seen += 1;
            if number < counts.skip {
                continue;
            }
            let within = number < counts.end;
            if !within && !work.ties {
                return Ok((take(batch, selected)?, false));
            }
            if work.ties {
                let values = readers.iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
                let typed: Vec<_> = reads.iter().map(|(_, ty)| *ty).zip(&values).collect();
                let mut key = vec![];
                row_key(&typed, &mut key)?;
                if !within && self.last.as_ref() != Some(&key) {
                    return Ok((take(batch, selected)?, false));
                }
                self.last = Some(key);
            }
            selected.push(row as u32);
        }
        let has_more = work.ties || self.seen < counts.end;
        Ok((take(batch, selected)?, has_more))
    }
}

impl Counts {
    fn new(limit: &Datum, offset: &Datum) -> Result<Counts> {
        let count = |value: &Datum, clause: &str, code: SqlState| match value {
            Datum::Null => Ok(None),
            Datum::Int8(v) => match u64::try_from(*v) {
                Ok(v) => Ok(Some(v)),
                Err(_) => Err(SqlError::new(code, format!("{clause} must not be negative"))),
            },
            other => Err(SqlError::internal(format!("{clause} of {other:?}"))),
        };
        let skip = count(offset, "OFFSET", SqlState::INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE)?.unwrap_or(0);
        let limit = count(limit, "LIMIT", SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE)?;
        Ok(Counts { skip, end: limit.map_or(u64::MAX, |limit| skip.saturating_add(limit)) })
    }
}
