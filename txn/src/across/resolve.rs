//! Removes the records and intents of commits that have happened, many at a time and in the background.
//!
//! Three rounds, each for all ranges at once: records say "committed", locks go, records go. A crash in between
//! leaves something that `recover` reads the same way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use futures::executor::block_on;
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{RangeId, WriteBatch};

use super::{Traces, record};
use crate::injected::Bug;
use crate::{Key, Result, TxnDb};

/// The commits whose records and intents can go.
#[derive(Default)]
pub(crate) struct Resolver {
    waiting: Mutex<Vec<Traces>>,
    running: AtomicBool,
}

impl Resolver {
    /// Takes over a commit that has happened.
    pub(super) fn add(&self, db: &Arc<TxnDb>, traces: Traces) {
        self.waiting.lock().push(traces);
        if !self.running.swap(true, SeqCst) {
            let db = db.clone();
            let backend = db.backend.clone();
            backend.spawn(Box::new(move || run(&db)));
        }
    }

    /// What waits now. Nothing: the work ends, and the next commit begins it again.
    fn take(&self) -> Vec<Traces> {
        let mut waiting = self.waiting.lock();
        if waiting.is_empty() {
            self.running.store(false, SeqCst);
        }
        std::mem::take(&mut waiting)
    }
}

fn run(db: &Arc<TxnDb>) {
    loop {
        // A pause lets more come together: these rounds share the log with everybody's commits.
        block_on(db.backend.pause(db.limits.resolve_pause));
        let commits = db.resolver.take();
        if commits.is_empty() {
            return;
        }
        if let Err(error) = block_on(resolve(db, &commits)) {
            tracing::debug!(%error, "traces of commits across ranges stay until the next start");
        }
    }
}

async fn resolve(db: &Arc<TxnDb>, commits: &[Traces]) -> Result<()> {
    let mut by_anchor: BTreeMap<RangeId, Vec<Ts>> = BTreeMap::new();
    commits.iter().for_each(|commit| by_anchor.entry(commit.anchor).or_default().push(commit.ts));
    if !db.participant.injected.has(Bug::LocksGoFirst) {
        for (anchor, all) in &by_anchor {
            db.backend.replicate((*anchor).into(), || committed(*anchor, all)).await?;
        }
    }
    let mut locks: Vec<Witness<'_>> =
        commits.iter().flat_map(|c| c.witnesses.iter().map(|key| Witness { key, ts: c.ts })).collect();
    locks.sort_by_key(|witness| witness.key);
    db.backend
        .replicate_by_key(&locks, |locks| {
            let mut batch = WriteBatch::new();
            locks.iter().for_each(|witness| record::delete_lock(&mut batch, witness.key, witness.ts));
            batch
        })
        .await?;
    for (anchor, all) in &by_anchor {
        db.backend.replicate((*anchor).into(), || record::removal(all, *anchor)).await?;
    }
    Ok(())
}

fn committed(anchor: RangeId, commits: &[Ts]) -> WriteBatch {
    let mut batch = WriteBatch::new();
    commits.iter().for_each(|ts| record::put_committed(&mut batch, anchor, *ts));
    batch
}

/// A lock, ordered by its key.
struct Witness<'c> {
    key: &'c Key,
    ts: Ts,
}

impl AsRef<[u8]> for Witness<'_> {
    fn as_ref(&self) -> &[u8] {
        self.key
    }
}
