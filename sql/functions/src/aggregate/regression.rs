//! Aggregates over pairs (y, x): corr, covar, regr_…. One state, by Youngs and Cramer's recurrence, serves all.

use super::{AggregateKernel, AggregateState, FloatWork, Moments};
use crate::KernelContext;
use crate::args::float8;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

/// Sums over the pairs without nulls; `xx`, `yy`, `xy` are over the distances from the means.
#[derive(Clone, Copy, Default)]
pub(super) struct Sums {
    pub count: f64,
    pub x: f64,
    pub y: f64,
    pub xx: f64,
    pub yy: f64,
    pub xy: f64,
}

/// What one of the aggregates returns; `None` is NULL.
type FinalFn = fn(&Sums) -> Option<f64>;

/// Function OID and final function, except for the count, which is an integer.
const FINAL_FNS: [(u32, FinalFn); 11] = [
    (2819, |s| Some(s.xx)),
    (2820, |s| Some(s.yy)),
    (2821, |s| Some(s.xy)),
    (2822, |s| Some(s.x / s.count)),
    (2823, |s| Some(s.y / s.count)),
    (2824, |s| match (s.xx, s.yy) {
        (0.0, _) => None,
        (_, 0.0) => Some(1.0),
        _ => Some(s.xy * s.xy / (s.xx * s.yy)),
    }),
    (2825, |s| (s.xx != 0.0).then(|| s.xy / s.xx)),
    (2826, |s| (s.xx != 0.0).then(|| (s.y - s.x * s.xy / s.xx) / s.count)),
    (2827, |s| Some(s.xy / s.count)),
    (2828, |s| (s.count >= 2.0).then(|| s.xy / (s.count - 1.0))),
    (2829, |s| (s.xx != 0.0 && s.yy != 0.0).then(|| s.xy / (s.xx * s.yy).sqrt())),
];

/// `regr_count`.
const COUNT: u32 = 2818;

/// Each aggregate's OID and kernel.
pub(super) fn kernels() -> impl Iterator<Item = (u32, Box<dyn AggregateKernel>)> {
    let final_fns = FINAL_FNS.iter().map(|(oid, result)| (*oid, Some(*result)));
    final_fns
        .chain([(COUNT, None)])
        .map(|(oid, result)| (oid, Box::new(Start(result)) as Box<dyn AggregateKernel>))
}

struct Start(Option<FinalFn>);

impl AggregateKernel for Start {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new(Regression { result: self.0, sums: Sums::default() })
    }
}

struct Regression {
    result: Option<FinalFn>,
    sums: Sums,
}

fn overflow() -> SqlError {
    SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow")
}

impl Sums {
    pub(super) fn add(&mut self, y: f64, x: f64) -> Result<()> {
        let (before, s) = (*self, self);
        s.count += 1.0;
        s.x += x;
        s.y += y;
        if before.count > 0.0 {
            let (part_x, part_y) = (x * s.count - s.x, y * s.count - s.y);
            let scale = 1.0 / (s.count * before.count);
            s.xx += part_x * part_x * scale;
            s.yy += part_y * part_y * scale;
            s.xy += part_x * part_y * scale;
            let finite = |values: [f64; 2]| values.iter().all(|value| !value.is_infinite());
            let (xs, ys) = (finite([before.x, x]), finite([before.y, y]));
            if (s.xx.is_infinite() && xs) || (s.yy.is_infinite() && ys) || (s.xy.is_infinite() && xs && ys) {
                return Err(overflow());
            }
            for sum in [&mut s.xx, &mut s.yy, &mut s.xy] {
                if sum.is_infinite() {
                    *sum = f64::NAN;
                }
            }
        } else {
            if !x.is_finite() {
                (s.xx, s.xy) = (f64::NAN, f64::NAN);
            }
            if !y.is_finite() {
                (s.yy, s.xy) = (f64::NAN, f64::NAN);
            }
        }
        Ok(())
    }

    pub(super) fn merge(&mut self, other: &Sums) -> Result<()> {
        let moments = |s: &Sums| {
            [(s.x, s.xx), (s.y, s.yy)].map(|(sum, spread)| Moments { count: s.count, sum, spread })
        };
        let ([mut x, mut y], [other_x, other_y]) = (moments(self), moments(other));
        FloatWork::Average.merge(&mut x, &other_x)?;
        FloatWork::Average.merge(&mut y, &other_y)?;
        let mut xy = self.xy + other.xy;
        if self.count > 0.0 && other.count > 0.0 {
            let apart = |own: f64, others: f64| own / self.count - others / other.count;
            xy += self.count * other.count * apart(self.x, other.x) * apart(self.y, other.y) / x.count;
        }
        *self = Sums { count: x.count, x: x.sum, y: y.sum, xx: x.spread, yy: y.spread, xy };
        Ok(())
    }
}

impl AggregateState for Regression {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        match self.result {
            _ if args.iter().any(Datum::is_null) => {}
            None => self.sums.count += 1.0,
            Some(_) => self.sums.add(float8(&args[0])?, float8(&args[1])?)?,
        }
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(match self.result {
            None => Datum::Int8(self.sums.count as i64),
            Some(_) if self.sums.count < 1.0 => Datum::Null,
            Some(result) => result(&self.sums).map_or(Datum::Null, Datum::Float8),
        })
    }
}
