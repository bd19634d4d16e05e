//! `pg_encryption_keys`, which PostgreSQL does not have: the data keys of all nodes, for those who may read all statistics.

use super::CatalogCx;
use super::cluster::{number, reads_all};
use super::history_pages::records;
use cluster::proto::history::{Read, Record, Topic, record::Body};
use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{named, optional};
use sql_state::shared::backup_values::time_of;
use sql_types::Result;
use sql_types::types::Datum;
use storage::Ts;

pub(super) fn keys(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    if cx.session.node.is_none() || !reads_all(cx) {
        return Ok(vec![]);
    }
    let time = |seconds: u64| time_of(Ts::from_millis(seconds.saturating_mul(1000).min(Ts::MAX.millis())));
    let row = |(node, record): (u64, Record)| {
        let Body::EncryptionKey(key) = record.body? else { return None };
        let known = [
            ("node", number(node)),
            ("master_key", optional(key.master_key)),
            ("data_key", optional(key.data_key)),
            ("state", Datum::text(key.state)),
            ("created", key.created.map_or(Datum::Null, time)),
            ("files", key.files.map_or(Datum::Null, number)),
            ("bytes", key.bytes.map_or(Datum::Null, number)),
        ];
        Some(named(view, &known))
    };
    let read = Read { topic: Topic::EncryptionKeys.into(), ..Read::default() };
    Ok(records(cx.session, read)?.filter_map(row).collect())
}
