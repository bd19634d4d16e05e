//! The inner joins of one FROM, in the order that the planner chose.

use super::{Lowerer, Rel};
use datafusion::logical_expr::JoinType;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromItem, JoinKind, Query};
use sql_plan::plan::{Estimator, ItemSizes, JoinNode, JoinTree, Sizes};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError};

impl Lowerer {
    pub(super) fn estimating<R>(&self, plan: impl FnOnce(&Estimator<'_>) -> R) -> R {
        let sizes = Sizes { store: &self.env.session.node.statistics, view: &self.env.view };
        plan(&Estimator { sizes, eval: &self.env.eval(&self.client) })
    }

    /// Joins all items, and takes the conjuncts that became join conditions. `None`: there is no item.
    pub(super) fn join_tree(
        &mut self,
        (items, rels): (&[&FromItem], Vec<Rel>),
        query: &Query,
        conjuncts: &mut Vec<Expr>,
        tables: &ItemSizes,
    ) -> Result<Option<Rel>> {
        let tree = self.estimating(|estimator| {
            JoinTree::plan(estimator, (query, self.statement), items, tables, conjuncts)
        })?;
        let mut inputs: Vec<Option<Rel>> = rels.into_iter().map(Some).collect();
        for node in tree.nodes {
            let mut take =
                |at: usize| inputs[at].take().ok_or_else(|| SqlError::internal("an input of two joins"));
            let joined = match node {
                JoinNode::Semi { outer, inner } => {
                    self.semi_join(take(outer)?, *inner, JoinType::LeftSemi)?
                }
                JoinNode::Inner { build, probe, conditions, keys, rows } => {
                    let on = (!conditions.is_empty())
                        .then(|| Expr::new(ExprKind::And(conditions), TypeRef::of(Oid::BOOL)));
                    let joined = self.join(take(build)?, take(probe)?, JoinKind::Inner, on.as_ref())?;
                    let name = |column: ColumnRef| joined.scope.get(column).ok().map(|it| &it.column.name);
                    for (a, b) in keys.into_iter().filter_map(|[a, b]| name(a).zip(name(b))) {
                        self.env.notes.note_join(a, b, rows);
                    }
                    joined
                }
            };
            inputs.push(Some(joined));
        }
        Ok(inputs.pop().flatten())
    }
}
