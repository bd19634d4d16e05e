//! Window functions over the rows of their partitions.

use super::clauses::orders;
use super::group::Groups;
use super::{Row, Search};
use crate::Result;
use crate::plan::{WindowFunction, WindowPlan, compare_keys};
use crate::types::Datum;

/// A row with its keys: those of its partition, and those of the order in it.
type Keyed = (Vec<Datum>, Vec<Datum>, Row);

impl Search<'_, '_> {
    /// Sorts rows by partition and order, and appends their results.
    pub(super) fn window(&self, plan: &WindowPlan, rows: Vec<Row>) -> Result<Vec<Row>> {
        let (partition, order) = (orders(&plan.partition), orders(&plan.order));
        let keyed = rows
            .into_iter()
            .map(|row| Ok((self.keys(&plan.partition, &row)?, self.keys(&plan.order, &row)?, row)));
        let mut keyed = keyed.collect::<Result<Vec<Keyed>>>()?;
        keyed.sort_by(|(a, b, _), (c, d, _)| {
            compare_keys(&partition, a, c).then_with(|| compare_keys(&order, b, d))
        });
        let mut results = Vec::with_capacity(keyed.len());
        for rows in keyed.chunk_by(|(a, ..), (b, ..)| compare_keys(&partition, a, b).is_eq()) {
            self.partition(plan, rows, &mut results)?;
        }
        let extended = keyed.into_iter().zip(results).map(|((.., mut row), result)| {
            row.push(result);
            row
        });
        Ok(extended.collect())
    }

    fn partition(&self, plan: &WindowPlan, rows: &[Keyed], results: &mut Vec<Datum>) -> Result<()> {
        let (order, begin) = (orders(&plan.order), results.len());
        let peers = rows.chunk_by(|(_, a, _), (_, b, _)| compare_keys(&order, a, b).is_eq());
        match &plan.function {
            WindowFunction::RowNumber => results.extend((1..=rows.len() as i64).map(Datum::Int8)),
            WindowFunction::Rank | WindowFunction::DenseRank => {
                for (peers, dense) in peers.zip(1..) {
                    let is_dense = matches!(plan.function, WindowFunction::DenseRank);
                    let rank = if is_dense { dense } else { (results.len() - begin) as i64 + 1 };
                    results.extend(peers.iter().map(|_| Datum::Int8(rank)));
                }
            }
            WindowFunction::Shift { by, value, default } => {
                for (at, (.., row)) in rows.iter().enumerate() {
                    results.push(
                        match (at.checked_add_signed(*by).and_then(|other| rows.get(other)), default) {
                            (Some((.., other)), _) => value.eval(&self.over(other), &[])?,
                            (None, Some(default)) => default.eval(&self.over(row), &[])?,
                            (None, None) => Datum::Null,
                        },
                    );
                }
            }
            WindowFunction::Aggregate(call) => {
                let mut group = Groups::new(call);
                rows.iter().try_for_each(|(.., row)| group.add(row, self.call))?;
                let result = group.finish(vec![], self.call)?.concat().pop();
                results.resize(begin + rows.len(), result.unwrap_or(Datum::Null));
            }
        }
        Ok(())
    }
}
