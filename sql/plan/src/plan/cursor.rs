//! The plan of a declared cursor. Behind its columns each row has the storage keys of the rows that it was made of: WHERE
//! CURRENT OF finds them by these.

use super::choose::{Reader, plan_query};
use super::{CostClass, Plan, PlanContext, PlanKind, locks_of};
use sql_bind::bind::{self, ParamTypes};
use sql_catalog::catalog::Descriptor;
use sql_catalog::ir::{Bound, Distinct, FromIndex, FromKind, Query, ROW_KEY, Target};
use sql_syntax::Statement;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};
use std::sync::Arc;

/// The plan, and the tables whose keys it adds. `None`: the rows of the query are not those of tables.
pub fn prepare_cursor(
    cx: &PlanContext,
    statement: &Statement,
    mut types: ParamTypes,
) -> Result<Option<(Arc<Plan>, Vec<Oid>)>> {
    let bound = sql_types::interrupt::abortable(|| bind::bind(&mut cx.bind_context(&mut types), statement))?;
    let locks = locks_of(&bound);
    let Bound::Query(mut query) = bound else { return Ok(None) };
    let tables = tables_of(&query);
    if tables.is_empty() {
        return Ok(None);
    }
    bind::virtuals::expand_query(&mut query, &cx.catalog)?;
    let mut kind = plan_query(cx, query.clone(), Reader::Cursor)?;
    // A cursor may read its rows again, and must find them in the same order: it stays in the row executor.
    // It shows one key, also if an unused join with a second table has been removed.
    if let (PlanKind::Select(select), [_]) = (&mut kind, &tables[..]) {
        (select.shows_key, select.otherwise) = (true, None);
    } else if let (PlanKind::PartitionTree(partition_tree), [_]) = (&mut kind, &tables[..]) {
        (partition_tree.model.shows_key, partition_tree.model.otherwise) = (true, None);
    } else {
        tables.iter().for_each(|(range, _)| add_key(&mut query, *range));
        kind = plan_query(cx, query, Reader::Cursor)?;
    }
    let (catalog, role) = (cx.catalog.clone(), cx.info.role);
    let plan = Plan {
        params: types.types().to_vec(),
        columns: None,
        kind,
        catalog,
        role,
        locks,
        cost_class: CostClass::Any,
        follower_safe: None,
        shows_snapshot: false,
        only_reads: false,
    };
    Ok(Some((Arc::new(plan), tables.into_iter().map(|(_, table)| table).collect())))
}

fn add_key(query: &mut Query, range: FromIndex) {
    let key = query.system_column(range, ROW_KEY, TypeRef::of(Oid::BYTEA));
    query.targets.push(Target::of(key));
}

/// The tables of a query whose rows are theirs: one, or several if it locks them.
fn tables_of(query: &Query) -> Vec<(FromIndex, Oid)> {
    let gathers = query.aggregated
        || !query.group_by.is_empty()
        || !query.windows.is_empty()
        || !matches!(query.distinct, Distinct::No)
        || query.set_op.is_some();
    if gathers || (query.ranges.len() > 1 && query.locking.is_empty()) {
        return vec![];
    }
    let table = |(at, entry): (usize, &sql_catalog::ir::FromEntry)| match &entry.kind {
        FromKind::Table(descriptor) | FromKind::PartitionTree(descriptor) => match &**descriptor {
            Descriptor::Table(table) => Some((FromIndex(at as u32), table.oid)),
            _ => None,
        },
        FromKind::Subquery { query, .. } => Some((FromIndex(at as u32), query.secured_table()?.oid())),
        _ => None,
    };
    query.ranges.iter().enumerate().filter_map(table).collect()
}
