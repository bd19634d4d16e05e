//! The batch executor's joins visit every pair of rows with equal keys, also where one match is enough. So an inner side with many
//! duplicates is made distinct. If other conditions need all its rows, it runs as a subplan, which stops at the first match.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Distinct, Expr, ExprKind};
use sql_types::Result;

use super::{Decorrelated, inner_operand, only_filters};
use crate::plan::Estimator;
use crate::plan::cost::{BATCH_APPLY, BATCH_PAIR};
use crate::plan::nested::sides;

/// With so many rows for each key, the groups are few and cheap to find.
const MIN_DUPLICATES: f64 = 100.0;

impl Decorrelated {
    /// Whether a condition is an equality between a value of the subquery alone and one that reads nothing of it.
    pub(in crate::plan) fn is_key(condition: &Expr, catalog: &CatalogSnapshot) -> bool {
        sides(condition, catalog).is_some()
            && matches!(&condition.kind, ExprKind::Call { args, .. } if inner_operand(args).is_some())
    }

    /// Whether a join in the batch executor costs less than a run of the subquery for each outer row.
    pub fn is_worth_joining(&self, estimator: &Estimator<'_>) -> Result<bool> {
        Ok(self.has_only_keys(estimator) || self.rows_per_key(estimator)? * BATCH_PAIR < BATCH_APPLY)
    }

    /// Returns the same join, with only the distinct keys as its inner side if they repeat much.
    pub fn deduplicated(self, estimator: &Estimator<'_>) -> Result<Decorrelated> {
        let repeats = self.has_only_keys(estimator) && self.rows_per_key(estimator)? >= MIN_DUPLICATES;
        Ok(if repeats { self.distinct_keys(estimator) } else { self })
    }

    fn has_only_keys(&self, estimator: &Estimator<'_>) -> bool {
        self.conditions.iter().all(|e| Decorrelated::is_key(e, estimator.eval.call.catalog))
    }

    /// The join by the keys alone.
    fn distinct_keys(&self, estimator: &Estimator<'_>) -> Decorrelated {
        let mut keys = self.clone();
        keys.conditions.retain(|e| Decorrelated::is_key(e, estimator.eval.call.catalog));
        keys.output_operands();
        keys.query.distinct = Distinct::All;
        keys
    }

    /// 1 if nothing is known, or DISTINCT cannot be added.
    fn rows_per_key(&self, estimator: &Estimator<'_>) -> Result<f64> {
        let query = &self.query;
        let is_plain = only_filters(query)
            && query.limit.is_none()
            && query.order_by.is_empty()
            && query.locking.is_empty();
        let size = if is_plain { estimator.size_of_query(query, 0)? } else { None };
        let Some(rows) = size.map(|size| size.all).filter(|rows| *rows >= MIN_DUPLICATES) else {
            return Ok(1.0);
        };
        let keys = self.distinct_keys(estimator);
        if keys.conditions.is_empty() {
            return Ok(rows);
        }
        Ok(estimator.size_of_query(&keys.query, 0)?.map_or(1.0, |distinct| rows / distinct.all))
    }
}
