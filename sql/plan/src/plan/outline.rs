//! A plan in one line, without any of its values: the executor, and how the row executor reaches its tables.

use super::{InsertRows, ModifyAction, Plan, PlanKind, TableRead};
use crate::table::Through;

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
            PlanKind::Parts(_) => return Some(BY_COST.to_owned()),
            PlanKind::Query(_) => return Some("batch".to_owned()),
            PlanKind::Call(_) => vec![],
            PlanKind::Ddl(_) | PlanKind::Explain(_) | PlanKind::Denied(_) | PlanKind::Procedure(_) => {
                return None;
            }
        };
        Some(self.listed("row", reads.into_iter()))
    }

    fn listed<'p>(&self, executor: &str, reads: impl Iterator<Item = &'p TableRead>) -> String {
        let mut line = executor.to_owned();
        for (at, read) in reads.enumerate() {
            let table = &read.codec.table;
            let index = match read.access.through() {
                Through::Table => None,
                Through::PrimaryKey => self.catalog.index(table.primary_key).map(|index| &index.name),
                Through::Index(at) => Some(&read.codec.indexes[at].name),
            };
            line += if at == 0 { ": " } else { ", " };
            match index {
                Some(index) => line.extend(["Index Scan using ", index, " on ", &table.name]),
                None => line.extend(["Seq Scan on ", &table.name]),
            }
        }
        line
    }
}
