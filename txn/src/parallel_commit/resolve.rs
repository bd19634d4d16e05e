//! Removes the records and intents of commits that have happened, many at a time and in the background.
//!
//! Three rounds, each for all ranges at once: records say "committed", locks go, records go. A crash in between
//! leaves something that `recover` reads the same way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{RangeId, WriteBatch};

use super::{CommitMetadata, record};
use crate::injected::Bug;
use crate::{Key, Result, TxnDb};

/// The commits whose records and intents can go.
#[derive(Default)]
pub(crate) struct Resolver {
    waiting: Mutex<Vec<CommitMetadata>>,
    running: AtomicBool,
}

impl Resolver {
    /// Takes over a commit that has happened.
    pub(super) fn add(&self, db: &Arc<TxnDb>, metadata: CommitMetadata) {
        self.waiting.lock().push(metadata);
        if !self.running.swap(true, SeqCst) {
            db.backend.spawn(Box::pin(run(db.clone())));
        }
    }

    /// What waits now. Nothing: the work ends, and the next commit begins it again.
    fn take(&self) -> Vec<CommitMetadata> {
        let mut waiting = self.waiting.lock();
        if waiting.is_empty() {
            self.running.store(false, SeqCst);
        }
        std::mem::take(&mut waiting)
    }
}

async fn run(db: Arc<TxnDb>) {
    loop {
        // A pause lets more come together: these rounds share the log with everybody's commits.
        db.backend.pause(db.limits.resolve_pause).await;
        let commits = db.resolver.take();
        if commits.is_empty() {
            return;
        }
        if let Err(error) = db.backend.with_retries(|| resolve(&db, &commits)).await {
            tracing::debug!(%error, "records and intents of parallel commits stay until the next start");
        }
    }
}

/// Idempotent.
async fn resolve(db: &Arc<TxnDb>, commits: &[CommitMetadata]) -> Result<()> {
    let mut by_primary: BTreeMap<RangeId, Vec<Ts>> = BTreeMap::new();
    commits.iter().for_each(|commit| by_primary.entry(commit.primary).or_default().push(commit.ts));
    if !db.participant.injected.has(Bug::LocksGoFirst) {
        for (primary, all) in &by_primary {
            db.backend.replicate((*primary).into(), || committed(*primary, all)).await?;
        }
    }
    let mut locks: Vec<Intent<'_>> =
        commits.iter().flat_map(|c| c.intents.iter().map(|key| Intent { key, ts: c.ts })).collect();
    locks.sort_by_key(|intent| intent.key);
    db.backend
        .replicate_by_key(&locks, |locks| {
            let mut batch = WriteBatch::new();
            locks.iter().for_each(|intent| record::delete_lock(&mut batch, intent.key, intent.ts));
            batch
        })
        .await?;
    for (primary, all) in &by_primary {
        db.backend.replicate((*primary).into(), || record::removal(all, *primary)).await?;
    }
    Ok(())
}

fn committed(primary: RangeId, commits: &[Ts]) -> WriteBatch {
    let mut batch = WriteBatch::new();
    commits.iter().for_each(|ts| record::put_committed(&mut batch, primary, *ts));
    batch
}

/// A lock, ordered by its key.
struct Intent<'c> {
    key: &'c Key,
    ts: Ts,
}

impl AsRef<[u8]> for Intent<'_> {
    fn as_ref(&self) -> &[u8] {
        self.key
    }
}
