//! Follows the key-change chain from the key under which a snapshot saw a row to its current key.
//!
//! Rows whose key changes, and those that are replaced by another row, record that in the version that ends them
//! (`key_changes`). So a statement that has waited for a row finds it under its new key, and does not take another row for it.
//! It follows the key-change chain only if the row has changed since its snapshot, and something of the kind has happened in
//! the index (`Participant::breaks`).

use storage::Ts;
use storage::engine::{AnySnapshot, Iter, ReadMode, Snapshot, Space, Span};
use storage::mvcc;
use txn_keys::Coverage;

use crate::db::off_thread;
use crate::large::Unresolved;
use crate::large::validate::net_write;

use txn_buffer::key_changes;

use crate::{Direction, Key, Result, Transaction, TxnDb};

/// What a version says of the row before it, and whether it has one itself.
struct Step {
    ts: Ts,
    key_changes: Option<Key>,
    has_row: bool,
}

impl Transaction {
    /// The key of the row that a snapshot at `since` has under `key`, as committed; `None`: it is deleted. The result holds for
    /// as long as the row is locked under it.
    pub async fn whereabouts(&self, key: &Key, since: Ts) -> Result<Option<Key>> {
        let (db, prefix) = (self.db.clone(), txn_keys::index_prefix(key));
        if !db.leads_key(key) {
            db.close_key(txn_keys::hash(key), key, db.snapshot_ts(), None).await?;
        }
        let is_heard = db.leads_key(key) || db.ranges().is_local(key);
        if is_heard && db.participant.breaks.stamp(Coverage::Index(txn_keys::hash(prefix)), since).is_some() {
            return Ok(Some(key.clone()));
        }
        if db.needs_refresh() {
            // The chain may lead through any range of the index.
            db.refresh().await?;
            db.close_span(&txn_keys::span_of_prefix(prefix), db.snapshot_ts(), None).await?;
        }
        let key = key.clone();
        off_thread(move || follow(&db, key, since)).await
    }
}

fn follow(db: &TxnDb, mut key: Key, mut since: Ts) -> Result<Option<Key>> {
    // List the large transactions before taking the snapshot: one that is resolved in between is then in the data space.
    let unresolved = db.participant.large.unresolved(Ts::MAX);
    let snapshot = db.backend.snapshot();
    let steps = |key: &Key, since| steps_after(&unresolved, &snapshot, key, since);
    loop {
        let Some(next) = steps(&key, since)?.into_iter().min_by_key(|step| step.ts) else {
            return Ok(Some(key));
        };
        since = next.ts;
        // The row that was there leaves first; one that has arrived is the next to leave after that.
        let (mut step, mut arrived) = (next, None);
        loop {
            let list = step.key_changes.take().unwrap_or_default();
            let Some((at, to)) = key_changes::read(&list).find(|(at, _)| Some(*at) > arrived) else { break };
            if to.is_empty() {
                return Ok(None);
            }
            (key, arrived) = (Key::copy_from_slice(to), Some(at));
            let Some(there) = steps(&key, since.prev())?.into_iter().find(|step| step.ts == since) else {
                return Ok(None);
            };
            step = there;
        }
        if !step.has_row {
            return Ok(None);
        }
    }
}

/// The versions of a key above a timestamp.
fn steps_after(unresolved: &[Unresolved], snapshot: &AnySnapshot, key: &Key, since: Ts) -> Result<Vec<Step>> {
    let mut steps = vec![];
    let (mut lo, mut hi) = (key.to_vec(), key.to_vec());
    mvcc::push_suffix(&mut lo, Ts::MAX);
    mvcc::push_suffix(&mut hi, since);
    let mut iter = snapshot.iter(Space::Data, &Span { lo: lo.clone(), hi }, ReadMode::Block)?;
    let mut valid = iter.seek_ge(&lo)?;
    while valid {
        let ((_, ts), value) = (mvcc::split(iter.key())?, iter.value());
        let key_changes = mvcc::key_changes(value)?.map(Key::copy_from_slice);
        steps.push(Step { ts, key_changes, has_row: mvcc::read_version(value)?.row.is_some() });
        valid = iter.next()?;
    }
    let only = Span { lo: key.to_vec(), hi: [&key[..], &[0]].concat() };
    for large in unresolved {
        let Some(ts) = large.committed().filter(|ts| *ts > since) else { continue };
        if !large.covers(key) || steps.iter().any(|step| step.ts == ts) {
            continue;
        }
        let spill_area = large.writes().cursor(snapshot, &only, Direction::Forward, None)?;
        if let Some((write, _)) = spill_area.current().and_then(|(_, writes)| net_write(large, writes)) {
            let key_changes = write.key_changes.as_deref().cloned();
            steps.push(Step { ts, key_changes, has_row: write.row.is_some() });
        }
    }
    Ok(steps)
}
