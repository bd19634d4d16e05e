//! Pruning: which members of a family may have rows that a condition lets pass.

use crate::catalog::CatalogSnapshot;
use crate::expr::EvalContext;
use crate::ir::{Expr, FromIndex};
use crate::{Oid, Result};

/// Made when a statement is planned, asked each time that it runs: parameters and stable functions count.
#[derive(Debug)]
pub struct Pruning {
    table: Oid,
}

impl Pruning {
    /// `conjuncts` are over `range`, which is the family of `table`.
    pub(crate) fn new(_: &CatalogSnapshot, table: Oid, _: FromIndex, _: &[&Expr]) -> Result<Pruning> {
        Ok(Pruning { table })
    }

    /// The members that store rows and are not ruled out, in the order in which they are read.
    pub(crate) fn members(&self, eval: &EvalContext<'_>) -> Result<Vec<Oid>> {
        let family = eval.call.catalog.family(self.table).into_iter();
        Ok(family.filter(|member| member.partitioned.is_none()).map(|member| member.oid).collect())
    }
}
