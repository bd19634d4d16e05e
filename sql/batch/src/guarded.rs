//! Predicates that guard other expressions, over columns: an operand is computed only for the rows that reach it, so that `x <>
//! 0 AND 1 / x > 2` cannot fail.
//!
//! To DataFusion the whole is one function of the columns that it reads. Its optimizer would turn a CASE into AND and
//! OR, whose operands it computes for all rows, in any order.

use super::column::arrow_type;
use super::slice::test_in_slices;
use datafusion::arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, new_empty_array};
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::{and_kleene, is_null, or_kleene};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{Column, DFSchema, Result as DfResult};
use datafusion::logical_expr::execution_props::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr};
use sql_runtime::resources::cancellable;
use sql_runtime::resources::error::{from_df, to_df};
use sql_types::{Oid, Result, interrupt};
use std::sync::Arc;

/// How the operands give a value, from left to right. One operand alone gives its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Chain {
    And,
    Or,
    Coalesce,
}

/// A chain of at least one operand, over at least one column.
pub(super) fn guarded(
    chain: Chain,
    operands: &[Expr],
    columns: Vec<(Column, Oid)>,
    returns: Oid,
) -> Result<Expr> {
    let (properties, context) = (ExecutionProps::new(), PhysicalPlanningContext::default());
    let typed = columns.iter().map(|(column, ty)| (column.name.clone(), *ty)).collect();
    let function = Guarded::function(chain, typed, returns, |schema| {
        let named = DFSchema::try_from(schema.clone())?;
        let physical = |operand: &Expr| {
            cancellable::checkpoint();
            create_physical_expr(operand, &named, &properties, &context)
        };
        operands.iter().map(physical).collect()
    });
    let args = columns.into_iter().map(|(column, _)| Expr::Column(column));
    Ok(function.map_err(from_df)?.call(args.collect()))
}

#[derive(Debug)]
pub(super) struct Guarded {
    /// Identifies the expression within the process.
    name: String,
    pub(super) chain: Chain,
    pub(super) operands: Vec<Arc<dyn PhysicalExpr>>,
    pub(super) columns: Vec<(String, Oid)>,
    schema: SchemaRef,
    pub(super) returns: Oid,
    signature: Signature,
}

impl Guarded {
    /// `operands` makes them for the schema of `columns`.
    pub(super) fn function(
        chain: Chain,
        columns: Vec<(String, Oid)>,
        returns: Oid,
        operands: impl FnOnce(&SchemaRef) -> DfResult<Vec<Arc<dyn PhysicalExpr>>>,
    ) -> DfResult<ScalarUDF> {
        let fields = columns.iter().map(|(name, ty)| Field::new(name, arrow_type(*ty), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        Ok(ScalarUDF::new_from_impl(Guarded {
            name: format!("guarded{}", super::scalar::next_id()),
            chain,
            operands: operands(&schema)?,
            signature: Signature::any(columns.len(), Volatility::Immutable),
            columns,
            schema,
            returns,
        }))
    }
}

impl Chain {
    /// The rows whose value the next operand may still change.
    fn open_rows(self, so_far: &ArrayRef) -> DfResult<BooleanArray> {
        let open = match self {
            Chain::Coalesce => return Ok(is_null(so_far)?),
            Chain::And => as_boolean_array(so_far)?.values().clone(),
            Chain::Or => !as_boolean_array(so_far)?.values(),
        };
        Ok(match so_far.nulls() {
            Some(nulls) => (&open | &!nulls.inner()).into(),
            None => open.into(),
        })
    }

    fn combine(self, so_far: &ArrayRef, open: &BooleanArray, next: &ArrayRef) -> DfResult<ArrayRef> {
        Ok(match self {
            Chain::And => Arc::new(and_kleene(as_boolean_array(so_far)?, as_boolean_array(next)?)?),
            Chain::Or => Arc::new(or_kleene(as_boolean_array(so_far)?, as_boolean_array(next)?)?),
            Chain::Coalesce => zip(open, next, so_far)?,
        })
    }
}

impl PartialEq for Guarded {
    fn eq(&self, other: &Guarded) -> bool {
        self.name == other.name
    }
}

impl Eq for Guarded {}

impl std::hash::Hash for Guarded {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for Guarded {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(arrow_type(self.returns))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let rows = args.number_rows;
        let Some((first, others)) = self.operands.split_first().filter(|_| rows > 0) else {
            return Ok(ColumnarValue::Array(new_empty_array(&arrow_type(self.returns))));
        };
        let columns = args.args.into_iter().map(|arg| arg.into_array(rows)).collect::<DfResult<_>>()?;
        let batch = RecordBatch::try_new(self.schema.clone(), columns)?;
        let evaluate = |batch: &RecordBatch| -> DfResult<ArrayRef> {
            let rows = batch.num_rows();
            let mut value = first.evaluate(batch)?.into_array(rows)?;
            for operand in others {
                interrupt::check(rows).map_err(to_df)?;
                let open = self.chain.open_rows(&value)?;
                if open.true_count() == 0 {
                    break;
                }
                let next = operand.evaluate_selection(batch, &open)?.into_array(rows)?;
                value = self.chain.combine(&value, &open, &next)?;
            }
            Ok(value)
        };
        let value =
            if self.returns == Oid::BOOL { test_in_slices(&batch, evaluate)? } else { evaluate(&batch)? };
        Ok(ColumnarValue::Array(value))
    }
}
