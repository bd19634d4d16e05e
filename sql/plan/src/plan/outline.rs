//! A plan in one line, without any of its values: the executor, and how the row executor reaches its tables.

use super::{InsertRows, ModifyAction, NestedPlan, Plan, PlanKind, TableRead};
use crate::table::Through;
use sql_catalog::catalog::CatalogSnapshot;
use std::sync::Arc;

const BY_COST: &str = "row, then batch if large";

impl Plan {
    /// `None` for what is neither a query nor a change of rows.
    pub fn outline(&self) -> Option<String> {
        let reads: Vec<&TableRead> = match &self.kind {
            PlanKind::Select(select) => select.read.iter().collect(),
            PlanKind::PartitionTree(partition_tree) => partition_tree.model.read.iter().collect(),
            PlanKind::Query(query) if let Some(shape) = query.shape() => {
                let reads = shape.steps.iter().filter_map(|step| step.planned().source.model());
                return Some(self.listed(BY_COST, reads));
            }
            PlanKind::Modify(modify) => match &modify.action {
                action if action.read().is_some() => action.read().into_iter().collect(),
                ModifyAction::Insert { rows: InsertRows::Values { .. }, .. } => vec![],
                ModifyAction::Insert { rows: InsertRows::Select(select), .. } => select.read.iter().collect(),
                _ => return Some(BY_COST.to_owned()),
            },
            PlanKind::Parts(_) | PlanKind::Rewritten(_) => return Some(BY_COST.to_owned()),
            PlanKind::Query(query) if query.is_function_scan() => vec![],
            PlanKind::Query(query) if query.needs_batches() => return Some("batch".to_owned()),
            PlanKind::Query(_) => return Some(BY_COST.to_owned()),
            PlanKind::Call(_) => vec![],
            PlanKind::Ddl(_) | PlanKind::Explain(_) | PlanKind::Denied(_) | PlanKind::Procedure(_) => {
                return None;
            }
        };
        Some(self.listed("row", reads.into_iter()))
    }

    fn listed<'p>(&self, executor: &str, reads: impl Iterator<Item = &'p TableRead>) -> String {
        listed(executor, reads.map(|read| read.outline(&self.catalog)))
    }
}

impl NestedPlan {
    /// Its reads in their order.
    pub fn outline(&self, catalog: &CatalogSnapshot) -> Arc<str> {
        let make = || {
            let mut reads = vec![];
            self.query.for_each_query(&mut |query| {
                for step in &query.steps {
                    let is_hashed = step.hash.as_ref().is_some_and(|hash| hash.after_lookups == 0);
                    let method = if is_hashed { "Hash of " } else { "" };
                    reads.extend(
                        step.planned()
                            .source
                            .model()
                            .map(|read| format!("{method}{}", read.outline(catalog))),
                    );
                }
            });
            listed("row", reads.into_iter()).into()
        };
        self.outline.get_or_init(make).clone()
    }
}

impl TableRead {
    pub fn outline(&self, catalog: &CatalogSnapshot) -> String {
        let table = &self.codec.table;
        let index = match self.access.through() {
            Through::Table => None,
            Through::PrimaryKey => catalog.index(table.primary_key).map(|index| &index.name),
            Through::Index(at) => Some(&self.codec.indexes[at].name),
        };
        match self.nearest.as_ref().map(|nearest| &nearest.index.name).or(index) {
            Some(index) => format!("Index Scan using {index} on {}", table.name),
            None => format!("Seq Scan on {}", table.name),
        }
    }
}

/// The outline of an executor's reads.
pub fn listed(executor: &str, reads: impl Iterator<Item = String>) -> String {
    let mut line = executor.to_owned();
    for (at, read) in reads.enumerate() {
        line.extend([if at == 0 { ": " } else { ", " }, &read]);
    }
    line
}
