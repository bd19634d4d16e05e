//! The writer's `EXECUTE` privilege on the functions in a table's stored expressions.

use sql_bind::bind::{ParamTypes, bind_expr_text};
use sql_catalog::catalog::stored_functions;
use sql_catalog::ir::Expr;
use sql_catalog::privilege::need::{functions_to_check, require_execute};
use sql_types::{Result, SqlState};

use super::RowCompiler;

impl RowCompiler<'_> {
    /// Fails with 42501 unless the role may call every function of an expression. Binding has checked those that it inlined.
    pub(super) fn require_calls(&self, stored: &Expr) -> Result<()> {
        let (catalog, role) = (&self.cx.catalog, self.cx.info.role);
        functions_to_check(catalog, stored).into_iter().try_for_each(|it| require_execute(catalog, role, it))
    }

    /// The same for the expressions of indexes. They are compiled once for all roles, so they are bound again here.
    pub(super) fn require_index_calls(&self) -> Result<()> {
        let (catalog, role) = (&self.cx.catalog, self.cx.info.role);
        let has_revoked_builtins = catalog.changed_builtins().next().is_some();
        for index in catalog.indexes_of(self.table.oid) {
            for text in index.columns.iter().filter_map(|key| key.expr.as_ref()).chain(&index.predicate) {
                stored_functions(text).try_for_each(|it| require_execute(catalog, role, it))?;
                if !has_revoked_builtins && stored_functions(text).next().is_none() {
                    continue;
                }
                let mut params = ParamTypes::declared(&[]);
                match bind_expr_text(&mut self.cx.bind_context(&mut params), text, Some(self.table), None) {
                    Ok(expr) => self.require_calls(&expr)?,
                    Err(denied) if denied.code() == SqlState::INSUFFICIENT_PRIVILEGE => {
                        return Err(denied.unplaced());
                    }
                    // The index does not use this session's search path.
                    Err(_) => {}
                }
            }
        }
        Ok(())
    }
}
