//! GROUPING SETS, ROLLUP, CUBE: every row joins the groups of every set, with the set's number as one
//! more key and nulls for the keys that the set leaves out.

use super::{Lowerer, Rel};
use crate::leaf::PlanColumn;
use crate::unary::Work;
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlanBuilder};
use sql_catalog::ir::rewrite::{self, fingerprint};
use sql_catalog::ir::{Expr, ExprKind, Query};
use sql_runtime::resources::error::from_df;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

impl Lowerer {
    /// Repeats the rows for every set. `keys` become the repeated rows' keys, the set's number last. Returns the column that is
    /// false in the row that represents an empty input: `GROUP BY ()` has a group without rows too.
    pub(super) fn grouping_sets(
        &mut self,
        rel: &mut Rel,
        keys: &mut Vec<Expr>,
        sets: &[Vec<u32>],
    ) -> Result<Option<Expr>> {
        let mut projected: Vec<DfExpr> =
            rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        let mut reads = vec![];
        for key in &*keys {
            let name = self.name("g");
            projected.push(self.expr(key, &rel.scope)?.alias(&name));
            reads.push((Column::from_name(name), key.ty.oid));
        }
        let column = |ty| PlanColumn { name: self.name("g"), ty };
        let mut added: Vec<PlanColumn> = keys.iter().map(|key| column(key.ty)).collect();
        added.push(column(TypeRef::of(Oid::INT4)));
        added.push(column(TypeRef::of(Oid::BOOL)));
        let selected = |set: &Vec<u32>| (0..keys.len() as u32).map(|key| set.contains(&key)).collect();
        let work = Work::GroupingSets(sets.iter().map(selected).collect());
        let builder = LogicalPlanBuilder::from(rel.plan.clone()).project(projected).map_err(from_df)?;
        let builder = self.unary(builder, work, reads, added.clone())?;
        rel.plan = builder.build().map_err(from_df)?;
        let mut made: Vec<Expr> = added.iter().map(|c| self.made(&c.name, c.ty, &mut rel.scope)).collect();
        let real = made.pop().filter(|_| sets.iter().any(Vec::is_empty));
        *keys = made;
        Ok(real)
    }
}

/// A key is recognized by its expression, after parameters have become values. `a + $1` and `a + $2` must stay two keys if these
/// are equal. So the nth key, if it has a parameter, becomes `coalesce(key, NULL, …)` with n nulls, wherever the query has it.
pub(super) fn keep_keys_apart(query: &mut Query) -> Result<()> {
    let needs_mark =
        |key: &Expr| rewrite::any(key, &|e| matches!(e.kind, ExprKind::Param(_))) && !key.returns_set();
    if query.grouping_sets.is_none() || query.group_by.len() < 2 || !query.group_by.iter().any(needs_mark) {
        return Ok(());
    }
    let mut marked = vec![];
    for (at, key) in query.group_by.iter_mut().enumerate() {
        let print = fingerprint(key)?;
        if needs_mark(key) {
            let nulls = std::iter::repeat_n(Expr::constant(Datum::Null, key.ty), at + 1);
            key.kind = ExprKind::Coalesce(std::iter::once(key.clone()).chain(nulls).collect());
        }
        marked.push((print, key.clone()));
    }
    query.for_each_output(&mut |output| {
        rewrite::replace(output, &mut |e| {
            if let ExprKind::Aggregate(_) = e.kind {
                return Ok(Some(e.clone()));
            }
            let print = fingerprint(e)?;
            Ok(marked.iter().find(|(known, _)| *known == print).map(|(_, key)| key.clone()))
        })
    })
}
