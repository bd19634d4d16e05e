//! The statistics of the expressions that a table's indexes hold.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, ExprKind, rewrite};
use sql_catalog::statistics::ExpressionStatistics;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::{IndexSource, TableCodec};
use sql_state::info::SessionInfo;
use sql_types::{Oid, Result};

use super::column::column_statistics;
use super::sample::SampledRow;

pub(super) fn calls_user_function(expr: &Expr) -> bool {
    rewrite::any(expr, &|e| matches!(e.kind, ExprKind::Call { function, .. } if function >= Oid::FIRST_USER))
}

/// Left out are partial indexes, whose expressions may fail for other rows, and user-defined functions, which need a role.
pub(super) fn expression_statistics(
    codec: &TableCodec,
    catalog: &CatalogSnapshot,
    sample: &[SampledRow],
    rows: u64,
) -> Vec<ExpressionStatistics> {
    let info = SessionInfo::neutral();
    let eval = EvalContext { call: CallContext::new(&info, catalog), params: &[] };
    let mut all = vec![];
    for index in codec.indexes.iter().filter(|index| index.predicate.is_none() && !sample.is_empty()) {
        for (place, part) in index.parts.iter().enumerate() {
            let IndexSource::Expression(expr) = &part.source else { continue };
            if expr.bound.as_collation_key().is_some() || calls_user_function(&expr.bound) {
                continue;
            }
            let computed = |row: &SampledRow| {
                Ok(SampledRow {
                    values: vec![expr.compiled.eval(&eval, &row.values)?],
                    repeats: vec![],
                    ..*row
                })
            };
            // An index that is being built may be about to fail on such a row.
            if let Ok(computed) = sample.iter().map(computed).collect::<Result<Vec<_>>>() {
                let values = column_statistics(part.ty, 0, &computed, rows);
                all.push(ExpressionStatistics { index: index.oid.0, place, values });
            }
        }
    }
    all
}
