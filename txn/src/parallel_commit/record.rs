//! What a parallel commit leaves on the disk until it is resolved. Numbers are LEB128 varints, a list of keys is their count,
//! then each as length and bytes.
//!
//! | value | bytes |
//! |---|---|
//! | record, staged | 1 · keys that the primary's part wrote · intents: one key of every other part of its round |
//! | record, committed | 2 |
//! | lock | range of the record · keys that its part wrote |
//!
//! A gateway appends its epoch to each of them. The meta leader appends nothing.

use storage::engine::batch::{get_varint, put_varint};
use storage::engine::{RangeId, Space, WriteBatch};
use storage::mvcc::{TxnTag, Version, push_suffix, push_version};
use storage::{Error, Result, Ts};

use super::CommitMetadata;
use crate::Key;

const RECORDS: u8 = cluster::keys::UPPER_TAGS + 3;

const STAGED: u8 = 1;
const COMMITTED: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record {
    Staged { keys: Vec<Key>, intents: Vec<Key> },
    Committed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub(super) primary: RangeId,
    pub(super) keys: Vec<Key>,
    pub(super) epoch: u32,
}

/// The user key of a record.
fn key(primary: RangeId, ts: Ts) -> Vec<u8> {
    let mut key = cluster::keys::range_local(primary, RECORDS);
    key.extend_from_slice(&ts.0.to_be_bytes());
    key
}

/// The commit whose record a range-local user key names.
pub(super) fn owner(user_key: &[u8]) -> Option<(RangeId, Ts)> {
    let primary = cluster::keys::owner(user_key)?;
    let rest = user_key.strip_prefix(&cluster::keys::range_local(primary, RECORDS)[..])?;
    Some((primary, Ts(u64::from_be_bytes(rest.try_into().ok()?))))
}

fn put(batch: &mut WriteBatch, primary: RangeId, ts: Ts, record: &[u8]) {
    let (mut key, mut value) = (key(primary, ts), Vec::new());
    push_suffix(&mut key, Ts::ZERO);
    push_version(&mut value, Version { tag: TxnTag(0), row: Some(record) });
    batch.put(Space::Data, &key, &value);
}

pub(super) fn put_staged(batch: &mut WriteBatch, metadata: &CommitMetadata, keys: &[Key], epoch: u32) {
    // Recovery counts the intents, and would find none under a key of the primary's part.
    assert!(metadata.intents.is_sorted_by(|a, b| a < b), "each part has an intent of its own");
    assert!(keys.iter().all(|key| metadata.intents.binary_search(key).is_err()), "the primary has no intent");
    let mut record = vec![STAGED];
    put_keys(&mut record, keys);
    put_keys(&mut record, &metadata.intents);
    put_epoch(&mut record, epoch);
    put(batch, metadata.primary, metadata.ts, &record);
}

pub(super) fn put_committed(batch: &mut WriteBatch, primary: RangeId, ts: Ts, epoch: u32) {
    let mut record = vec![COMMITTED];
    put_epoch(&mut record, epoch);
    put(batch, primary, ts, &record);
}

/// The lock of a part that wrote `keys`, under the first of them.
pub(super) fn put_lock(batch: &mut WriteBatch, metadata: &CommitMetadata, keys: &[Key], epoch: u32) {
    let mut lock = vec![];
    put_varint(&mut lock, metadata.primary.0);
    put_keys(&mut lock, keys);
    put_epoch(&mut lock, epoch);
    batch.put(Space::Intent, &at(&keys[0], metadata.ts), &lock);
}

pub(super) fn delete_lock(batch: &mut WriteBatch, intent: &[u8], ts: Ts) {
    batch.delete(Space::Intent, &at(intent, ts));
}

pub(super) fn put_version(batch: &mut WriteBatch, user_key: &[u8], ts: Ts, tag: TxnTag, row: &[u8]) {
    let mut value = Vec::new();
    push_version(&mut value, Version { tag, row: Some(row) });
    batch.put(Space::Data, &at(user_key, ts), &value);
}

pub(super) fn delete_version(batch: &mut WriteBatch, user_key: &[u8], ts: Ts) {
    batch.delete(Space::Data, &at(user_key, ts));
}

pub(super) fn delete(batch: &mut WriteBatch, primary: RangeId, ts: Ts) {
    batch.delete(Space::Data, &at(&key(primary, ts), Ts::ZERO));
}

/// Removes the records of commits that have the same primary.
pub(super) fn removal(commits: &[Ts], primary: RangeId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    commits.iter().for_each(|ts| delete(&mut batch, primary, *ts));
    batch
}

fn at(user_key: &[u8], ts: Ts) -> Vec<u8> {
    let mut key = user_key.to_vec();
    push_suffix(&mut key, ts);
    key
}

/// Also returns the epoch that has written it.
pub(super) fn read(bytes: &[u8]) -> Result<(Record, u32)> {
    let record = match bytes.split_first() {
        Some((&COMMITTED, rest)) => Some(Record::Committed).zip(get_epoch(rest)),
        Some((&STAGED, mut rest)) => get_keys(&mut rest)
            .zip(get_keys(&mut rest))
            .map(|(keys, intents)| Record::Staged { keys, intents })
            .zip(get_epoch(rest)),
        _ => None,
    };
    record.ok_or(Error::Malformed { what: "record of a parallel commit" })
}

pub(super) fn read_lock(mut bytes: &[u8]) -> Result<Lock> {
    let primary = get_varint(&mut bytes).map(RangeId);
    let lock = primary.zip(get_keys(&mut bytes)).zip(get_epoch(bytes));
    let lock = lock.map(|((primary, keys), epoch)| Lock { primary, keys, epoch });
    lock.ok_or(Error::Malformed { what: "intent of a parallel commit" })
}

fn put_epoch(out: &mut Vec<u8>, epoch: u32) {
    if epoch != 0 {
        put_varint(out, epoch.into());
    }
}

/// The epoch must be all that is left.
fn get_epoch(mut rest: &[u8]) -> Option<u32> {
    if rest.is_empty() {
        return Some(0);
    }
    u32::try_from(get_varint(&mut rest)?).ok().filter(|_| rest.is_empty())
}

fn put_keys(out: &mut Vec<u8>, keys: &[Key]) {
    put_varint(out, keys.len() as u64);
    for key in keys {
        put_varint(out, key.len() as u64);
        out.extend_from_slice(key);
    }
}

fn get_keys(rest: &mut &[u8]) -> Option<Vec<Key>> {
    let count = get_varint(rest)?;
    let mut keys = vec![];
    for _ in 0..count {
        let length = usize::try_from(get_varint(rest)?).ok()?;
        let (key, tail) = rest.split_at_checked(length)?;
        keys.push(Key::copy_from_slice(key));
        *rest = tail;
    }
    Some(keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::engine::Op;
    use storage::mvcc;

    #[test]
    fn records_and_locks_are_as_documented_and_cut_bytes_are_rejected() {
        let key = |text: &str| Key::copy_from_slice(text.as_bytes());
        let metadata = CommitMetadata { primary: RangeId(300), ts: Ts(7), intents: vec![key("m")] };
        let mut batch = WriteBatch::new();
        put_staged(&mut batch, &metadata, &[key("a"), key("bc")], 0);
        put_lock(&mut batch, &metadata, &[key("m"), key("n")], 0);
        put_committed(&mut batch, RangeId(300), Ts(7), 5);
        let ops: Vec<Op<'_>> = batch.iter().collect();
        let Op::Put { key: at_record, value, .. } = ops[0] else { panic!() };
        assert_eq!(owner(mvcc::split(at_record).unwrap().0), Some((RangeId(300), Ts(7))));
        let staged = mvcc::read_version(value).unwrap().row.unwrap();
        assert_eq!(staged, b"\x01\x02\x01a\x02bc\x01\x01m");
        let record = Record::Staged { keys: vec![key("a"), key("bc")], intents: vec![key("m")] };
        assert_eq!(read(staged).unwrap(), (record.clone(), 0));
        assert_eq!(read(&[staged, b"\x05"].concat()).unwrap(), (record, 5));
        let Op::Put { space: Space::Intent, key: at_lock, value: lock } = ops[1] else { panic!() };
        assert_eq!(mvcc::split(at_lock).unwrap(), (&b"m"[..], Ts(7)));
        assert_eq!(lock, b"\xac\x02\x02\x01m\x01n");
        assert_eq!(
            read_lock(lock).unwrap(),
            Lock { primary: RangeId(300), keys: vec![key("m"), key("n")], epoch: 0 }
        );
        assert_eq!(read_lock(&[lock, b"\x05"].concat()).unwrap().epoch, 5);
        assert!(read_lock(&[lock, b"\x05\x05"].concat()).is_err());
        let Op::Put { value, .. } = ops[2] else { panic!() };
        assert_eq!(read(mvcc::read_version(value).unwrap().row.unwrap()).unwrap(), (Record::Committed, 5));
        for cut in 0..staged.len() {
            assert!(read(&staged[..cut]).is_err(), "cut at {cut}");
        }
        for cut in 0..lock.len() {
            assert!(read_lock(&lock[..cut]).is_err(), "cut at {cut}");
        }
    }
}
