//! Evaluates the source of a column's value in a new row.

use sql_plan::expr::EvalContext;
use sql_plan::plan::ColumnSource;
use sql_runtime::access::ExecContext;
use sql_runtime::access::sequence::{fetch_for_row, next_value};
use sql_types::types::Datum;
use sql_types::{Result, SqlError};

use super::integer_of;

/// The value of one column. `input` is what the statement gives, `row` the row as far as it is known.
pub async fn column_value(
    cx: &ExecContext<'_>,
    eval: &EvalContext<'_>,
    source: &ColumnSource,
    input: &[Datum],
    row: &[Datum],
) -> Result<Datum> {
    match source {
        ColumnSource::Input(i) => {
            input.get(*i).cloned().ok_or_else(|| SqlError::internal("a row's source has too few columns"))
        }
        ColumnSource::Expr(expr) => expr.eval(eval, row),
        ColumnSource::WithSequences { expr, sequences } => {
            fetch_for_row(cx, eval, sequences, row).await?;
            expr.eval(eval, row)
        }
        ColumnSource::Steps(_) => {
            Err(SqlError::internal("an expression with steps outside of its statement"))
        }
        ColumnSource::Sequence { sequence, ty } => {
            let descriptor = eval.call.catalog.sequence(*sequence);
            let descriptor =
                descriptor.ok_or_else(|| SqlError::internal("default of a sequence that does not exist"))?;
            let value = next_value(cx, eval.call.catalog, descriptor).await?;
            cx.info.sequences.record(*sequence, value);
            integer_of(ty.oid, value)
        }
    }
}
