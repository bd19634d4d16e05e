//! What a partition has of its partitioned table beside columns and checks: indexes, unique keys, foreign keys and row
//! triggers.

use sql_runtime::access::ExecContext;
use sql_types::{Oid, Result};

use crate::ddl::{foreign_key, index, trigger};

/// How a table has become a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::ddl) enum How {
    /// It is new, and has no rows.
    Created,
    Attached,
}

/// Gives them to a table that has just become a partition, and to all below it. What it has already is used.
pub(in crate::ddl) async fn adopt(cx: &mut ExecContext<'_>, parent: Oid, child: Oid, how: How) -> Result<()> {
    index::partitioned::adopt(cx, parent, child).await?;
    trigger::cloned::adopt(cx, parent, child).await?;
    foreign_key::partitioned::adopt(cx, parent, child, how == How::Attached).await
}

/// Before a partition is detached: 23503 while its rows are referred to. Indexes and keys become its own, triggers go.
pub(in crate::ddl) async fn release(cx: &mut ExecContext<'_>, parent: Oid, child: Oid) -> Result<()> {
    foreign_key::partitioned::release(cx, parent, child).await?;
    trigger::cloned::release(cx, child).await?;
    index::partitioned::release(cx, child).await
}
