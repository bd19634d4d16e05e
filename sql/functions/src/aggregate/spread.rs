//! variance and stddev of integers and numeric.

use super::AggregateState;
use super::sum::ExactSum;
use crate::{KernelContext, args};
use sql_types::Result;
use sql_types::types::{Datum, Numeric};

/// What is made of a group's squares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Spread {
    /// Divides by n instead of n - 1.
    pub(super) population: bool,
    pub(super) root: bool,
}

impl Spread {
    /// The aggregate of that name, if it is one of these.
    pub fn named(name: &str) -> Option<Spread> {
        let (population, root) = match name {
            "variance" | "var_samp" => (false, false),
            "var_pop" => (true, false),
            "stddev" | "stddev_samp" => (false, true),
            "stddev_pop" => (true, true),
            _ => return None,
        };
        Some(Spread { population, root })
    }

    pub fn name(self) -> &'static str {
        match (self.population, self.root) {
            (false, false) => "variance",
            (true, false) => "var_pop",
            (false, true) => "stddev",
            (true, true) => "stddev_pop",
        }
    }

    /// Of so many exact numbers with that sum and that sum of squares; `None`: they are too few.
    pub fn of_sums(self, rows: i64, sum: &Numeric, squares: &Numeric) -> Result<Option<Numeric>> {
        if rows < if self.population { 1 } else { 2 } {
            return Ok(None);
        }
        if !sum.is_finite() || !squares.is_finite() {
            return Ok(Some(Numeric::nan()));
        }
        let count = Numeric::from_i64(rows);
        // (n · Σx² − (Σx)²) / (n · (n − 1)), or / n² over the population.
        let spread = count.mul(squares)?.sub(&sum.mul(sum)?)?;
        if spread.signum() <= 0 {
            return Ok(Some(Numeric::zero(0)));
        }
        let by = if self.population { count.clone() } else { Numeric::from_i64(rows - 1) };
        let variance = spread.div(&count.mul(&by)?)?;
        Ok(Some(if self.root { variance.sqrt_to(variance.scale.into()) } else { variance }))
    }
}

/// variance and stddev over integers and numeric: exact sums.
pub(super) struct NumericSpread {
    spread: Spread,
    sum: ExactSum,
    squares: ExactSum,
}

impl NumericSpread {
    pub(super) fn new(spread: Spread) -> NumericSpread {
        NumericSpread { spread, sum: ExactSum::new(), squares: ExactSum::new() }
    }
}

fn argument(args: &[Datum]) -> Result<Option<Numeric>> {
    Ok(match args.first() {
        None | Some(Datum::Null) => None,
        Some(Datum::Numeric(value)) => Some(value.clone()),
        Some(other) => Some(Numeric::from_i64(args::integer(other)?)),
    })
}

impl AggregateState for NumericSpread {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let Some(value) = argument(args)? else { return Ok(()) };
        self.squares.add(&value.mul(&value)?)?;
        self.sum.add(&value)
    }

    fn retract(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        let Some(value) = argument(args)? else { return Ok(true) };
        Ok(self.squares.remove(&value.mul(&value)?)? && self.sum.remove(&value)?)
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        let spread = self.spread.of_sums(self.sum.count, &self.sum.value, &self.squares.value)?;
        Ok(spread.map_or(Datum::Null, Datum::Numeric))
    }
}
