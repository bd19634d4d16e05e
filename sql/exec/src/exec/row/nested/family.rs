//! A partition tree as an item of a nested loop: the child tables that the row before it does not rule out.

use super::source::without;
use super::{Found, Row, Search};
use crate::Oid;
use crate::exec::access::members::read_of;
use crate::exec::access::read::Cursor;
use crate::plan::{FamilyRead, MemberRead, NestedQuery, NestedTable};
use std::sync::Arc;

/// What beginning to read a child table counts for.
const MEMBER_LOOKS: usize = 32;

impl Search<'_, '_> {
    /// All rows of a partition tree that go with a row.
    pub(super) async fn family(
        &mut self,
        table: &NestedTable,
        family: &FamilyRead,
        row: &Row,
        joined: &mut Vec<Row>,
    ) -> Found<()> {
        for member in family.pruning.members(&self.over(row))? {
            let member = self.member(family, member)?;
            self.stored(table, &member.read, row, joined).await?;
        }
        Ok(())
    }

    /// The joined rows, where a partition tree gives them and `others` are joined to it. They include the first `enough` in the
    /// order that the partition tree is wanted in: child tables whose rows come later are not read, nor later rows of one that
    /// has them in order.
    pub(super) async fn led_by(
        &mut self,
        query: &NestedQuery,
        (table, family): (&NestedTable, &FamilyRead),
        row: &Row,
        others: &[NestedTable],
        enough: u64,
    ) -> Found<Vec<Row>> {
        let (mut found, mut has_matched) = (vec![], false);
        // Rows of the runs that lie in order.
        let mut counted = 0;
        let is_sorted = !family.order_by.is_empty();
        for (at, run) in family.pruning.runs(&family.order_by, &self.over(row))?.into_iter().enumerate() {
            let before = found.len();
            for member in run {
                if !is_sorted && found.len() as u64 >= enough {
                    return Ok(found);
                }
                let member = self.member(family, member)?;
                let read = &member.read;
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

    fn member(&mut self, family: &FamilyRead, member: Oid) -> Found<Arc<MemberRead>> {
        self.looks += MEMBER_LOOKS;
        self.check()?;
        self.members.push(read_of(self.call.catalog, member, None));
        Ok(family.member(member, self.call.catalog)?)
    }
}
