//! LIMIT and OFFSET whose counts are only known when the query runs, and FETCH … WITH TIES.

use super::column::ColumnReader;
use super::unary::take;
use crate::plan::row_key;
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};
use datafusion::arrow::array::RecordBatch;

/// Columns read, in this order: limit, offset, then the sort keys that ties share.
#[derive(Clone, Copy, Debug)]
pub(super) struct LimitWork {
    pub(super) ties: bool,
}

/// A running limit.
#[derive(Default)]
pub(super) struct LimitRun {
    counts: Option<Counts>,
    /// Rows seen so far.
    seen: u64,
    /// Sort key of the last row within the limit.
    last: Option<Vec<u8>>,
}

#[derive(Clone, Copy)]
struct Counts {
    skip: u64,
    /// Number of the first row behind the limit.
    end: u64,
}

impl LimitRun {
    /// The rows of a batch that stay, and whether there can be more.
    pub(super) fn push(
        &mut self,
        work: LimitWork,
        reads: &[(usize, Oid)],
        batch: &RecordBatch,
    ) -> Result<(RecordBatch, bool)> {
        let readers = reads.iter().map(|(at, ty)| ColumnReader::new(batch.column(*at), *ty));
        let readers = readers.collect::<Result<Vec<_>>>()?;
        let mut kept = vec![];
        for row in 0..batch.num_rows() {
            let counts = match self.counts {
                Some(counts) => counts,
                None => *self.counts.insert(Counts::new(&readers[0].get(row)?, &readers[1].get(row)?)?),
            };
            let number = self.seen;
            self.seen += 1;
            if number < counts.skip && counts.end > counts.skip {
                continue;
            }
            let within = number < counts.end;
            if !within && !work.ties {
                return Ok((take(batch, kept)?, false));
            }
            if work.ties {
                let values = readers[2..].iter().map(|r| r.get(row)).collect::<Result<Vec<_>>>()?;
                let typed: Vec<_> = reads[2..].iter().map(|(_, ty)| *ty).zip(&values).collect();
                let mut key = vec![];
                row_key(&typed, &mut key)?;
                if !within && self.last.as_ref() != Some(&key) {
                    return Ok((take(batch, kept)?, false));
                }
                self.last = Some(key);
            }
            kept.push(row as u32);
        }
        let has_more = work.ties || self.counts.is_none_or(|counts| self.seen < counts.end);
        Ok((take(batch, kept)?, has_more))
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
