//! Keys of the replicated state that belongs to ranges themselves, in the data space.
//!
//! | key | holds |
//! |---|---|
//! | `0x02 · 0 u64 BE · ..` | nothing here; see `spill` for the intent space |
//! | `0x02 · range u64 BE · 0x00` | the range's descriptor |
//! | `0x02 · range u64 BE · 0x01` | the fence of a placed range: lease term and assignment, u64 BE ×2 |
//! | `0x02 · range u64 BE · 0x80..` | left to the layer above (transaction records) |
//! | `0x02 · 1 u64 BE · 0x10` | limit of the timestamp oracle, u64 BE |
//! | `0x02 · 1 u64 BE · 0x11 · name` | next id of an allocator, u64 BE |
//! | `0x02 · 1 u64 BE · 0x12 · node u64 BE` | a node (`members`) |
//! | `0x02 · 1 u64 BE · 0x13` | the cluster's format (`members`) |
//! | `0x02 · 1 u64 BE · 0x14 · range u64 BE` | the directory: a copy of a placed range's descriptor |
//! | `0x02 · 1 u64 BE · 0x18` | timestamp of the last recovery that may have lost commits, u64 BE |
//! | `0x02 · 1 u64 BE · 0x19` | timestamp of the last recovery from one node, even to a consistent earlier state, u64 BE |
//! | `0x02 · 1 u64 BE · 0x1a` | the progress of a `rotation` |
//! | `0x02 · 1 u64 BE · 0x1b` | the epochs of gateways that may resume: `StoredEpochs` of `txn.proto` |
//! | `0x02 · 1 u64 BE · 0x1f` | timestamp of the last recovery from one node that may have torn commits, u64 BE |
//! | `0x02 · 1 u64 BE · 0x20` | the `timeline` |
//! | `0x02 · 1 u64 BE · 0x28` | limit of the change log's LSNs, u64 BE |
//!
//! Each is stored as the one version at `Ts::ZERO` (`storage::mvcc`), written in place: replicated
//! state that is not multi-version, under a key that engines can treat like any other.

use std::ops::Range;

use storage::engine::{AnySnapshot, RangeId, ReadMode, Snapshot, Space, Span, WriteBatch};
use storage::key::{BTREE_SIDS, UNLOGGED_SIDS, prefix_span, table_prefix};
use storage::mvcc::{TxnTag, Version, push_suffix, push_version, read_version};
use storage::{Result, Ts};

use crate::NodeId;

/// The group of the node registry, the id allocators and the timestamp oracle.
pub const META: RangeId = RangeId(1);
/// The first range of table data.
pub const FIRST_DATA: RangeId = RangeId(2);

/// Storage ids up to here hold the catalog and the server's other records.
pub(crate) const MAX_SYSTEM_SID: u64 = 16;
/// Storage ids from here on belong to tables.
const FIRST_USER_SID: u64 = 64;
/// The storage id of the keys that lie with the rows of their commits: commit marks in index 0, the change log in index 1. No table
/// has it.
pub const SLOTS_SID: u8 = FIRST_USER_SID as u8;
/// The storage id of the change log's global shard, in index 1 as well.
pub const GLOBAL_LOG_SID: u8 = SLOTS_SID - 1;
/// The storage id of the old definitions that readers of the change log need.
pub const ARCHIVE_SID: u8 = 19;

const STORE_LOCAL: u8 = 0x01;
const RANGE_LOCAL: u8 = 0x02;
const TABLES: u8 = 0x03;

const DESCRIPTOR: u8 = 0x00;
const FENCE: u8 = 0x01;
const TSO_LIMIT: u8 = 0x10;
const ALLOCATOR: u8 = 0x11;
const NODE: u8 = 0x12;
const FORMAT: u8 = 0x13;
const DIRECTORY: u8 = 0x14;
const DATA_LOSS: u8 = 0x18;
const RECOVERED_ALONE: u8 = 0x19;
const ROTATION: u8 = 0x1a;
const EPOCHS: u8 = 0x1b;
const TORN_RECOVERY: u8 = 0x1f;
const TIMELINE: u8 = 0x20;
const LSN_LIMIT: u8 = 0x28;
/// First tag byte of range-local keys that the layer above names.
pub const UPPER_TAGS: u8 = 0x80;

/// A key that belongs to `range` itself and travels with it; layers above use tags from `UPPER_TAGS`.
pub fn range_local(range: RangeId, tag: u8) -> Vec<u8> {
    let mut key = Vec::with_capacity(18);
    key.push(RANGE_LOCAL);
    key.extend_from_slice(&range.0.to_be_bytes());
    key.push(tag);
    key
}

pub fn descriptor(range: RangeId) -> Vec<u8> {
    range_local(range, DESCRIPTOR)
}

/// All keys that belong to a range itself.
pub(crate) fn all_local(range: RangeId) -> Span {
    let before_tag = |range| {
        let mut key = range_local(range, 0);
        key.pop();
        key
    };
    Span { lo: before_tag(range), hi: before_tag(RangeId(range.0 + 1)) }
}

/// Those of them that the layer above names.
pub(crate) fn upper_local(range: RangeId) -> Span {
    Span { lo: range_local(range, UPPER_TAGS), ..all_local(range) }
}

/// The keys of all tables.
pub(crate) fn tables() -> Span {
    Span { lo: vec![TABLES], hi: vec![] }
}

/// The keys that may be placed: of tables that are neither the system's nor temporary.
pub fn user_tables() -> Span {
    storage_ids(FIRST_USER_SID..UNLOGGED_SIDS)
}

/// The keys of clients' data that belongs to no table, such as large objects and commit marks. Version 0.2.0 has placed them.
pub fn data_outside_tables() -> Span {
    storage_ids(MAX_SYSTEM_SID + 1..FIRST_USER_SID)
}

/// The keys of all mark slots. They take the placement policy of the range that holds them.
pub fn mark_slots() -> Span {
    prefix_span(&table_prefix(SLOTS_SID.into(), 0))
}

/// The keys that are set aside for the commit marks of one range. They lie in another range until they are moved there.
pub fn mark_slot(range: RangeId) -> Span {
    let start = |range: u64| [&table_prefix(SLOTS_SID.into(), 0)[..], &range.to_be_bytes()].concat();
    Span { lo: start(range.0), hi: start(range.0 + 1) }
}

/// The range in whose mark slot a key lies.
pub fn mark_slot_owner(key: &[u8]) -> Option<RangeId> {
    let rest = key.strip_prefix(&table_prefix(SLOTS_SID.into(), 0)[..])?;
    Some(RangeId(u64::from_be_bytes(*rest.first_chunk()?)))
}

/// The keys of the change log: those of its global shard, and those of the ranges' shards.
pub fn change_log() -> [Span; 2] {
    [GLOBAL_LOG_SID, SLOTS_SID].map(|sid| prefix_span(&table_prefix(sid.into(), 1)))
}

/// Whether a key is stored only for replication slots.
pub(crate) fn is_for_replication(key: &[u8]) -> bool {
    matches!(key, [TABLES, GLOBAL_LOG_SID | SLOTS_SID, 1, ..] | [TABLES, ARCHIVE_SID, ..])
}

/// The shard of the change log that is set aside for a range, like its mark slot; or the global shard.
pub fn log_shard(range: Option<RangeId>) -> Span {
    let (sid, number) = range.map_or((GLOBAL_LOG_SID, 0), |range| (SLOTS_SID, range.0));
    let start = |number: u64| [&[TABLES, sid, 1][..], &number.to_be_bytes()].concat();
    Span { lo: start(number), hi: start(number + 1) }
}

/// All keys that are set aside for ranges: mark slots and log shards.
pub(crate) fn slots() -> Span {
    let [_, shards] = change_log();
    Span { lo: mark_slots().lo, ..shards }
}

/// The mark slot or log shard in which a key lies, and the range that it is meant for.
pub(crate) fn slot_of(key: &[u8]) -> Option<(RangeId, Span)> {
    let [TABLES, SLOTS_SID, index @ (0 | 1), rest @ ..] = key else { return None };
    let owner = RangeId(u64::from_be_bytes(*rest.first_chunk()?));
    Some((owner, if *index == 0 { mark_slot(owner) } else { log_shard(Some(owner)) }))
}

/// The last storage id of each engine. Ids rise, so a range with one of these is where new tables begin.
pub fn future_tables() -> [Span; 2] {
    [BTREE_SIDS, UNLOGGED_SIDS].map(|end| storage_ids(end - 1..end))
}

fn storage_ids(sids: Range<u64>) -> Span {
    let first_of = |sid| {
        let mut key = table_prefix(sid, 0);
        // The index number 0 is one byte.
        key.pop();
        key
    };
    Span { lo: first_of(sids.start), hi: first_of(sids.end) }
}

pub(crate) fn fence(range: RangeId) -> Vec<u8> {
    range_local(range, FENCE)
}

pub(crate) fn directory() -> Span {
    Span { lo: range_local(META, DIRECTORY), hi: range_local(META, DIRECTORY + 1) }
}

pub(crate) fn directory_entry(range: RangeId) -> Vec<u8> {
    [&range_local(META, DIRECTORY)[..], &range.0.to_be_bytes()].concat()
}

/// The range whose entry in the directory a key of the engine names.
pub(crate) fn listed_range(key: &[u8]) -> Option<RangeId> {
    let rest = key.strip_prefix(&range_local(META, DIRECTORY)[..])?;
    Some(RangeId(u64::from_be_bytes(*rest.first_chunk()?)))
}

pub(crate) fn tso_limit() -> Vec<u8> {
    range_local(META, TSO_LIMIT)
}

pub(crate) fn timeline() -> Vec<u8> {
    range_local(META, TIMELINE)
}

pub(crate) fn data_loss() -> Vec<u8> {
    range_local(META, DATA_LOSS)
}

pub(crate) fn recovered_alone() -> Vec<u8> {
    range_local(META, RECOVERED_ALONE)
}

pub(crate) fn torn_recovery() -> Vec<u8> {
    range_local(META, TORN_RECOVERY)
}

pub(crate) fn allocator(name: &str) -> Vec<u8> {
    let mut key = range_local(META, ALLOCATOR);
    key.extend_from_slice(name.as_bytes());
    key
}

pub(crate) fn node(id: NodeId) -> Vec<u8> {
    let mut key = range_local(META, NODE);
    key.extend_from_slice(&id.0.to_be_bytes());
    key
}

pub(crate) fn format() -> Vec<u8> {
    range_local(META, FORMAT)
}

pub(crate) fn rotation() -> Vec<u8> {
    range_local(META, ROTATION)
}

/// The batch of the meta group that replaces the record of the gateways' epochs.
pub fn store_epochs(record: &[u8]) -> WriteBatch {
    let mut batch = WriteBatch::new();
    put(&mut batch, range_local(META, EPOCHS), record);
    batch
}

pub fn stored_epochs(snapshot: &AnySnapshot) -> Result<Option<Vec<u8>>> {
    get(snapshot, &range_local(META, EPOCHS))
}

pub(crate) fn lsn_limit() -> Vec<u8> {
    range_local(META, LSN_LIMIT)
}

/// The batch of the meta group that replaces the limit of LSNs.
pub fn store_lsn_limit(limit: u64) -> WriteBatch {
    let mut batch = WriteBatch::new();
    put(&mut batch, lsn_limit(), &limit.to_be_bytes());
    batch
}

pub fn stored_lsn_limit(snapshot: &AnySnapshot) -> Result<Option<u64>> {
    get_u64(snapshot, &lsn_limit())
}

/// Whether `Members` has a copy of what a key of the engine holds.
pub(crate) fn is_of_members(key: &[u8]) -> bool {
    node_of(key).is_some() || key.starts_with(&format()) || key.starts_with(&rotation())
}

/// The records of all nodes.
pub(crate) fn nodes() -> Span {
    Span { lo: range_local(META, NODE), hi: range_local(META, NODE + 1) }
}

/// The node whose record a key of the engine names.
pub(crate) fn node_of(key: &[u8]) -> Option<NodeId> {
    let rest = key.strip_prefix(&range_local(META, NODE)[..])?;
    Some(NodeId(u64::from_be_bytes(*rest.first_chunk()?)))
}

/// The range that a range-local key belongs to; `None` for other keys.
pub fn owner(key: &[u8]) -> Option<RangeId> {
    let rest = key.strip_prefix(&[RANGE_LOCAL])?;
    Some(RangeId(u64::from_be_bytes(*rest.first_chunk()?)))
}

/// The keys that a range has in a new cluster, besides its range-local ones. Any later range gets its keys from a split.
pub(crate) fn first_span(range: RangeId) -> Option<Span> {
    match range {
        META => Some(Span { lo: vec![STORE_LOCAL], hi: vec![RANGE_LOCAL] }),
        FIRST_DATA => Some(tables()),
        _ => None,
    }
}

/// Writes the single version of a key of this module.
pub(crate) fn put(batch: &mut WriteBatch, mut key: Vec<u8>, value: &[u8]) {
    push_suffix(&mut key, Ts::ZERO);
    let mut version = Vec::with_capacity(value.len() + storage::mvcc::HEADER);
    push_version(&mut version, Version { tag: TxnTag(0), row: Some(value) });
    batch.put(Space::Data, &key, &version);
}

pub(crate) fn delete(batch: &mut WriteBatch, mut key: Vec<u8>) {
    push_suffix(&mut key, Ts::ZERO);
    batch.delete(Space::Data, &key);
}

/// Reads the single version of a key of this module.
pub(crate) fn get(snapshot: &AnySnapshot, key: &[u8]) -> Result<Option<Vec<u8>>> {
    match snapshot.get_le_ts(key, Ts::MAX, ReadMode::Block)? {
        Some((_, value)) => Ok(read_version(&value)?.row.map(<[u8]>::to_vec)),
        None => Ok(None),
    }
}

/// Reads a stored u64.
pub(crate) fn get_u64(snapshot: &AnySnapshot, key: &[u8]) -> Result<Option<u64>> {
    let Some(bytes) = get(snapshot, key)? else { return Ok(None) };
    let bytes = bytes.try_into().map_err(|_| storage::Error::Malformed { what: "stored counter" })?;
    Ok(Some(u64::from_be_bytes(bytes)))
}
