//! Removes the records and intents of commits that have happened, many at a time and in the background.
//!
//! Three rounds, each for all ranges at once: records say "committed", locks go, records go. A crash in between
//! leaves something that `recover` reads the same way. A commit in an unavailable range goes as far as it can without that range,
//! and is set aside until the range returns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use futures::future::join_all;
use parking_lot::Mutex;
use storage::Ts;
use storage::engine::{RangeId, WriteBatch};

use super::{CommitMetadata, record};
use crate::backend::Backend;
use crate::injected::Bug;
use crate::outage::RangeSet;
use crate::{Key, Result, TxnDb};

/// With several leaders the rounds are so many times rarer, since every node runs them in every range that it writes to.
const SPREAD_PAUSES: u32 = 10;

/// The commits whose records and intents can go.
#[derive(Default)]
pub(crate) struct Resolver {
    waiting: Mutex<Vec<CommitMetadata>>,
    running: AtomicBool,
    is_urgent: AtomicBool,
}

impl Resolver {
    /// Takes over a commit that has happened, unless the term of its `backend` is over: the next one's recovery must not meet these rounds.
    pub(super) fn add(&self, db: &Arc<TxnDb>, backend: &dyn Backend, metadata: CommitMetadata) {
        self.waiting.lock().extend((!backend.is_over()).then_some(metadata));
        if !self.running.swap(true, SeqCst) {
            db.backend.spawn(Box::pin(run(db.clone())));
        }
    }

    /// At a gateway whose term is over.
    pub(crate) fn clear(&self) {
        self.waiting.lock().clear();
    }

    /// Lets the next rounds begin early.
    pub(crate) fn hurry(&self) {
        self.is_urgent.store(true, SeqCst);
    }

    /// Ends the work if nothing waits. The next commit begins it again.
    fn try_end(&self) -> bool {
        let waiting = self.waiting.lock();
        if waiting.is_empty() {
            self.running.store(false, SeqCst);
        }
        waiting.is_empty()
    }
}

async fn run(db: Arc<TxnDb>) {
    let (mut deferred, mut unavailable) = (Vec::<CommitMetadata>::new(), RangeSet::new());
    let mut backend = db.backend_of_term();
    loop {
        // A pause lets more come together: these rounds share the log with everybody's commits.
        for _ in 0..SPREAD_PAUSES {
            db.backend.pause(db.limits.resolve_pause).await;
            if db.resolver.is_urgent.swap(false, SeqCst)
                || !db.peers.has_remote_ranges()
                || db.backend.is_over()
            {
                break;
            }
        }
        if (deferred.is_empty() || backend.is_over()) && db.resolver.try_end() {
            return;
        }
        let mut commits = {
            let mut waiting = db.resolver.waiting.lock();
            if backend.is_over() {
                deferred.clear();
                backend = db.backend_of_term();
            }
            std::mem::take(&mut *waiting)
        };
        let before = std::mem::replace(&mut unavailable, db.unavailable_ranges());
        if before != unavailable {
            commits.append(&mut deferred);
        }
        let rounds = Box::pin(backend.with_retries(|| resolve(&db, &*backend, &commits, &unavailable)));
        let resolved =
            db.unless_unavailable(&|now| now.difference(&unavailable).next().copied(), rounds).await;
        match resolved {
            Ok(Ok(())) => deferred.extend(commits.into_iter().filter(|it| needs(&db, it, &unavailable))),
            Ok(Err(error)) => {
                tracing::debug!(%error, "records and intents of parallel commits stay until the next start");
            }
            // A further range has become unavailable.
            Err(_) => commits.into_iter().for_each(|commit| db.resolver.add(&db, &*backend, commit)),
        }
    }
}

fn needs(db: &TxnDb, commit: &CommitMetadata, ranges: &RangeSet) -> bool {
    ranges.contains(&commit.primary) || db.range_among(ranges, &commit.intents).is_some()
}

fn by_primary(commits: &[&CommitMetadata]) -> BTreeMap<RangeId, Vec<Ts>> {
    let mut by_primary: BTreeMap<RangeId, Vec<Ts>> = BTreeMap::new();
    commits.iter().for_each(|commit| by_primary.entry(commit.primary).or_default().push(commit.ts));
    by_primary
}

/// Idempotent.
async fn resolve(
    db: &Arc<TxnDb>,
    backend: &dyn Backend,
    commits: &[CommitMetadata],
    unavailable: &RangeSet,
) -> Result<()> {
    // A primary that has merged away had no record left.
    let can_decide = |primary: RangeId| !unavailable.contains(&primary) && db.ranges().get(primary).is_some();
    let commits = Vec::from_iter(commits.iter().filter(|commit| can_decide(commit.primary)));
    let (mut locks, mut complete) = (vec![], vec![]);
    for commit in commits.iter().copied() {
        let is_available = |key: &&Key| db.range_among(unavailable, std::slice::from_ref(*key)).is_none();
        let before = locks.len();
        locks.extend(commit.intents.iter().filter(is_available).map(|key| Intent { key, ts: commit.ts }));
        // A lock that stays would mean the opposite without its record.
        complete.extend((locks.len() - before == commit.intents.len()).then_some(commit));
    }
    if !db.participant.injected.has(Bug::LocksGoFirst) {
        in_primaries(backend, &commits, |primary, all| committed(primary, all, db.epoch())).await?;
    }
    locks.sort_by_key(|intent| intent.key);
    backend
        .replicate_by_key(&locks, |locks| {
            let mut batch = WriteBatch::new();
            locks.iter().for_each(|intent| record::delete_lock(&mut batch, intent.key, intent.ts));
            batch
        })
        .await?;
    in_primaries(backend, &complete, |primary, all| record::removal(all, primary)).await
}

/// Replicates one batch in each primary range of some commits.
async fn in_primaries(
    backend: &dyn Backend,
    commits: &[&CommitMetadata],
    batch: impl Fn(RangeId, &[Ts]) -> WriteBatch + Sync,
) -> Result<()> {
    let (batch, mut rounds) = (&batch, vec![]);
    for (primary, all) in by_primary(commits) {
        rounds.push(backend.replicate(primary.into(), move || batch(primary, &all)));
    }
    join_all(rounds).await.into_iter().try_for_each(|outcome| outcome.map(drop))
}

fn committed(primary: RangeId, commits: &[Ts], epoch: u32) -> WriteBatch {
    let mut batch = WriteBatch::new();
    commits.iter().for_each(|ts| record::put_committed(&mut batch, primary, *ts, epoch));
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
