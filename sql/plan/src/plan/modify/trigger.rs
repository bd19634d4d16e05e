//! The triggers of a table, each with its WHEN: compiled over the row as it was, then the row as
//! it is to be.

use super::{ModifyPlan, RowExprs, TriggerPlan};
use crate::plan::QueryPlan;
use sql_bind::bind;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor, Trigger};
use sql_catalog::ir::expand::expand_ranges;
use sql_catalog::ir::{Expr, ExprKind, FromIndex, Query, TABLE_OID, rewrite};
use sql_catalog::privilege::need::functions_to_check;
use sql_syntax::words::TriggerTiming;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

impl ModifyPlan {
    /// Whether the target is a view, whose triggers run in place of the changes.
    pub fn is_instead(&self) -> bool {
        self.triggers.iter().any(|plan| plan.trigger.timing == TriggerTiming::InsteadOf)
    }
}

/// Those that run in the session, by name. Those INSTEAD OF a change keep it from happening even where they do not run.
pub fn plans(
    catalog: &CatalogSnapshot,
    table: &TableDescriptor,
    is_replica: bool,
) -> Result<Vec<Arc<TriggerPlan>>> {
    let mut triggers: Vec<&Trigger> = table
        .triggers
        .iter()
        .filter(|t| t.runs(is_replica) || t.timing == TriggerTiming::InsteadOf)
        .collect();
    triggers.sort_by(|a, b| a.name.cmp(&b.name));
    let plan = |trigger: &Trigger| {
        let body =
            catalog.function(trigger.function).map(|it| it.body.to_ascii_lowercase()).unwrap_or_default();
        let mut plan = TriggerPlan {
            trigger: trigger.clone(),
            condition: None,
            calls: vec![],
            reads_xmin: body.contains("xmin"),
            reads_tableoid: body.contains("tableoid"),
        };
        if let Some(text) = &trigger.condition {
            let query =
                bind::trigger_condition(catalog, table, text, &sql_syntax::expression(text)?, Oid::NONE)?;
            plan.calls = query.targets.iter().flat_map(|it| functions_to_check(catalog, &it.expr)).collect();
            plan.condition = Some(condition(catalog, table, query)?);
        }
        Ok(Arc::new(plan))
    };
    triggers.into_iter().map(plan).collect()
}

/// `query` comes from `bind::trigger_condition`.
pub fn condition(catalog: &CatalogSnapshot, table: &TableDescriptor, mut query: Query) -> Result<RowExprs> {
    bind::virtuals::expand_query(&mut query, catalog)?;
    expand_ranges(&mut query)?;
    rewrite::query(&mut query, 0, &mut |e, _| {
        match e.kind {
            ExprKind::Column(c) if c.column == TABLE_OID => e.kind = ExprKind::Const(Datum::Oid(table.oid)),
            ExprKind::Column(c) if c.column < 0 => {
                return Err(SqlError::not_built("this system column in the condition of a trigger"));
            }
            ExprKind::Column(c) if c.range == FromIndex(1) => {
                *e = Expr::column(FromIndex(0), c.column + table.columns.len() as i16, e.ty);
            }
            _ => {}
        }
        Ok(())
    })?;
    RowExprs::new(query.targets.into_iter().map(|target| target.expr).collect(), catalog, &QueryPlan::new)
}
