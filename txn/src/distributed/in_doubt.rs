//! The outcome of a gateway's commit that the end of a term has interrupted.
//!
//! The next meta leader decides every such commit before it serves a read of its keys. The versions of a commit carry its tag, so
//! the gateway looks for one of them. If there is none, the commit never happens, and can be sent again: the session still holds
//! its locks.

use std::sync::Arc;

use cluster::limits::UNAVAILABLE_TIMEOUT;
use storage::Ts;
use storage::mvcc::TxnTag;
use txn_buffer::Expect;

use crate::commit::Work;
use crate::injected::Bug;
use crate::outage::OUTAGE_POLL;
use crate::participant::cache::Newest;
use crate::pins::Pin;
use crate::transaction::Require;
use crate::{Error, Key, Result, TxnDb};

/// How to recognize a commit. It is made before the commit is sent.
pub(super) struct Probe {
    /// A key that the commit writes. `None`: it writes none, or only one that depends on its timestamp.
    key: Option<Key>,
    writes_nothing: bool,
    tag: TxnTag,
    /// The commit lies above it.
    since: Pin,
}

impl Probe {
    pub(super) fn new(db: &TxnDb, work: &Work, tag: TxnTag) -> Probe {
        let head = work.pending_head();
        let mut written = (0..work.keys.len()).filter(|at| !work.writes[*at].is_nothing());
        let key = written.find(|at| Some(*at) != head).map(|at| work.keys[at].clone());
        Probe {
            writes_nothing: key.is_none() && head.is_none(),
            key,
            tag,
            since: db.pins.pin(db.snapshot_ts()),
        }
    }

    /// Waits for the next meta leader. Returns the commit's timestamp; `None`: it has not happened.
    pub(super) async fn outcome(&self, db: &Arc<TxnDb>) -> Result<Option<Ts>> {
        db.await_resumption().await?;
        db.refresh().await?;
        let Some(key) = &self.key else {
            return if self.writes_nothing { Ok(None) } else { Err(Error::OutcomeUnknown) };
        };
        let (mut at, mut committed) = (db.snapshot_ts(), None);
        // Later commits may have written over it, and the rollback of one repeats its tag.
        while at > self.since.ts() && !db.participant.injected.has(Bug::CommitsInDoubtRepeated) {
            let version = read(db, key, at).await?;
            if version.ts <= self.since.ts() {
                break;
            }
            if version.tag == self.tag {
                committed = Some(version.ts);
            }
            at = version.ts.prev();
        }
        Ok(committed)
    }
}

/// The rollback of a parallel commit writes the old rows again, at the commit's timestamp. The next attempt must not take them for
/// changes by others.
pub(super) async fn accept_rollback(db: &Arc<TxnDb>, work: &mut Work) {
    let (now, mut keeps_snapshot) = (db.snapshot_ts(), true);
    // After an error the next attempt finds a conflict, or the same error.
    let is_unchanged =
        async |key: &Key, since: Ts| is_only_rewritten(db, key, since, now).await.unwrap_or(false);
    for ((key, write), required) in work.keys.iter().zip(&work.writes).zip(&mut work.own_required) {
        if let Some(Require::Unchanged(since)) = required
            && is_unchanged(key, *since).await
        {
            *since = now.max(*since);
        }
        if let Some(snapshot) = work.snapshot.filter(|_| keeps_snapshot && write.expect == Expect::Any) {
            keeps_snapshot = is_unchanged(key, snapshot).await;
        }
    }
    work.snapshot = work.snapshot.map(|snapshot| if keeps_snapshot { now } else { snapshot });
}

/// Whether all versions of a key after `since` and up to `now` repeat the one before them.
async fn is_only_rewritten(db: &Arc<TxnDb>, key: &Key, since: Ts, now: Ts) -> Result<bool> {
    let mut version = read(db, key, now).await?;
    while version.ts > since {
        let before = read(db, key, version.ts.prev()).await?;
        if (before.tag, &before.row) != (version.tag, &version.row) {
            return Ok(false);
        }
        version = before;
    }
    Ok(true)
}

/// The new meta leader may not have opened the key's range yet.
async fn read(db: &Arc<TxnDb>, key: &Key, ts: Ts) -> Result<Newest> {
    let member = db.peers.member()?;
    let deadline = member.mono() + member.scale(UNAVAILABLE_TIMEOUT);
    loop {
        match db.read(key, ts).await {
            Err(error) if error.is_unavailable() && member.mono() < deadline => {
                db.backend.pause(OUTAGE_POLL).await
            }
            read => return read,
        }
    }
}
