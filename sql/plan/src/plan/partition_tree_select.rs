//! SELECT over one partition tree in the row executor: the same SELECT over one child table after the other.

use super::partition_tree_read::{ByChildTable, renumber};
use super::select::plan_select;
use super::{Pruning, SelectPlan};
use sql_bind::bind::conjuncts_of;
use sql_catalog::catalog::{CatalogSnapshot, ColumnMap};
use sql_catalog::ir::{FromIndex, FromItem, FromKind, Query, rewrite};
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;

#[derive(Debug)]
pub struct PartitionTreeSelect {
    /// The plan for the named table alone. Its partitions have its keys and indexes.
    pub model: SelectPlan,
    pub pruning: Pruning,
    pub table: Oid,
    query: Query,
    range: FromIndex,
    child_tables: ByChildTable<SelectPlan>,
}

impl PartitionTreeSelect {
    /// `None`: the query does more than read one partition tree in any order.
    pub(super) fn of(query: &Query, catalog: &CatalogSnapshot) -> Result<Option<PartitionTreeSelect>> {
        let ([FromItem::Range(range)], []) = (&query.from[..], &query.order_by[..]) else { return Ok(None) };
        let (range, at) = (*range, range.0 as usize);
        let FromKind::PartitionTree(named) = &query.ranges[at].kind else { return Ok(None) };
        let (table, mut query) = (named.oid(), query.clone());
        query.ranges[at].kind = FromKind::Table(named.clone());
        let Some(model) = plan_select(&query, catalog)? else { return Ok(None) };
        let conjuncts = query.filter.as_ref().map(conjuncts_of).unwrap_or_default();
        let pruning = Pruning::new(catalog, table, range, &conjuncts)?;
        Ok(Some(PartitionTreeSelect {
            model,
            pruning,
            table,
            query,
            range,
            child_tables: ByChildTable::new(),
        }))
    }

    pub fn child_table(&self, child_table: Oid, catalog: &CatalogSnapshot) -> Result<Arc<SelectPlan>> {
        self.child_tables.get(child_table, || {
            let planned = plan_select(&self.query_of(child_table, catalog)?, catalog)?;
            let planned =
                planned.ok_or_else(|| SqlError::internal("a child table without its table's plan"))?;
            Ok(SelectPlan { shows_key: self.model.shows_key, ..planned })
        })
    }

    /// The query over a child table alone.
    pub fn query_of(&self, child_table: Oid, catalog: &CatalogSnapshot) -> Result<Query> {
        let (Some(named), Some(own), Some(descriptor)) =
            (catalog.table(self.table), catalog.table(child_table), catalog.get(child_table))
        else {
            return Err(SqlError::internal("a child table that is not there"));
        };
        let (columns, mut query) = (ColumnMap::between(named, own)?, self.query.clone());
        rewrite::query(&mut query, 0, &mut |e, depth| renumber(e, depth, self.range, &columns))?;
        query.ranges[self.range.0 as usize].kind = FromKind::Table(descriptor.clone());
        Ok(query)
    }

    /// What the statement calls the partition tree.
    pub fn alias(&self) -> &str {
        &self.query.ranges[self.range.0 as usize].alias
    }
}
