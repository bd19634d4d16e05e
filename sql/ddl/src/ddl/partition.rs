//! Partitioned tables and their partitions, each of which is a table of its own.
//!
//! `key`: PARTITION BY. `bound`: FOR VALUES. `attach`: tables that become partitions, or cease to be. `keys`: the indexes,
//! foreign keys and triggers that a partition has from its table. Columns and checks come as in `inherit`.
//!
//! A writer with an older catalog must not put a row where it no longer belongs. So each table whose rows are checked, or that
//! leaves, is locked against writers and gets its descriptor rewritten.

mod attach;
mod bound;
mod key;
pub(super) mod keys;

pub(super) use attach::{attach, detach};
pub(super) use key::{is_in_key, read as read_key, reject_key_column};

use super::partition_tree::{self, unfit};
use super::{change, index, inherit, rewrite};
use sql_catalog::catalog::{Partition, PartitionBound, TableDescriptor, schema_name};
use sql_plan::expr::EvalContext;
use sql_plan::table::PartitionConstraint;
use sql_runtime::access::{ExecContext, TableReader};
use sql_syntax::ddl::ForValues;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;

/// Makes a new table, which has no columns yet, a partition; its parent.
pub(super) async fn begin(
    cx: &mut ExecContext<'_>,
    table: &mut TableDescriptor,
    of: &ObjectName,
    given: &ForValues,
) -> Result<TableDescriptor> {
    let parent = inherit::parent_named(of, cx)?;
    reject_lifetime(cx, &parent, table, "create")?;
    if parent.partitioned.is_none() {
        return Err(invalid(format!("\"{}\" is not partitioned", parent.name)));
    }
    change::reject_waiting(cx, &parent, "CREATE TABLE .. PARTITION OF")?;
    change::exclude_users(cx, &parent).await?;
    change::note_children(cx, &parent).await?;
    let bound = bound::read(cx, &parent, given)?;
    bound::reject_overlap(cx, &parent, &table.name, &bound, given)?;
    table.partition = Some(Partition { of: parent.oid, bound, has_rows: true });
    Ok(parent)
}

/// What is left to do once a new partition is in the catalog.
pub(super) async fn finish(cx: &mut ExecContext<'_>, parent: Oid, partition: Oid) -> Result<()> {
    narrow_default(cx, parent, partition).await?;
    keys::adopt(cx, parent, partition, keys::How::Created).await
}

/// 42P17.
fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message.into())
}

/// Fails with 42809 unless both tables are permanent, or both are temporary tables of this session.
fn reject_lifetime(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    child: &TableDescriptor,
    verb: &str,
) -> Result<()> {
    let word = |table| if partition_tree::is_temporary(table) { "temporary" } else { "permanent" };
    let (above, below) = (word(parent), word(child));
    Err(unfit(match () {
        () if above != below => {
            format!("cannot {verb} a {below} relation as partition of {above} relation \"{}\"", parent.name)
        }
        () if partition_tree::is_of_other_session(cx, parent) => {
            format!("cannot {verb} as partition of temporary relation of another session")
        }
        () if partition_tree::is_of_other_session(cx, child) => {
            "cannot attach temporary relation of another session as partition".to_owned()
        }
        () => return Ok(()),
    }))
}

fn default_of(cx: &ExecContext<'_>, parent: Oid) -> Option<Oid> {
    let is_default = |child: &&TableDescriptor| {
        child.partition.as_ref().is_some_and(|it| it.bound == PartitionBound::Default)
    };
    cx.txn.catalog().snapshot().children(parent).find(is_default).map(|child| child.oid)
}

/// Fails with 23514 when the default partition has rows that a new one takes.
async fn narrow_default(cx: &mut ExecContext<'_>, parent: Oid, new: Oid) -> Result<()> {
    let Some(default) = default_of(cx, parent).filter(|default| *default != new) else { return Ok(()) };
    let message = |name: &str| {
        format!("updated partition constraint for default partition \"{name}\" would be violated by some row")
    };
    require_belonging(cx, default, message).await
}

/// Reports 23514 for a row in or below a partition that does not belong there. Writers wait from now on, readers do not.
async fn require_belonging(
    cx: &mut ExecContext<'_>,
    partition: Oid,
    message: fn(&str) -> String,
) -> Result<()> {
    change::renew_partition_tree(cx, partition).await?;
    for relation in partition_tree::relations(cx, partition, false) {
        let table = index::current(cx, relation)?;
        let partition_constraint = PartitionConstraint::of(cx.txn.catalog().snapshot(), &table)?;
        let codec = rewrite::codec(cx, relation)?;
        let mut rows = TableReader::all(&codec, cx).await?;
        while rows.refill(&codec).await? {
            cx.cancel.check()?;
            while let Some((_, row)) = rows.next_row(&codec)? {
                if !partition_constraint.holds(&EvalContext { call: cx.call(), params: &[] }, &row)? {
                    let schema = schema_name(cx.txn.catalog().snapshot(), table.schema);
                    let error = SqlError::new(SqlState::CHECK_VIOLATION, message(&table.name));
                    return Err(error.with_table(schema, table.name));
                }
            }
        }
    }
    Ok(())
}
