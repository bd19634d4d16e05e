//! ALTER COLUMN … SET EXPRESSION.

use sql_catalog::catalog::{Descriptor, TableDescriptor};
use sql_plan::plan::{self, PlanContext};
use sql_runtime::access::{ExecContext, Steps};
use sql_types::Result;

use super::{position, settle_generated, unfit};
use crate::ddl::{change, partition, partition_tree, retype, rewrite, stored};

/// Recomputes a stored column in every row, and checks the constraints over it.
pub(super) async fn set(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    name: &str,
    value: &sqlparser::ast::Expr,
    only: bool,
) -> Result<()> {
    let relations = partition_tree::relations(cx, table.oid, only);
    let text = if relations.len() > 1 {
        stored::for_children(cx, table, &value.to_string())?
    } else {
        value.to_string()
    };
    cx.txn.steps = Steps::One;
    let mut rewritten = vec![];
    for oid in relations {
        let mut relation = partition_tree::take(cx, oid).await?;
        let at = position(&relation, name)?;
        if relation.columns[at].generated.replace(text.clone()).is_none() {
            return Err(unfit(format!(
                "column \"{name}\" of relation \"{}\" is not a generated column",
                relation.name
            )));
        }
        let above =
            cx.txn.catalog().snapshot().partitioned_above(&relation).map(|it| it.oid).collect::<Vec<_>>();
        above.into_iter().try_for_each(|parent| partition::reject_key_column(cx, parent, name, "alter"))?;
        settle_generated(&mut relation, at, cx)?;
        let old = rewrite::codec(cx, oid)?;
        change::replace(cx, Descriptor::Table(relation.clone())).await?;
        rewritten.push((oid, at));
        if relation.columns[at].is_computed_on_read {
            if relation.columns[at].not_null {
                rewrite::reject_nulls(cx, &relation, at).await?;
            }
            continue;
        }
        let plans = PlanContext { catalog: cx.txn.catalog().shared().clone(), info: cx.info.clone() };
        let source = plan::source_of_column(&plans, oid, at)?;
        rewrite::rewrite_rows(cx, &old, relation, &[(at, source.into())]).await?;
    }
    for (oid, at) in rewritten {
        retype::recheck_rows(cx, oid, &[at]).await?;
    }
    Ok(())
}
