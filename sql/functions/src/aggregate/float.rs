//! Aggregates of one float argument. They share one state, Youngs and Cramer's recurrence, as PostgreSQL computes them.
//!
//! PostgreSQL guarantees no order of addition: states of parts of a group can be merged.

use super::AggregateState;
use super::spread::Spread;
use crate::{KernelContext, args};
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::types::order::float_order;
use sql_types::{Oid, Result, SqlError, SqlState};

/// What a float aggregate returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FloatWork {
    /// `sum(float4)` adds in single precision.
    Sum4,
    Sum8,
    Average,
    Spread(Spread),
    Least,
    Greatest,
}

/// What a group has collected.
#[derive(Clone, Copy, Debug)]
pub struct Moments {
    pub count: f64,
    /// The sum; of min and max the value itself.
    pub sum: f64,
    /// Σ (x − mean)².
    pub spread: f64,
}

impl FloatWork {
    /// The work of a function, if it is such an aggregate.
    pub fn of(function: Oid) -> Option<FloatWork> {
        let row = Registry::get().proc(function)?;
        Some(match (row.name, &row.args[..]) {
            (_, [Oid::FLOAT4 | Oid::FLOAT8]) if let Some(spread) = Spread::named(row.name) => {
                FloatWork::Spread(spread)
            }
            ("sum", [Oid::FLOAT4]) => FloatWork::Sum4,
            ("sum", [Oid::FLOAT8]) => FloatWork::Sum8,
            ("avg", [Oid::FLOAT4 | Oid::FLOAT8]) => FloatWork::Average,
            ("min", [Oid::FLOAT4 | Oid::FLOAT8]) => FloatWork::Least,
            ("max", [Oid::FLOAT4 | Oid::FLOAT8]) => FloatWork::Greatest,
            _ => return None,
        })
    }

    pub fn start(self) -> Moments {
        // A sum starts with its first value, which may be -0.
        let sum = if matches!(self, FloatWork::Sum4 | FloatWork::Sum8) { -0.0 } else { 0.0 };
        Moments { count: 0.0, sum, spread: 0.0 }
    }

    fn plus(self, a: f64, b: f64) -> Result<f64> {
        let sum = match self {
            FloatWork::Sum4 => f64::from(a as f32 + b as f32),
            _ => a + b,
        };
        if sum.is_infinite() && !a.is_infinite() && !b.is_infinite() { Err(overflow()) } else { Ok(sum) }
    }

    /// Whether min and max go on with `value`: of equal values the later one stays.
    fn replaces(self, value: f64, held: f64) -> bool {
        let order = float_order(value, held);
        if self == FloatWork::Greatest { order.is_ge() } else { order.is_le() }
    }

    /// Takes a value.
    pub fn add(self, to: &mut Moments, value: f64) -> Result<()> {
        let before = to.count;
        match self {
            FloatWork::Least | FloatWork::Greatest => {
                if before == 0.0 || self.replaces(value, to.sum) {
                    to.sum = value;
                }
            }
            FloatWork::Sum4 | FloatWork::Sum8 => to.sum = self.plus(to.sum, value)?,
            FloatWork::Average | FloatWork::Spread(_) => {
                let sum = self.plus(to.sum, value)?;
                if before > 0.0 {
                    let part = value * (before + 1.0) - sum;
                    to.spread += part * part / ((before + 1.0) * before);
                    if to.spread.is_infinite() {
                        if !to.sum.is_infinite() && !value.is_infinite() {
                            return Err(overflow());
                        }
                        to.spread = f64::NAN;
                    }
                } else if !value.is_finite() {
                    to.spread = f64::NAN;
                }
                to.sum = sum;
            }
        }
        to.count = before + 1.0;
        Ok(())
    }

    /// Merges the partial state of another part of the group.
    pub fn merge(self, to: &mut Moments, other: &Moments) -> Result<()> {
        if other.count == 0.0 {
            return Ok(());
        }
        if to.count == 0.0 {
            *to = *other;
            return Ok(());
        }
        let count = to.count + other.count;
        match self {
            FloatWork::Least | FloatWork::Greatest => {
                if self.replaces(other.sum, to.sum) {
                    to.sum = other.sum;
                }
            }
            FloatWork::Sum4 | FloatWork::Sum8 => to.sum = self.plus(to.sum, other.sum)?,
            FloatWork::Average | FloatWork::Spread(_) => {
                let apart = to.sum / to.count - other.sum / other.count;
                let spread = to.spread + other.spread + to.count * other.count * apart * apart / count;
                if spread.is_infinite() && !to.spread.is_infinite() && !other.spread.is_infinite() {
                    return Err(overflow());
                }
                to.sum = self.plus(to.sum, other.sum)?;
                to.spread = spread;
            }
        }
        to.count = count;
        Ok(())
    }

    /// The result; `None` is null.
    pub fn finish(self, of: &Moments) -> Option<f64> {
        let Moments { count, sum, spread } = *of;
        if count == 0.0 {
            return None;
        }
        match self {
            FloatWork::Average => Some(sum / count),
            FloatWork::Spread(Spread { population, root }) => {
                let by = if population { count } else { count - 1.0 };
                let variance = spread / by;
                (by > 0.0).then(|| if root { variance.sqrt() } else { variance })
            }
            _ => Some(sum),
        }
    }
}

fn overflow() -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow")
}

/// A group whose rows come one after the other.
pub(super) struct FloatState {
    work: FloatWork,
    moments: Moments,
}

impl FloatState {
    pub(super) fn new(work: FloatWork) -> FloatState {
        FloatState { work, moments: work.start() }
    }
}

impl AggregateState for FloatState {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        match args.first() {
            None | Some(Datum::Null) => Ok(()),
            Some(Datum::Float4(value)) => self.work.add(&mut self.moments, f64::from(*value)),
            Some(other) => self.work.add(&mut self.moments, args::float8(other)?),
        }
    }

    fn finish(&self, cx: &KernelContext<'_>) -> Result<Datum> {
        Ok(match self.work.finish(&self.moments) {
            None => Datum::Null,
            Some(value) if cx.result == Oid::FLOAT4 => Datum::Float4(value as f32),
            Some(value) => Datum::Float8(value),
        })
    }
}
