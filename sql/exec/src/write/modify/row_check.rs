//! What policies, the check options of views and checks that run statements require of a row.

use sql_catalog::ir::CheckedRow;
use sql_plan::plan::RowCheckPlan;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};

use super::ModifyExecutor;
use crate::write::constraint::{check_violation, generate, with_row};

impl ModifyExecutor<'_, '_> {
    /// Whether a view wants to see each row when it has been written.
    pub(super) fn checks_written(&self) -> bool {
        self.statement.row_checks.iter().any(|check| check.row == CheckedRow::Written)
    }

    /// As `check_row`, for a row whose generated columns have no values yet.
    pub(super) async fn check_new_row(&mut self, row: CheckedRow, values: &mut [Datum]) -> Result<()> {
        if self.statement.row_checks.is_empty() {
            return Ok(());
        }
        generate(self.modify, &self.eval, values, |_| true)?;
        self.check_row(row, values).await
    }

    /// The CHECK constraints that `complete_row` cannot evaluate.
    pub(super) async fn run_calling_checks(&mut self, values: &[Datum]) -> Result<()> {
        for (name, check) in &self.modify.calling_checks {
            if let [Datum::Bool(false)] = Box::pin(self.row_values(check, values)).await?[..] {
                return Err(check_violation(self.written(), &self.eval, name, values));
            }
        }
        Ok(())
    }

    /// Fails unless the row meets all checks of its kind; null does not count as met.
    pub(super) async fn check_row(&mut self, row: CheckedRow, values: &[Datum]) -> Result<()> {
        let modify = self.statement;
        for check in modify.row_checks.iter().filter(|check| check.row == row) {
            let named = self.written().as_named(values);
            if !Box::pin(self.holds(&check.condition, &named)).await? {
                return Err(self.rejected(check, values));
            }
        }
        Ok(())
    }

    fn rejected(&self, check: &RowCheckPlan, values: &[Datum]) -> SqlError {
        let name = check.name.as_ref().map_or_else(String::new, |name| format!(" \"{name}\""));
        let (row, part) = match check.row {
            CheckedRow::Written => {
                let message = format!("new row violates check option for view{name}");
                let error = SqlError::new(SqlState::WITH_CHECK_OPTION_VIOLATION, message);
                return with_row(error, self.written(), &self.eval, values);
            }
            CheckedRow::Inserted | CheckedRow::Updated => ("new", ""),
            CheckedRow::Conflicting => ("new", " (USING expression)"),
            CheckedRow::MatchedToUpdate | CheckedRow::MatchedToDelete => ("target", " (USING expression)"),
        };
        let table = &self.statement.codec.table.name;
        let message =
            format!("{row} row violates row-level security policy{name}{part} for table \"{table}\"");
        SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
    }
}
