//! Subqueries that run before a modification: `plan::modify::first`.

use sql_plan::plan::{First, Plan};
use sql_runtime::access::{AllRows, ExecContext};
use sql_types::Result;
use sql_types::types::Datum;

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
    for (key, select) in &first.queries {
        let (mut state, mut found) = (SelectState::default(), AllRows::default());
        select::run(&mut state, plan, select, params, cx, key.max_rows(), &mut found).await?;
        all_params.push(key.result(found.0.into_iter().filter_map(|mut row| row.pop()).collect())?);
    }
    Ok(all_params)
}
