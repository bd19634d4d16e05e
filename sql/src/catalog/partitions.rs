//! Partitions: parts of a table's rows, each between its bounds.

use super::{CatalogSnapshot, Partition, PartitionBound, RangeEdge, TableDescriptor};
use crate::Oid;
use crate::quote::{quote_identifier, quote_literal};

impl CatalogSnapshot {
    /// The condition, as SQL over the partitioned table, on the rows that a partition has.
    pub fn partition_condition(&self, table: &TableDescriptor, partition: &Partition) -> String {
        if partition.bound != PartitionBound::Default {
            return within(table, &partition.bound);
        }
        let others = self.bounds(table.oid).into_iter().filter(|bound| **bound != PartitionBound::Default);
        let others: Vec<String> = others.map(|bound| within(table, bound)).collect();
        if others.is_empty() { "true".to_owned() } else { format!("NOT ({})", others.join(" OR ")) }
    }

    fn bounds(&self, table: Oid) -> Vec<&PartitionBound> {
        let partitions = self.children(table);
        partitions.filter_map(|t| t.partition.as_ref()).map(|partition| &partition.bound).collect()
    }
}

/// The rows of a partitioned table within bounds.
pub(crate) fn within(table: &TableDescriptor, bound: &PartitionBound) -> String {
    let key = table.partitioned.as_ref().map_or(&[][..], |key| &key.columns);
    let columns = key.iter().filter_map(|part| table.column(part.column));
    let columns: Vec<String> = columns.map(|c| quote_identifier(&c.name)).collect();
    match bound {
        PartitionBound::Default => "true".to_owned(),
        PartitionBound::Hash { modulus, remainder } => {
            format!(
                "satisfies_hash_partition('{}'::oid, {modulus}, {remainder}, {})",
                table.oid,
                columns.join(", ")
            )
        }
        PartitionBound::List(values) => {
            let column = columns.join(", ");
            let given: Vec<String> = values.iter().flatten().map(|value| quote_literal(value)).collect();
            let equal = match &given[..] {
                [] => return format!("({column} IS NULL)"),
                [one] => format!("{column} = {one}"),
                all => format!("{column} IN ({})", all.join(", ")),
            };
            match values.contains(&None) {
                true => format!("({column} IS NULL OR {equal})"),
                false => format!("({column} IS NOT NULL AND {equal})"),
            }
        }
        PartitionBound::Range { from, to } => {
            let present = columns.iter().map(|column| format!("{column} IS NOT NULL"));
            let limits = [limit(&columns, from, true), limit(&columns, to, false)];
            let all: Vec<String> = present.chain(limits.into_iter().flatten()).collect();
            format!("({})", all.join(" AND "))
        }
    }
}

/// The comparison with one end of a range; `None`: there is no limit.
fn limit(columns: &[String], end: &[RangeEdge], lower: bool) -> Option<String> {
    let value = |edge: &RangeEdge| match edge {
        RangeEdge::Value(value) => Some(quote_literal(value)),
        RangeEdge::Lowest | RangeEdge::Highest => None,
    };
    let values: Vec<String> = end.iter().map_while(value).collect();
    // Behind the first edge without a value, the others do not count.
    let beyond = end.get(values.len()) == Some(&RangeEdge::Highest);
    let operator = match (lower, beyond) {
        (true, false) => ">=",
        (true, true) => ">",
        (false, false) => "<",
        (false, true) => "<=",
    };
    match &values[..] {
        [] => None,
        [one] => Some(format!("{} {operator} {one}", columns.first()?)),
        all => Some(format!("({}) {operator} ({})", columns.get(..all.len())?.join(", "), all.join(", "))),
    }
}
