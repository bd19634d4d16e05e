//! Subqueries whose results name the rows that an UPDATE or DELETE changes. They run before it, and their results are
//! parameters behind the statement's own: so `DELETE FROM jobs WHERE id = (SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE
//! SKIP LOCKED)` looks at few rows, however many there are.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Modify, ModifyKind, Query};
use sql_types::Result;

use super::by_query::is_plain;
use crate::plan::key_subquery::{KeySubquery, put_results};
use crate::plan::nested::parameter;
use crate::plan::select::{SelectPlan, plan_select};

/// What runs before a modification.
#[derive(Debug)]
pub struct First {
    /// Parameters that the statement uses itself.
    pub params: usize,
    pub queries: Vec<(KeySubquery, SelectPlan)>,
    /// The modification's query with the results in it, as EXPLAIN shows it.
    pub query: Query,
}

/// The modification with parameters in place of such subqueries; `None`: it has none.
pub(super) fn take_first(modify: &Modify, catalog: &CatalogSnapshot) -> Result<Option<(Modify, First)>> {
    let changes = matches!(modify.kind, ModifyKind::Update { .. } | ModifyKind::Delete);
    if !changes || !is_plain(modify) || modify.current_of.is_some() {
        return Ok(None);
    }
    let mut queries = vec![];
    for key in KeySubquery::all_of(&modify.query, &[]) {
        // Without a limit, a list may be larger than the table.
        if (!key.is_list || key.query.limit.is_some())
            && let Some(select) = plan_select(&key.query, catalog)?
        {
            queries.push((key, select));
        }
    }
    if queries.is_empty() {
        return Ok(None);
    }
    let (params, mut rest) = (modify.last_param(), modify.clone());
    let results = (params..params + queries.len()).map(parameter).collect::<Result<Vec<_>>>()?;
    put_results(&mut rest.query, queries.iter().map(|(key, _)| key).zip(results))?;
    let first = First { params, queries, query: rest.query.clone() };
    Ok(Some((rest, first)))
}
