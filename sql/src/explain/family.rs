//! A partition tree in the row executor's plans: the child tables that are read, under Append.

use super::row::{limited, table};
use crate::exec::access::ExecContext;
use crate::expr::{CallContext, EvalContext};
use crate::ir::{FromEntry, Query};
use crate::plan::explain::append::{append, member_alias};
use crate::plan::explain::{ExplainPlan, Node};
use crate::plan::{FamilyRead, FamilySelect, Pruning};
use crate::types::Datum;
use crate::{Oid, Result, SqlError};

pub(super) fn select(
    explain: &ExplainPlan,
    family: &FamilySelect,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let catalog = &explain.plan.catalog;
    let node = members(explain, &family.pruning, family.alias(), params, cx, |member, alias, cx| {
        let (select, query) = (family.member(member, catalog)?, family.query_of(member, catalog)?);
        let read = select.read.as_ref().ok_or_else(|| SqlError::internal("a member that is not read"))?;
        table(explain, read, Some(&named(query, alias)), params, cx)
    })?;
    limited(explain, (&family.model.limit, &family.model.offset), node, params, cx)
}

/// An item of a nested loop; `step` is the item alone. `row` begins with the statement's parameters.
pub(super) fn item(
    explain: &ExplainPlan,
    family: &FamilyRead,
    step: &Query,
    row: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Node> {
    let alias = step.ranges.first().map_or("", |entry| &entry.alias);
    let params = &row[..explain.plan.params.len().min(row.len())];
    members(explain, &family.pruning, alias, params, cx, |member, alias, cx| {
        let member = family.member(member, &explain.plan.catalog)?;
        let query = Query { filter: member.filter.clone(), ranges: step.ranges.clone(), ..Query::default() };
        table(explain, &member.read, Some(&named(query, alias)), row, cx)
    })
}

/// `read` gives the step of a child table under an alias.
fn members(
    explain: &ExplainPlan,
    pruning: &Pruning,
    alias: &str,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    mut read: impl FnMut(Oid, String, &mut ExecContext<'_>) -> Result<Node>,
) -> Result<Node> {
    let eval = EvalContext { call: CallContext::new(cx.info, &explain.plan.catalog), params };
    let (planned, found) = (pruning.planned_members(&eval)?.len(), pruning.members(&eval)?);
    let steps =
        found.iter().enumerate().map(|(at, member)| read(*member, member_alias(alias, at, planned), cx));
    Ok(append(steps.collect::<Result<_>>()?, planned.saturating_sub(found.len())))
}

fn named(mut query: Query, alias: String) -> Query {
    if let Some(FromEntry { alias: own, .. }) = query.ranges.first_mut() {
        *own = alias;
    }
    query
}
