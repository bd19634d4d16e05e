//! Writes the records of dropped and truncated tables, and lists them in `pg_drops` (`docs/operating/restore.md`).

use super::{CatalogSource, ExecContext};
use crate::node::drop_records::{BLOCK_BYTES, BLOCK_ROWS, Command, Record};
use futures::future::try_join_all;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{name, named, optional};
use sql_catalog::catalog::store::drop_records;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor, VirtualTable};
use sql_catalog::privilege::disclosure::Source;
use sql_catalog::txn_error;
use sql_state::shared::backup_values::time_of;
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use storage::engine::Direction;
use txn::{Key, KvBlock, LatestSource, TxnOptions};

/// A statement with more tables writes several records.
const TABLES_PER_RECORD: usize = 256;

/// Records that the statement drops or truncates some tables, which it has locked.
pub fn record(command: Command, tables: &FxHashSet<Oid>, cx: &mut ExecContext<'_>) -> Result<()> {
    if tables.is_empty() || cx.node.db.format() < cluster::Format::CURRENT {
        return Ok(());
    }
    let (database, role, restore_id) = (cx.info.database, cx.info.role, cx.node.restore_id);
    // A backup knows nothing of what this transaction has created or renamed.
    let Some(committed) = cx.node.catalog.snapshot(database) else { return Ok(()) };
    for chunk in restorable(&committed, tables).chunks(TABLES_PER_RECORD) {
        let record = Record { restore_id, database, role, command, tables: chunk.to_vec() };
        let row = serde_json::to_vec(&record).expect("it has only numbers and text");
        let (clock, unique) = (cx.node.db.clock().0.to_be_bytes(), rand::random::<u64>().to_be_bytes());
        let key = [&drop_records().lo[..], &clock, &unique].concat();
        cx.txn.write(cx.node, command.keyword())?.put_own(key.into(), row.into());
    }
    Ok(())
}

/// Returns the names by which RESTORE TABLE brings the tables back. A partitioned table stands for its partitions.
fn restorable(catalog: &CatalogSnapshot, tables: &FxHashSet<Oid>) -> Vec<(String, String)> {
    let is_listed = |table: &&TableDescriptor| {
        table.materialized.is_none()
            && table.foreign.is_none()
            && !catalog.is_temporary(table.schema)
            && !catalog.partitioned_above(table).any(|above| tables.contains(&above.oid))
    };
    let listed = tables.iter().filter_map(|oid| catalog.table(*oid)).filter(is_listed);
    let qualified = |it: &TableDescriptor| Some((catalog.get(it.schema)?.name().to_owned(), it.name.clone()));
    let mut names: Vec<_> = listed.filter_map(qualified).collect();
    names.sort_unstable();
    names
}

/// Returns the rows of `pg_drops`: those of the session's database and of the roles whose statements it may see.
pub(super) async fn rows(source: &CatalogSource<'_>, view: &VirtualTable) -> Result<Vec<Row>> {
    let CatalogSource { node, catalog, info, .. } = *source;
    let is_shown = |record: &Record| {
        (record.restore_id, record.database) == (node.restore_id, info.database)
            && info.viewer(catalog).may_see(Source::Statements(record.role))
    };
    node.db.refresh().await.map_err(txn_error)?;
    let (mut txn, timeline) = (node.db.begin(TxnOptions::default()), node.db.timeline());
    txn.start_statement();
    let mut scan = txn.view().scan(drop_records(), Direction::Forward);
    let (mut block, mut rows, mut listed) = (KvBlock::default(), vec![], FxHashSet::default());
    while scan.next_block(BLOCK_ROWS, BLOCK_BYTES, &mut block).await.map_err(txn_error)? {
        let mut shown = Vec::with_capacity(block.len());
        for (key, row) in block.iter() {
            shown.extend(
                Some(Record::decode(row)?).filter(is_shown).map(|it| (Key::copy_from_slice(key), it)),
            );
        }
        let mut reads = Vec::with_capacity(shown.len());
        for (key, _) in &shown {
            reads.push(txn.latest(key));
        }
        let versions = try_join_all(reads).await.map_err(txn_error)?;
        for ((_, record), version) in shown.iter().zip(versions) {
            // The record may have been trimmed since the scan.
            let (Some(_), LatestSource::Committed(ts)) = (version.row, version.source) else { continue };
            let time = timeline.time_of(ts);
            // A transaction may truncate a table several times.
            let is_new =
                |it: &&(String, String)| listed.insert((ts.0, record.command.keyword(), (*it).clone()));
            rows.extend(record.tables.iter().filter(is_new).map(|(schema, table)| {
                let known = [
                    ("commit_id", Datum::Int8(time.0.cast_signed())),
                    ("committed", time_of(time)),
                    ("command", name(record.command.keyword())),
                    ("schemaname", name(schema)),
                    ("tablename", name(table)),
                    ("usename", optional(catalog.role_by_oid(record.role).map(|role| &role.name))),
                ];
                named(view, &known)
            }));
        }
    }
    Ok(rows)
}
