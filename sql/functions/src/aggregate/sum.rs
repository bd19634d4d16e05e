//! sum and avg.

use super::AggregateState;
use crate::args::{self, integer_range};
use crate::{KernelContext, datetime, money};
use sql_types::Result;
use sql_types::types::{Datum, Interval, Numeric};

/// What a sum over integers returns.
#[derive(Clone, Copy)]
pub(super) enum IntegerResult {
    /// `sum(int2)`, `sum(int4)`.
    Int8,
    /// `sum(int8)`.
    Numeric,
    /// `avg` of any.
    Average,
    /// `sum(money)`.
    Money,
}

/// Integer sums are exact: 128 bits hold 2^64 values of 64 bits.
pub(super) struct IntegerSum {
    result: IntegerResult,
    count: i64,
    sum: i128,
}

impl AggregateState for IntegerSum {
    fn retract(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        if let Some(value) = args.first().filter(|value| !value.is_null()) {
            self.count -= 1;
            self.sum -= i128::from(args::integer(value)?);
        }
        Ok(true)
    }

    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        if let Some(value) = args.first().filter(|value| !value.is_null()) {
            self.count += 1;
            self.sum += i128::from(args::integer(value)?);
        }
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        Ok(match self.result {
            IntegerResult::Int8 => Datum::Int8(i64::try_from(self.sum).map_err(|_| integer_range("bigint"))?),
            IntegerResult::Money => money::amount(i64::try_from(self.sum).ok())?,
            IntegerResult::Numeric => Datum::Numeric(Numeric::from_i128(self.sum)),
            IntegerResult::Average => {
                Datum::Numeric(Numeric::from_i128(self.sum).div(&Numeric::from_i64(self.count))?)
            }
        })
    }
}

/// sum and avg of numeric.
pub(super) struct NumericSum {
    average: bool,
    count: i64,
    sum: Numeric,
    /// The sum has the largest scale of its values, and this many of them have it.
    with_max_scale: i64,
}

impl NumericSum {
    pub(super) fn new(average: bool) -> NumericSum {
        NumericSum { average, count: 0, sum: Numeric::zero(0), with_max_scale: 0 }
    }
}

impl AggregateState for NumericSum {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let Some(value) = args.first().filter(|value| !value.is_null()) else { return Ok(()) };
        let value = args::numeric(value)?;
        if value.scale > self.sum.scale {
            self.with_max_scale = 0;
        }
        self.with_max_scale += i64::from(value.scale >= self.sum.scale);
        self.count += 1;
        self.sum = self.sum.add(value)?;
        Ok(())
    }

    fn retract(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        let Some(value) = args.first().filter(|value| !value.is_null()) else { return Ok(true) };
        let value = args::numeric(value)?;
        self.with_max_scale -= i64::from(value.scale == self.sum.scale);
        self.count -= 1;
        self.sum = self.sum.sub(value)?;
        Ok(value.is_finite() && (self.with_max_scale > 0 || !self.sum.is_finite()))
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        Ok(Datum::Numeric(match self.average {
            true => self.sum.div(&Numeric::from_i64(self.count))?,
            false => self.sum.clone(),
        }))
    }
}

/// sum and avg of interval.
pub(super) struct IntervalSum {
    pub(super) average: bool,
    pub(super) count: i64,
    pub(super) sum: Interval,
}

impl AggregateState for IntervalSum {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        if let Some(value) = args.first().filter(|value| !value.is_null()) {
            self.count += 1;
            self.sum = datetime::add_intervals(self.sum, args::interval(value)?)?;
        }
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        Ok(Datum::Interval(match self.average {
            true => datetime::divide_interval(self.sum, self.count as f64)?,
            false => self.sum,
        }))
    }
}

pub(super) fn integer_sum(result: IntegerResult) -> IntegerSum {
    IntegerSum { result, count: 0, sum: 0 }
}
