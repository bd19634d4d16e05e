//! What policies and the check options of views require of a row.

use sql_catalog::ir::{CheckedRow, RowCheck};
use sql_types::Result;

use super::by_query::expanded_after;
use super::{RowCompiler, RowExprs};

/// One check, ready to run.
#[derive(Debug)]
pub struct RowCheckPlan {
    pub row: CheckedRow,
    /// The view or the policy that the error names.
    pub name: Option<String>,
    /// A single expression over the table's row.
    pub condition: RowExprs,
}

impl RowCompiler<'_> {
    pub(super) fn row_checks(&self) -> Result<Vec<RowCheckPlan>> {
        let plan = |check: &RowCheck| {
            let condition = self.row_exprs(expanded_after(self.modify, vec![check.condition.clone()])?)?;
            Ok(RowCheckPlan { row: check.row, name: check.name.clone(), condition })
        };
        self.modify.row_checks.iter().map(plan).collect()
    }
}
