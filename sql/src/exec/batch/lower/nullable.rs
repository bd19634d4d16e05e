//! The side of an outer join whose rows may be missing.
//!
//! DataFusion takes a column that is constant on that side for constant behind the join, too, where it is null in rows
//! without a partner: it would not sort by it. So such a constant is the answer of a function that DataFusion cannot
//! look into.

use crate::Result;
use crate::resources::error::from_df;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, Result as DfResult};
use datafusion::logical_expr::{
    ColumnarValue, Distinct, Expr, LogicalPlan, LogicalPlanBuilder, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility,
};
use datafusion::scalar::ScalarValue;

/// The same rows, whose constant columns are not known to be constant.
pub(super) fn without_constants(plan: LogicalPlan) -> Result<LogicalPlan> {
    let columns = plan.schema().columns();
    let constants: Vec<Option<ScalarValue>> = columns.iter().map(|column| constant(&plan, column)).collect();
    if constants.iter().all(Option::is_none) {
        return Ok(plan);
    }
    let exprs = columns.into_iter().zip(constants).map(|(column, value)| match value {
        Some(value) => ScalarUDF::new_from_impl(Hidden::new(value)).call(vec![]).alias(column.name),
        None => Expr::Column(column),
    });
    let exprs: Vec<Expr> = exprs.collect();
    LogicalPlanBuilder::from(plan).project(exprs).and_then(LogicalPlanBuilder::build).map_err(from_df)
}

/// The one value of a column.
fn constant(plan: &LogicalPlan, column: &Column) -> Option<ScalarValue> {
    match plan {
        LogicalPlan::Projection(projection) => {
            let at = projection.schema.index_of_column(column).ok()?;
            value_of(projection.expr.get(at)?, &projection.input)
        }
        LogicalPlan::Aggregate(aggregate) => {
            let at = aggregate.schema.index_of_column(column).ok()?;
            value_of(aggregate.group_expr.get(at)?, &aggregate.input)
        }
        LogicalPlan::Filter(filter) => constant(&filter.input, column),
        LogicalPlan::Sort(sort) => constant(&sort.input, column),
        LogicalPlan::Limit(limit) => constant(&limit.input, column),
        LogicalPlan::Distinct(Distinct::All(input)) => constant(input, column),
        LogicalPlan::Join(join) => {
            let sides = [&join.left, &join.right];
            sides
                .into_iter()
                .find(|side| side.schema().has_column(column))
                .and_then(|side| constant(side, column))
        }
        _ => None,
    }
}

fn value_of(expr: &Expr, input: &LogicalPlan) -> Option<ScalarValue> {
    match expr {
        Expr::Alias(alias) => value_of(&alias.expr, input),
        Expr::Literal(value, _) => Some(value.clone()),
        Expr::Column(column) => constant(input, column),
        _ => None,
    }
}

/// Answers its value.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Hidden {
    value: ScalarValue,
    signature: Signature,
}

impl Hidden {
    fn new(value: ScalarValue) -> Hidden {
        // What is volatile is not computed while planning.
        Hidden { value, signature: Signature::nullary(Volatility::Volatile) }
    }
}

impl ScalarUDFImpl for Hidden {
    fn name(&self) -> &str {
        "constant"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(self.value.data_type())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        Ok(ColumnarValue::Scalar(self.value.clone()))
    }
}
