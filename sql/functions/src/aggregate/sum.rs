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

/// A sum that can drop a value again.
pub(super) struct ExactSum {
    pub(super) count: i64,
    pub(super) value: Numeric,
    /// The sum has the largest scale of its values, and this many of them have it.
    with_max_scale: i64,
}

impl ExactSum {
    pub(super) fn new() -> ExactSum {
        ExactSum { count: 0, value: Numeric::zero(0), with_max_scale: 0 }
    }

    pub(super) fn add(&mut self, value: &Numeric) -> Result<()> {
        if value.scale > self.value.scale {
            self.with_max_scale = 0;
        }
        self.with_max_scale += i64::from(value.scale >= self.value.scale);
        self.count += 1;
        self.value = self.value.add(value)?;
        Ok(())
    }

    /// Returns false if the sum of the other values, or its scale, is not known.
    pub(super) fn remove(&mut self, value: &Numeric) -> Result<bool> {
        self.with_max_scale -= i64::from(value.scale == self.value.scale);
        self.count -= 1;
        self.value = self.value.sub(value)?;
        Ok(value.is_finite() && (self.with_max_scale > 0 || !self.value.is_finite()))
    }
}

/// sum and avg of numeric.
pub(super) struct NumericSum {
    average: bool,
    sum: ExactSum,
}

impl NumericSum {
    pub(super) fn new(average: bool) -> NumericSum {
        NumericSum { average, sum: ExactSum::new() }
    }
}

impl AggregateState for NumericSum {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let Some(value) = args.first().filter(|value| !value.is_null()) else { return Ok(()) };
        self.sum.add(args::numeric(value)?)
    }

    fn retract(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        let Some(value) = args.first().filter(|value| !value.is_null()) else { return Ok(true) };
        self.sum.remove(args::numeric(value)?)
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        let ExactSum { count, value, .. } = &self.sum;
        Ok(match self.average {
            _ if *count == 0 => Datum::Null,
            true => Datum::Numeric(value.div(&Numeric::from_i64(*count))?),
            false => Datum::Numeric(value.clone()),
        })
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

    fn retract(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        let Some(value) = args.first().filter(|value| !value.is_null()) else { return Ok(true) };
        let value = args::interval(value)?;
        // After an overflow, the sum of the new frame decides whether that is an error.
        let Some(rest) = datetime::subtract_intervals(self.sum, value).ok().filter(|_| value.is_finite())
        else {
            return Ok(false);
        };
        (self.count, self.sum) = (self.count - 1, rest);
        Ok(true)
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
