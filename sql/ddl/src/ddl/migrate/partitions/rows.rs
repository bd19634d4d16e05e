//! The keys of an unmigrated table, each under the storage of its partition. Nothing else in them changes.

use crate::ddl::fill::Filler;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor, storage_of};
use sql_catalog::txn_error;
use sql_plan::expr::{CallContext, EvalContext};
use sql_plan::table::{IndexCodec, IndexSource, Partitions, TableCodec, layout_columns};
use sql_runtime::access::ExecContext;
use sql_state::shared::backups::DataSnapshot;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::time::{Duration, Instant};
use txn::{KvBlock, ReadView};

/// Interval between two lines of the log about one table.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The partition of a row; `separate` has seen to it that there is one.
pub(in crate::ddl) fn partition_of(
    partitions: &Partitions,
    eval: &EvalContext<'_>,
    row: &[Datum],
) -> Result<Oid> {
    let found = partitions.find(None, &partitions.key_of(eval, row)?)?;
    found.ok_or_else(|| SqlError::internal("a row has lost its partition"))
}

/// Whether the table has a row that none of its partitions takes.
pub(super) async fn has_strays(
    data_snapshot: &dyn DataSnapshot,
    catalog: &CatalogSnapshot,
    whole: &TableDescriptor,
    cx: &ExecContext<'_>,
) -> Result<bool> {
    let (codec, partitions) = (TableCodec::of(catalog, whole.oid)?, Partitions::of(catalog, whole.oid)?);
    if partitions.default.is_some() {
        return Ok(false);
    }
    let eval = EvalContext { call: CallContext::new(cx.info, catalog), params: &[] };
    let (wanted, mut values) = (key_columns(&partitions), vec![Datum::Null; codec.width()]);
    let (mut scan, mut block) = (data_snapshot.scan(codec.span()), KvBlock::default());
    while scan.next_block(&mut block).await? {
        cx.cancel.check()?;
        for (key, row) in block.iter() {
            codec.decode(key, row, &wanted, &mut values)?;
            if partitions.find(None, &partitions.key_of(&eval, &values)?)?.is_none() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Version 0.1 has no expressions in partition keys.
fn key_columns(partitions: &Partitions) -> Vec<usize> {
    let columns = partitions.parts.iter().filter_map(|part| match part.source {
        IndexSource::Column(at) => Some(at),
        IndexSource::Expression(_) => None,
    });
    columns.collect()
}

/// Writes the rows and index entries of `whole` to the partitions that it has in `catalog`.
pub(super) async fn spread(
    view: &ReadView,
    catalog: &CatalogSnapshot,
    whole: &TableDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (codec, partitions) = (TableCodec::of(catalog, whole.oid)?, Partitions::of(catalog, whole.oid)?);
    let each = 1 + codec.indexes.len();
    let places = catalog.children(whole.oid).enumerate();
    let places: FxHashMap<_, _> = places.map(|(at, it)| (it.oid, (at * each, storage_of(it).lo))).collect();
    let info = cx.info.clone();
    let mut spreader = Spreader {
        view,
        codec: &codec,
        partitions: &partitions,
        eval: EvalContext { call: CallContext::new(&info, catalog), params: &[] },
        filler: Filler::new(cx, vec![Oid::NONE; places.len() * each]),
        places,
        skipped: storage_of(whole).lo.len(),
        key: vec![],
        last_report: Instant::now(),
    };
    spreader.rows(cx).await?;
    for (at, index) in codec.indexes.iter().enumerate().filter(|(_, index)| is_computed(index)) {
        spreader.entries(1 + at, index, cx).await?;
    }
    spreader.filler.finish(cx).await
}

/// Its entries cannot be derived from a row without calling functions.
fn is_computed(index: &IndexCodec) -> bool {
    index.predicate.is_some()
        || index.parts.iter().any(|part| matches!(part.source, IndexSource::Expression(_)))
}

struct Spreader<'s> {
    view: &'s ReadView,
    /// Of the partitioned table.
    codec: &'s TableCodec,
    partitions: &'s Partitions,
    eval: EvalContext<'s>,
    filler: Filler,
    /// By partition: the filler's number for its rows, which those of its indexes follow, and how its keys begin.
    places: FxHashMap<Oid, (usize, Vec<u8>)>,
    /// The bytes of an old key that name the storage.
    skipped: usize,
    key: Vec<u8>,
    last_report: Instant,
}

impl Spreader<'_> {
    /// With the entries of the indexes over plain columns.
    async fn rows(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let codec = self.codec;
        let plain: Vec<_> = codec.indexes.iter().enumerate().filter(|(_, it)| !is_computed(it)).collect();
        let (mut scan, mut block) = (DataSnapshot::scan(self.view, codec.span()), KvBlock::default());
        let (mut values, mut rows) = (vec![Datum::Null; codec.width()], 0);
        while scan.next_block(&mut block).await? {
            for (key, row) in block.iter() {
                codec.decode(key, row, codec.live_columns(), &mut values)?;
                let partition = partition_of(self.partitions, &self.eval, &values)?;
                self.push(partition, 0, key, row);
                for (at, index) in &plain {
                    if let Some(entry) = index.entry(&values, codec.key_suffix(key), &self.eval)? {
                        self.push(partition, 1 + at, &entry.key, &entry.value);
                    }
                }
            }
            rows += block.len() as u64;
            self.filler.write_if_full(cx).await?;
            self.report("rows", rows);
        }
        Ok(())
    }

    /// Each entry of an index goes where its row has gone.
    async fn entries(&mut self, number: usize, index: &IndexCodec, cx: &mut ExecContext<'_>) -> Result<()> {
        let (codec, wanted) = (self.codec, key_columns(self.partitions));
        // Columns that a row does not store are decoded from its key: then the row need not be looked up.
        let stored = layout_columns(&codec.table);
        let is_in_key = wanted.iter().all(|column| !stored.contains(&(*column as i16 + 1)));
        let (mut scan, mut block) = (DataSnapshot::scan(self.view, index.span()), KvBlock::default());
        let (mut values, mut entries) = (vec![Datum::Null; codec.width()], 0);
        while scan.next_block(&mut block).await? {
            for at in 0..block.len() {
                let (entry, value) = (block.key(at), block.row(at));
                let key = codec.key_from_suffix(index.row_suffix(entry, value)?);
                if is_in_key {
                    for &column in &wanted {
                        values[column] = codec.absent(&key, column)?;
                    }
                } else {
                    // A function that was not as immutable as declared leaves entries of deleted rows behind.
                    let Some(row) = self.view.get(&key).await.map_err(txn_error)? else { continue };
                    codec.decode(&key, &row, &wanted, &mut values)?;
                }
                let partition = partition_of(self.partitions, &self.eval, &values)?;
                self.push(partition, number, entry, value);
            }
            entries += block.len() as u64;
            self.filler.write_if_full(cx).await?;
            self.report(&index.name, entries);
        }
        Ok(())
    }

    /// `number`: 0 for a row, else that of the index among those of the codec, from 1.
    fn push(&mut self, partition: Oid, number: usize, old: &[u8], value: &[u8]) {
        let (first, storage) = &self.places[&partition];
        self.key.clear();
        self.key.extend_from_slice(storage);
        self.key.extend_from_slice(&old[self.skipped..]);
        self.filler.push(first + number, &self.key, value, false);
    }

    fn report(&mut self, part: &str, done: u64) {
        if self.last_report.elapsed() >= REPORT_INTERVAL {
            self.last_report = Instant::now();
            tracing::info!(table = &*self.codec.table.name, part, done, "the migration of a table goes on");
        }
    }
}
