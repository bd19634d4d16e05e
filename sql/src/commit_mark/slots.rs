//! Mark slots: for each range, a span of keys for the local marks of its commits (`cluster::keys::mark_slot`).
//!
//! A slot moves to its range when a sampled commit has had to do without it. From then on it consists of ordinary keys, which
//! merges, moves and backups carry along. A split by size may take its end away, so new marks go into the highest *generation*
//! that the range still holds entirely.

use super::{GLOBAL_MARKS, SID, local};
use cluster::Descriptor;
use cluster::keys::{FIRST_DATA, mark_slot, mark_slot_owner, mark_slots};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_types::Result;
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::key::{ColumnOrder, KeyReader, prefix_span, split_table_prefix};
use txn::{CommitSample, Span, Transaction, TxnDb};

/// A mark goes with one of so many of its transaction's first keys.
const MAX_KEYS: usize = 256;

/// What the key of a transaction's local mark begins with. `None`: the mark has to be a global one.
pub(super) fn choose(db: &TxnDb, txn: &Transaction) -> Option<Vec<u8>> {
    if !is_split(db) {
        return None;
    }
    match txn.has_writes() {
        true => candidates(txn.written_ranges(MAX_KEYS)).iter().find_map(|range| open_generation(range)),
        false => led_by_gateway(db),
    }
}

/// Any slot that this gateway leads, for a transaction that writes nothing else. It has to be as durable as the global marks.
fn led_by_gateway(db: &TxnDb) -> Option<Vec<u8>> {
    db.meta_leader()?;
    let ranges = db.ranges().overlapping(&mark_slots());
    let global_voters = db.ranges().get(FIRST_DATA)?.voters().len();
    let durable = ranges.iter().filter(|range| range.voters().len() >= global_voters);
    durable.filter_map(|range| open_generation(range)).find(|slot| db.leads(&prefix_span(slot)))
}

/// Whether there are ranges beside the meta range and the first one of tables.
fn is_split(db: &TxnDb) -> bool {
    db.ranges().count() > 2
}

/// Those of a commit's ranges that may take its mark, which has to be as durable as any of the rows.
fn candidates(mut written: Vec<Arc<Descriptor>>) -> Vec<Arc<Descriptor>> {
    let most = written.iter().map(|range| range.voters().len()).max();
    let is_global_free = written.iter().any(|range| range.range == FIRST_DATA);
    written.retain(|range| !is_global_free && Some(range.voters().len()) == most);
    // A slot with a single replica would stop all resolutions and whole backups when its node is down.
    written.retain(|range| most > Some(1) || !range.is_placed());
    written
}

/// The prefix of the generation that takes a range's new marks.
fn open_generation(range: &Descriptor) -> Option<Vec<u8>> {
    let slot = mark_slot(range.range).lo;
    let generation = match range.spans.span_of(&slot)?.hi.strip_prefix(&slot[..]) {
        Some(end) => u32::from_be_bytes(std::array::from_fn(|at| end.get(at).copied().unwrap_or(0))),
        None => u32::MAX,
    };
    Some([&slot[..], &generation.checked_sub(1)?.to_be_bytes()[..]].concat())
}

/// The slot and the generation in the key of a local mark.
pub(super) fn prefix_of(key: &[u8]) -> Option<&[u8]> {
    key.get(..mark_slot(mark_slot_owner(key)?).lo.len() + size_of::<u32>())
}

/// The keys of all slots, cut where their range changes.
pub(super) fn parts(db: &TxnDb) -> Vec<Span> {
    db.parts_of(mark_slots())
}

/// Whether a sampled key is that of a global mark which has asked to be local.
fn lacked_slot(key: &[u8]) -> bool {
    split_table_prefix(key).is_ok_and(|(table, columns)| {
        let mut columns = KeyReader::new(columns);
        // A sampled key may be truncated, so its last column cannot be decoded.
        (table.sid, table.index_no) == (SID, GLOBAL_MARKS)
            && columns.read_u32(ColumnOrder::KEY).is_ok()
            && columns.rest().starts_with(local::PREFIX)
    })
}

/// The samples of commits without their local marks, which follow the rows wherever those go.
pub fn samples_without_marks(db: &TxnDb) -> Vec<CommitSample> {
    let slots = mark_slots();
    let is_mark = |key: &Vec<u8>| slots.contains(key) || lacked_slot(key);
    let rows = |sample: CommitSample| match sample.iter().any(is_mark) && !sample.iter().all(is_mark) {
        true => sample.iter().filter(|key| !is_mark(key)).cloned().collect(),
        false => sample,
    };
    db.commit_samples().into_iter().map(rows).collect()
}

/// Moves slots to the ranges whose recent commits have lacked one. The meta leader calls it periodically.
pub async fn assign_slots(node: &SqlNode) -> Result<()> {
    let db = &node.db;
    if !is_split(db) {
        return Ok(());
    }
    let mut lacking = BTreeSet::new();
    for sample in db.commit_samples().iter().filter(|sample| sample.iter().any(|key| lacked_slot(key))) {
        let ranges =
            candidates(db.ranges_of(sample.iter().map(Vec::as_slice).filter(|key| !lacked_slot(key))));
        if ranges.iter().all(|range| open_generation(range).is_none()) {
            lacking.extend(ranges.first().map(|range| range.range));
        }
    }
    for range in lacking {
        db.move_slot(range, mark_slot(range)).await.map_err(txn_error)?;
    }
    Ok(())
}
