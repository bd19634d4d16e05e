//! Numbers of rows in their partitions.

use super::clauses::orders;
use super::{Row, Search};
use crate::Result;
use crate::plan::{Number, Numbering, compare_keys};
use crate::types::Datum;

impl Search<'_, '_> {
    /// Sorts rows by partition and order, and appends their numbers.
    pub(super) fn number(&self, numbering: &Numbering, rows: Vec<Row>) -> Result<Vec<Row>> {
        let (partition, order) = (orders(&numbering.partition), orders(&numbering.order));
        let keyed = rows
            .into_iter()
            .map(|row| Ok((self.keys(&numbering.partition, &row)?, self.keys(&numbering.order, &row)?, row)));
        let mut keyed = keyed.collect::<Result<Vec<_>>>()?;
        keyed.sort_by(|(a, b, _), (c, d, _)| {
            compare_keys(&partition, a, c).then_with(|| compare_keys(&order, b, d))
        });
        let (mut row_number, mut rank, mut dense) = (0i64, 0, 0);
        let mut numbers = Vec::with_capacity(keyed.len());
        for at in 0..keyed.len() {
            let (whole, keys, _) = &keyed[at];
            let before = at.checked_sub(1).map(|at| &keyed[at]);
            let before = before.filter(|(other, ..)| compare_keys(&partition, whole, other).is_eq());
            if before.is_none() {
                (row_number, rank, dense) = (0, 0, 0);
            }
            row_number += 1;
            if before.is_none_or(|(_, other, _)| compare_keys(&order, keys, other).is_ne()) {
                (rank, dense) = (row_number, dense + 1);
            }
            numbers.push(match numbering.what {
                Number::Row => row_number,
                Number::Rank => rank,
                Number::DenseRank => dense,
            });
        }
        let numbered = keyed.into_iter().zip(numbers).map(|((.., mut row), number)| {
            row.push(Datum::Int8(number));
            row
        });
        Ok(numbered.collect())
    }
}
