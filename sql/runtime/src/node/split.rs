//! Splits ranges so that the rows of a table group with one value stay together.
//!
//! `function` is `pg_split_range`. `size`, `load` and `restore` choose where to split by themselves. `row_id` places the rows of
//! tables without a primary key, and `align` the storage that is newer than its group's splits.

mod align;
mod function;
mod load;
mod restore;
mod row_id;
mod size;

pub use load::{LoadSplit, NoSplit};
pub use restore::split_by_sample;

use super::SqlNode;
use sql_catalog::catalog::{GroupMember, GroupValue, TableGroup};
use sql_catalog::txn_error;
use sql_plan::table::push_key;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use storage::engine::RangeId;
use storage::key::{ColumnOrder, KeyKind, KeyWriter};
use txn::{SpanSet, SplitAt};

impl SqlNode {
    /// Splits the range that holds `value` of one member, unless it begins there. Returns the range that holds it afterwards.
    async fn split_group(
        &self,
        group: &TableGroup,
        member: &GroupMember,
        value: &GroupValue,
    ) -> Result<RangeId> {
        let key = member.key_of(value).ok_or_else(|| SqlError::internal("a split value of another type"))?;
        loop {
            let range = self.db.ranges().find(&key).ok_or_else(|| SqlError::internal("a key in no range"))?;
            let Some(given) = group.split(&range.spans_without_slots(), value) else {
                return Ok(range.range);
            };
            if self.db.meta_leader().is_some() {
                self.options.cluster.split_range(range.route(), given).await?;
            } else {
                self.db.split_range(&range, SplitAt::Spans(given)).await.map_err(txn_error)?;
            }
        }
    }

    /// Adds to a group the out-of-line values that its tables have within some spans.
    async fn with_values(&self, mut group: TableGroup, within: &SpanSet) -> Result<TableGroup> {
        for values in group.out_of_line_values() {
            let spans = within.intersection(&values.span().into());
            if !spans.is_empty() && self.db.approx_bytes_of(spans).await.map_err(txn_error)? > 0 {
                group.add(values);
            }
        }
        Ok(group)
    }

    /// The groups of all databases.
    fn table_groups(&self) -> Vec<TableGroup> {
        self.catalog.all().iter().flat_map(|catalog| TableGroup::all(catalog)).collect()
    }
}

/// `value` is not null, and of the base type `ty`, whose keys are of that kind.
fn group_value(value: &Datum, ty: Oid, kind: KeyKind) -> Result<GroupValue> {
    let mut key = KeyWriter::new();
    push_key(&mut key, value, ty, ColumnOrder::KEY)?;
    GroupValue::read(key.as_bytes(), kind, ColumnOrder::KEY)
        .ok_or_else(|| SqlError::internal("a key that cannot be read back"))
}
