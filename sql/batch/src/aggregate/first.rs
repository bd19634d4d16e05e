//! The first value of each group: what a group carries along beside its keys.
//!
//! The new groups of a batch get the next numbers, so their values are appended. Among themselves they are numbered in
//! any order: keys whose hashes collide come last.

use crate::column::arrow_type;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, UInt32Array, new_empty_array};
use datafusion::arrow::compute::{concat, take};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use sql_runtime::resources::error::to_df;
use sql_types::Oid;
use sql_types::SqlError;
use sql_types::types::TypeRef;
use std::sync::Arc;

/// The function for a column of type `ty`.
pub(crate) fn first(ty: TypeRef) -> AggregateUDF {
    AggregateUDF::new_from_impl(First {
        ty: ty.oid,
        returns: arrow_type(ty.oid),
        signature: Signature::any(1, Volatility::Immutable),
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct First {
    pub(super) ty: Oid,
    returns: DataType,
    signature: Signature,
}

impl AggregateUDFImpl for First {
    fn name(&self) -> &str {
        "first"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(self.returns.clone())
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn Accumulator>> {
        Err(to_df(SqlError::internal("a column carried along without GROUP BY")))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs<'_>) -> DfResult<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Firsts::new(&self.returns)))
    }
}

struct Firsts {
    ty: DataType,
    /// Values of the groups in their order.
    parts: Vec<ArrayRef>,
    groups: usize,
    bytes: usize,
}

impl Firsts {
    fn new(ty: &DataType) -> Firsts {
        Firsts { ty: ty.clone(), parts: vec![], groups: 0, bytes: 0 }
    }

    fn push(&mut self, part: ArrayRef) {
        self.groups += part.len();
        self.bytes += part.get_array_memory_size();
        self.parts.push(part);
    }
}

/// The array without the buffers of the batch that it was taken from.
fn detached(array: ArrayRef) -> ArrayRef {
    match array.data_type() {
        DataType::Utf8View => Arc::new(array.as_string_view().gc()),
        DataType::BinaryView => Arc::new(array.as_binary_view().gc()),
        _ => array,
    }
}

impl GroupsAccumulator for Firsts {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        _: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        let mut rows = vec![0; total - self.groups];
        for (row, group) in group_indices.iter().enumerate().rev() {
            if let Some(new) = group.checked_sub(self.groups) {
                rows[new] = row as u32;
            }
        }
        if !rows.is_empty() {
            self.push(detached(take(&values[0], &UInt32Array::from(rows), None)?));
        }
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        let parts: Vec<&dyn Array> = self.parts.iter().map(|part| &**part).collect();
        let all = match parts.is_empty() {
            true => new_empty_array(&self.ty),
            false => concat(&parts)?,
        };
        (self.parts, self.groups, self.bytes) = (vec![], 0, 0);
        match emit_to {
            EmitTo::All => Ok(all),
            EmitTo::First(n) => {
                self.push(detached(all.slice(n, all.len() - n)));
                Ok(all.slice(0, n))
            }
        }
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        Ok(vec![self.evaluate(emit_to)?])
    }

    fn merge_batch(&mut self, values: &[ArrayRef], group_indices: &[usize], total: usize) -> DfResult<()> {
        self.update_batch(values, group_indices, None, total)
    }

    fn convert_to_state(&self, values: &[ArrayRef], _: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        Ok(values.to_vec())
    }

    fn size(&self) -> usize {
        self.bytes
    }
}
