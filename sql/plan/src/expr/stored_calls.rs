//! The functions that a domain's check or a partition key calls. No statement names them, so each evaluation checks EXECUTE.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::Expr;
use sql_catalog::privilege::need::{functions_to_check, require_execute};
use sql_types::{Oid, Result};

use super::EvalContext;

#[derive(Debug, Default)]
pub(crate) struct StoredCalls(Vec<Oid>);

impl StoredCalls {
    pub(crate) fn of(stored: &Expr, catalog: &CatalogSnapshot) -> StoredCalls {
        StoredCalls(functions_to_check(catalog, stored))
    }

    /// The server's own work has no role.
    pub(crate) fn require(&self, eval: &EvalContext<'_>) -> Result<()> {
        let role = eval.call.session.role;
        let mut checked = self.0.iter().filter(|_| role != Oid::NONE);
        checked.try_for_each(|function| require_execute(eval.call.catalog, role, *function))
    }
}
