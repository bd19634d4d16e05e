//! A partition tree as an item of a nested loop: the child tables that the row before it does not rule out.

use super::source::without;
use super::{Found, Row, Search};
use crate::Oid;
use crate::exec::access::child_tables::read_of;
use crate::exec::access::read::Cursor;
use crate::plan::{ChildTableRead, NestedQuery, NestedTable, PartitionTreeRead};
use std::sync::Arc;

/// What beginning to read a child table counts for.
const CHILD_TABLE_LOOKS: usize = 32;

impl Search<'_, '_> {
    /// All rows of a partition tree that go with a row.
    pub(super) async fn partition_tree(
        &mut self,
        table: &NestedTable,
        partition_tree: &PartitionTreeRead,
        row: &Row,
        joined: &mut Vec<Row>,
    ) -> Found<()> {
        for child_table in partition_tree.pruning.child_tables(&self.over(row))? {
            let child_table = self.child_table(partition_tree, child_table)?;
            self.stored(table, &child_table.read, row, joined).await?;
        }
        Ok(())
    }

    /// The joined rows, where a partition tree gives them and `others` are joined to it. They include the first `enough` in the
    /// order that the partition tree is wanted in: child tables whose rows come later are not read, nor later rows of one that
    /// has them in order.
    pub(super) async fn led_by(
        &mut self,
        query: &NestedQuery,
        (table, partition_tree): (&NestedTable, &PartitionTreeRead),
        row: &Row,
        others: &[NestedTable],
        enough: u64,
    ) -> Found<Vec<Row>> {
        let (mut found, mut has_matched) = (vec![], false);
        // Rows of the runs that lie in order.
        let mut counted = 0;
        let is_sorted = !partition_tree.order_by.is_empty();
        for (at, run) in
            partition_tree.pruning.runs(&partition_tree.order_by, &self.over(row))?.into_iter().enumerate()
        {
            let before = found.len();
            for child_table in run {
                if !is_sorted && found.len() as u64 >= enough {
                    return Ok(found);
                }
                let child_table = self.child_table(partition_tree, child_table)?;
                let read = &child_table.read;
                let wanted = if read.ordered { enough } else { u64::MAX };
                let read = self.cheapest(read, row)?;
                let mut cursor = Cursor::open(read, self.view.clone(), &self.over(row)).await?;
                cursor.expect_rows(wanted);
                let (begun, mut step) = (found.len(), wanted);
                while ((found.len() - begun) as u64) < wanted {
                    let mut block = vec![];
                    if !self.take_some(&mut cursor, (table, read), row, step, &mut block).await? {
                        break;
                    }
                    step = step.saturating_mul(2);
                    has_matched |= !block.is_empty();
                    let joined = self.through(block, others).await?;
                    found.extend(self.passing(query, joined).await?);
                }
            }
            counted += if at == 0 { 0 } else { (found.len() - before) as u64 };
            if counted >= enough {
                return Ok(found);
            }
        }
        if !has_matched && table.optional {
            let joined = self.through(vec![without(row, table)], others).await?;
            found = self.passing(query, joined).await?;
        }
        Ok(found)
    }

    fn child_table(
        &mut self,
        partition_tree: &PartitionTreeRead,
        child_table: Oid,
    ) -> Found<Arc<ChildTableRead>> {
        self.looks += CHILD_TABLE_LOOKS;
        self.check()?;
        self.child_tables.push(read_of(self.call.catalog, child_table, None));
        Ok(partition_tree.child_table(child_table, self.call.catalog)?)
    }
}
