//! sum and avg of vectors.

use super::AggregateState;
use crate::KernelContext;
use crate::args::bytes;
use crate::vector::{checked, wrong};
use sql_types::Result;
use sql_types::types::Datum;
use sql_types::types::vector::{Number, numbers};
use std::marker::PhantomData;

/// The sum of each number of vectors of one length.
pub(super) struct VectorSum<N> {
    average: bool,
    count: i64,
    sums: Vec<f64>,
    numbers: PhantomData<fn() -> N>,
}

impl<N> VectorSum<N> {
    pub(super) fn new(average: bool) -> VectorSum<N> {
        VectorSum { average, count: 0, sums: vec![], numbers: PhantomData }
    }
}

impl<N: Number> AggregateState for VectorSum<N> {
    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        let Some(vector) = args.first().filter(|value| !value.is_null()) else { return Ok(()) };
        let numbers = numbers::<N>(bytes(vector)?);
        if self.count == 0 {
            self.sums = vec![0.0; numbers.len()];
        }
        let (had, got) = (self.sums.len(), numbers.len());
        if had != got {
            return Err(wrong(match self.average {
                true => format!("expected {had} dimensions, not {got}"),
                false => format!("different {} dimensions {had} and {got}", N::NAME),
            }));
        }
        self.count += 1;
        self.sums.iter_mut().zip(numbers).for_each(|(sum, number)| *sum += f64::from(number));
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        if self.count == 0 {
            return Ok(Datum::Null);
        }
        let parts = if self.average { self.count as f64 } else { 1.0 };
        checked::<N>(self.sums.iter().map(|sum| (sum / parts) as f32))
    }

    fn bytes(&self) -> usize {
        self.sums.capacity() * size_of::<f64>()
    }
}
