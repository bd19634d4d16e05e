//! variance and stddev of integers and numeric over columns: each partition collects exact sums of its values and of their
//! squares, which are added up.

use super::numeric::{Sums, selection_mask};
use super::one::{Grouped, OneGroup};
use crate::decimal::{NumericBuilder, Numerics, units};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use sql_functions::aggregate::Spread;
use sql_runtime::resources::error::to_df;
use sql_types::types::numeric::units::Units;
use sql_types::{Result, SqlError};
use std::sync::Arc;

/// The aggregate over a column of bigint or numeric.
pub(crate) fn exact_spread(spread: Spread) -> AggregateUDF {
    AggregateUDF::new_from_impl(ExactSpread { spread, signature: Signature::any(1, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct ExactSpread {
    pub(super) spread: Spread,
    signature: Signature,
}

impl AggregateUDFImpl for ExactSpread {
    fn name(&self) -> &str {
        self.spread.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::BinaryView)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> DfResult<Vec<FieldRef>> {
        let parts =
            [("count", DataType::Int64), ("sum", DataType::BinaryView), ("squares", DataType::BinaryView)];
        Ok(parts.map(|(part, ty)| Arc::new(Field::new(format!("{}[{part}]", args.name), ty, true))).to_vec())
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn Accumulator>> {
        Ok(Box::new(OneGroup::new(PowerSums::new(self.spread))))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(PowerSums::new(self.spread)))
    }
}

struct PowerSums {
    spread: Spread,
    counts: Vec<i64>,
    sums: Sums,
    squares: Sums,
}

impl PowerSums {
    fn new(spread: Spread) -> PowerSums {
        PowerSums { spread, counts: vec![], sums: Sums::default(), squares: Sums::default() }
    }

    fn add(&mut self, array: &ArrayRef, groups: &[usize], filter: Option<&BooleanArray>) -> Result<()> {
        self.sums.add(array, groups, filter)?;
        let mask = selection_mask(array.nulls(), filter);
        let mut rows = (0..groups.len()).filter(|row| mask.as_ref().is_none_or(|mask| mask.is_valid(*row)));
        if let Some(integers) = array.as_primitive_opt::<Int64Type>() {
            return rows.try_for_each(|row| {
                self.add_square(groups[row], Units { count: integers.value(row), scale: 0 })
            });
        }
        let values = Numerics::new(array, false)?;
        rows.try_for_each(|row| match units(values.view(row)) {
            Some(short) => self.add_square(groups[row], short),
            None => {
                let long = values.get(row)?;
                self.counts[groups[row]] += 1;
                self.squares.add_long(groups[row], &long.mul(&long)?)
            }
        })
    }

    fn add_square(&mut self, group: usize, Units { count, scale }: Units) -> Result<()> {
        self.counts[group] += 1;
        self.squares.add_units(group, i128::from(count).pow(2), 2 * scale)
    }

    fn merge(&mut self, states: &[ArrayRef], groups: &[usize]) -> Result<()> {
        let malformed = || SqlError::internal("state of an exact variance");
        let [counts, sums, squares] = states else { return Err(malformed()) };
        let counts = counts.as_primitive_opt::<Int64Type>().ok_or_else(malformed)?;
        groups.iter().zip(counts.values()).for_each(|(group, count)| self.counts[*group] += count);
        self.sums.add(sums, groups, None)?;
        self.squares.add(squares, groups, None)
    }

    fn finish(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let counts = emit_to.take_needed(&mut self.counts);
        let (sums, squares) = (self.sums.take(emit_to)?, self.squares.take(emit_to)?);
        let (sums, squares) = (Numerics::new(&sums, false)?, Numerics::new(&squares, false)?);
        let (mut results, mut valid) = (NumericBuilder::with_capacity(counts.len()), vec![]);
        for (group, count) in counts.into_iter().enumerate() {
            let result = match count {
                0 => None,
                _ => self.spread.of_sums(count, &sums.get(group)?, &squares.get(group)?)?,
            };
            valid.push(result.is_some());
            match result {
                Some(value) => results.push(&value),
                None => results.skip(),
            }
        }
        results.finish(Some(valid.into()))
    }
}

impl Grouped for PowerSums {
    fn resize(&mut self, groups: usize) {
        self.counts.resize(groups.max(self.counts.len()), 0);
        self.sums.resize(groups);
        self.squares.resize(groups);
    }
}

impl GroupsAccumulator for PowerSums {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.resize(total);
        self.add(&values[0], groups, filter).map_err(to_df)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        self.finish(emit_to).map_err(to_df)
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        let counts = Arc::new(Int64Array::from(emit_to.take_needed(&mut self.counts)));
        Ok(vec![counts, self.sums.evaluate(emit_to)?, self.squares.evaluate(emit_to)?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.resize(total);
        self.merge(states, groups).map_err(to_df)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> DfResult<Vec<ArrayRef>> {
        let (mut each, rows) = (PowerSums::new(self.spread), values[0].len());
        each.update_batch(values, &(0..rows).collect::<Vec<_>>(), filter, rows)?;
        each.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.counts.capacity() * size_of::<i64>() + self.sums.size() + self.squares.size()
    }
}
