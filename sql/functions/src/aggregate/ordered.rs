//! Ordered-set aggregates: percentile_cont, percentile_disc, mode.
//!
//! A row's arguments are the direct ones, then the sorted value; rows come in the order of WITHIN GROUP.

use super::{AggregateKernel, AggregateState};
use crate::args::float8;
use crate::citext::compare_folded;
use crate::{KernelContext, datetime};
use sql_types::types::float::format_general;
use sql_types::types::{ArrayValue, Datum};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum FinalFn {
    /// A value that is there.
    Discrete,
    /// Between the two nearest values.
    Continuous,
    /// The most frequent value, the first of several.
    Mode,
}

/// Each aggregate's OID and kernel.
pub(super) fn kernels() -> impl Iterator<Item = (u32, Box<dyn AggregateKernel>)> {
    let all = [
        (FinalFn::Discrete, &[3972, 3978][..]),
        (FinalFn::Continuous, &[3974, 3976, 3980, 3982][..]),
        (FinalFn::Mode, &[3984][..]),
    ];
    all.into_iter().flat_map(|(final_fn, oids)| {
        oids.iter().map(move |oid| (*oid, Box::new(Start(final_fn)) as Box<dyn AggregateKernel>))
    })
}

/// The hypothetical-set aggregates: where a row of the direct arguments would sort among the sorted ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hypothetical {
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
}

/// The result of a function for the hypothetical row; `None` for any other function.
pub fn hypothetical(function: Oid) -> Option<Hypothetical> {
    Some(match function.0 {
        3986 => Hypothetical::Rank,
        3988 => Hypothetical::PercentRank,
        3990 => Hypothetical::CumeDist,
        3992 => Hypothetical::DenseRank,
        _ => return None,
    })
}

impl Hypothetical {
    /// From the numbers of rows before it, of different ones among them, of its equals, and of all.
    pub fn result(self, before: usize, distinct: usize, equal: usize, rows: usize) -> Datum {
        match self {
            Hypothetical::Rank => Datum::Int8(before as i64 + 1),
            Hypothetical::DenseRank => Datum::Int8(distinct as i64 + 1),
            Hypothetical::PercentRank if rows == 0 => Datum::Float8(0.0),
            Hypothetical::PercentRank => Datum::Float8(before as f64 / rows as f64),
            Hypothetical::CumeDist => Datum::Float8((before + equal + 1) as f64 / (rows + 1) as f64),
        }
    }
}

struct Start(FinalFn);

impl AggregateKernel for Start {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new(Sorted { final_fn: self.0, direct: Datum::Null, values: Vec::new() })
    }
}

struct Sorted {
    final_fn: FinalFn,
    /// The fraction, or an array of them.
    direct: Datum,
    /// Without nulls.
    values: Vec<Datum>,
}

impl AggregateState for Sorted {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let [direct @ .., value] = args else {
            return Err(SqlError::internal("an ordered-set aggregate without a sorted column"));
        };
        if let Some(direct) = direct.first() {
            self.direct = direct.clone();
        }
        if !value.is_null() {
            self.values.push(value.clone());
        }
        Ok(())
    }

    fn finish(&self, cx: &KernelContext<'_>) -> Result<Datum> {
        if self.final_fn == FinalFn::Mode {
            return mode(cx, &self.values);
        }
        match &self.direct {
            Datum::Null => Ok(Datum::Null),
            Datum::Array(_) if self.values.is_empty() => Ok(Datum::Null),
            Datum::Array(fractions) => {
                let items = fractions.items.iter().map(|fraction| self.percentile(fraction));
                let items = items.collect::<Result<Vec<_>>>()?;
                let element = cx.io().array_element(cx.result).unwrap_or(Oid::UNKNOWN);
                Ok(Datum::Array(Arc::new(ArrayValue { element, dims: fractions.dims.clone(), items })))
            }
            fraction => self.percentile(fraction),
        }
    }

    fn bytes(&self) -> usize {
        self.values.capacity() * size_of::<Datum>()
    }
}

impl Sorted {
    fn percentile(&self, fraction: &Datum) -> Result<Datum> {
        if fraction.is_null() {
            return Ok(Datum::Null);
        }
        let fraction = float8(fraction)?;
        if !(0.0..=1.0).contains(&fraction) {
            let message = format!("percentile value {} is not between 0 and 1", format_general(fraction, 6));
            return Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }
        let count = self.values.len();
        if count == 0 {
            return Ok(Datum::Null);
        }
        if self.final_fn == FinalFn::Discrete {
            let row = (fraction * count as f64).ceil() as usize;
            return Ok(self.values[row.max(1) - 1].clone());
        }
        let place = fraction * (count - 1) as f64;
        let (low, high) = (place.floor(), place.ceil());
        let (a, b) = (&self.values[low as usize], &self.values[high as usize]);
        if low == high { Ok(a.clone()) } else { between(a, b, place - low) }
    }
}

fn between(a: &Datum, b: &Datum, part: f64) -> Result<Datum> {
    match (a, b) {
        (Datum::Interval(a), Datum::Interval(b)) => {
            let apart = datetime::subtract_intervals(*b, *a)?;
            Ok(Datum::Interval(datetime::add_intervals(datetime::multiply_interval(apart, part)?, *a)?))
        }
        _ => {
            let (a, b) = (float8(a)?, float8(b)?);
            Ok(Datum::Float8(a + part * (b - a)))
        }
    }
}

fn mode(cx: &KernelContext<'_>, values: &[Datum]) -> Result<Datum> {
    let ty = cx.result;
    let mut best: (usize, &Datum) = (0, &Datum::Null);
    let mut run = 0;
    for (at, value) in values.iter().enumerate() {
        let same = at > 0 && compare_folded(cx, ty, &values[at - 1], value)?.is_eq();
        run = if same { run + 1 } else { 1 };
        if run > best.0 {
            best = (run, &values[at + 1 - run]);
        }
    }
    Ok(best.1.clone())
}
