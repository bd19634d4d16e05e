//! A row of `pg_conflicts`. The table and the key are named at once, because the table may be gone when someone looks.

use super::{query_of, record};
use cluster::proto::history::{self as proto, Record, record::Body};
use sql_bind::bind::Names;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TableDescriptor};
use sql_plan::table::TableCodec;
use sql_runtime::node::SqlNode;
use sql_state::info::SessionInfo;
use sql_state::log;
use sql_state::shared::activity::Activity;
use sql_types::Oid;
use storage::key::split_table_prefix;
use txn::LockObject;

pub(crate) struct Conflict<'c> {
    pub(crate) kind: &'static str,
    pub(crate) time: i64,
    pub(crate) session: (i32, &'c Activity),
    pub(crate) key: Option<&'c [u8]>,
    pub(crate) blocker: Option<(i32, Option<Activity>)>,
}

impl Conflict<'_> {
    pub(crate) fn record(self, node: &SqlNode) -> Record {
        let Conflict { kind, time, session: (pid, activity), key, blocker } = self;
        let query = query_of(activity, node);
        let mut conflict = proto::Conflict { kind: kind.to_owned(), pid, query, ..Default::default() };
        if let Some((key, catalog)) = key.zip(node.catalog.snapshot(activity.database)) {
            let (table, key) = described(key, &catalog);
            let names = Names { catalog: &catalog, session: &SessionInfo::neutral() };
            conflict.table_name = table.and_then(|table| names.relation_qualified(table));
            (conflict.table, conflict.key) = (table.map(|table| table.0), key);
        }
        if let Some((pid, other)) = blocker {
            conflict.blocker_pid = Some(pid);
            conflict.blocker_role = other.as_ref().map_or(0, |other| other.role.0);
            conflict.blocker_query = other.map(|other| query_of(&other, node));
        }
        record(time, activity, Body::Conflict(conflict))
    }
}

/// The table and the values of a stored key.
fn described(key: &[u8], catalog: &CatalogSnapshot) -> (Option<Oid>, Option<String>) {
    match LockObject::of_key(key) {
        Some(LockObject::Table { table, .. }) => (Some(Oid(table)), None),
        Some(LockObject::Advisory { high, low, pair: true, .. }) => {
            (None, Some(format!("advisory lock {}, {}", high.cast_signed(), low.cast_signed())))
        }
        Some(LockObject::Advisory { high, low, .. }) => {
            (None, Some(format!("advisory lock {}", (u64::from(high) << 32 | u64::from(low)).cast_signed())))
        }
        None => {
            let Ok((prefix, _)) = split_table_prefix(key) else { return (None, None) };
            let table = catalog.objects().find_map(|object| match &**object {
                Descriptor::Table(table) if table.storage_id == prefix.sid => Some(table),
                _ => None,
            });
            // The record goes to a file of this node, which may be outside the table's regions.
            let shown = table.filter(|table| !catalog.has_regional_rows(table));
            (
                table.map(|table| table.oid),
                shown.and_then(|table| values(table, prefix.index_no, key, catalog)),
            )
        }
    }
}

/// `(id)=(7)`, as in the detail of a unique violation. A table without a primary key has none for its rows.
fn values(table: &TableDescriptor, number: u32, key: &[u8], catalog: &CatalogSnapshot) -> Option<String> {
    let index = catalog.indexes_of(table.oid).find(|index| index.number == number)?.oid;
    let values = TableCodec::of(catalog, table.oid).ok()?.values_of_key(index, key, catalog).ok()?;
    let columns = sql_system::pgcatalog::index_columns(catalog, &SessionInfo::neutral(), index);
    Some(format!("({columns})=({})", log::bounded_name(&values)))
}
