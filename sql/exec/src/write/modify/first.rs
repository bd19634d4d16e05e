//! Subqueries that run before a modification: `plan::modify::first`.

use sql_plan::plan::{First, Plan};
use sql_runtime::access::{AllRows, ExecContext};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

use crate::row::select::{self, SelectState};

/// The parameters of the statement with the results behind them.
pub(super) async fn evaluate(
    first: &First,
    plan: &Plan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Datum>> {
    let mut all_params = params.to_vec();
    all_params.resize(first.params, Datum::Null);
    for query in &first.queries {
        let (mut state, mut found) = (SelectState::default(), AllRows::default());
        // One row more than there may be shows that there are too many.
        let max = if query.all.is_some() { None } else { Some(2) };
        select::run(&mut state, plan, &query.select, params, cx, max, &mut found).await?;
        let mut values = found.0.into_iter().filter_map(|mut row| row.pop());
        all_params.push(match query.all {
            Some(ty) => Datum::array(ty, values.collect()),
            None => {
                let value = values.next().unwrap_or(Datum::Null);
                if values.next().is_some() {
                    let message = "more than one row returned by a subquery used as an expression";
                    return Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message));
                }
                value
            }
        });
    }
    Ok(all_params)
}
