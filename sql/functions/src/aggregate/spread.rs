//! variance and stddev of integers and numeric.

use super::AggregateState;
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
    pub(super) spread: Spread,
    pub(super) count: i64,
    pub(super) sum: Numeric,
    pub(super) squares: Numeric,
}

impl AggregateState for NumericSpread {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let Some(value) = args.first().filter(|value| !value.is_null()) else { return Ok(()) };
        let value = match value {
            Datum::Numeric(value) => value.clone(),
            other => Numeric::from_i64(args::integer(other)?),
        };
        self.count += 1;
        self.squares = self.squares.add(&value.mul(&value)?)?;
        self.sum = self.sum.add(&value)?;
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(self.spread.of_sums(self.count, &self.sum, &self.squares)?.map_or(Datum::Null, Datum::Numeric))
    }
}
