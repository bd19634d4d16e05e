//! Removes the records and intents of commits that have happened, many at a time and in the background.
//!
//! Three rounds, each for all ranges at once: records say "committed", locks go, records go. A crash in between
//! leaves something that `recover` reads the same way. A commit in an unavailable range goes as far as it can without that range,
//! and is set aside until the range returns.
//!
//! With several leaders, every node sends each round to every other one. So while commits keep coming it runs one round after each
//! pause, in which the newest commits take their first step and the earlier ones their next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use futures::future::{join_all, join3};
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

/// What a commit's next round does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    MarkRecord,
    RemoveLocks,
    RemoveRecord,
}

/// The commits whose cleanup has begun.
#[derive(Default)]
struct Pipeline {
    commits: Vec<(Step, CommitMetadata)>,
    /// They begin again when the unavailable ranges change.
    deferred: Vec<CommitMetadata>,
    unavailable: RangeSet,
}

impl Pipeline {
    fn is_empty(&self) -> bool {
        self.commits.is_empty() && self.deferred.is_empty()
    }

    fn admit(&mut self, mut commits: Vec<CommitMetadata>, unavailable: RangeSet) {
        if self.unavailable != unavailable {
            // A step may have left out a range that is available by now.
            commits.extend(self.deferred.drain(..).chain(self.commits.drain(..).map(|(_, commit)| commit)));
            self.unavailable = unavailable;
        }
        assert!(
            self.deferred.is_empty() || !self.unavailable.is_empty(),
            "a cleanup waits only for an unavailable range"
        );
        self.commits.extend(commits.into_iter().map(|commit| (Step::MarkRecord, commit)));
    }

    /// After a round.
    fn advance(&mut self, db: &TxnDb) {
        for (step, commit) in std::mem::take(&mut self.commits) {
            match step {
                Step::MarkRecord => self.commits.push((Step::RemoveLocks, commit)),
                // A lock that stays would mean the opposite without its record.
                Step::RemoveLocks if needs(db, &commit, &self.unavailable) => self.deferred.push(commit),
                Step::RemoveLocks => self.commits.push((Step::RemoveRecord, commit)),
                Step::RemoveRecord => {}
            }
        }
    }

    /// Idempotent.
    async fn round(&self, db: &TxnDb, backend: &dyn Backend) -> Result<()> {
        // A primary that has merged away had no record left.
        let can_decide = |primary| !self.unavailable.contains(&primary) && db.ranges().get(primary).is_some();
        let [mut staged, committed, unlocked] = [Step::MarkRecord, Step::RemoveLocks, Step::RemoveRecord]
            .map(|due| {
                let commits =
                    self.commits.iter().filter(|(step, commit)| *step == due && can_decide(commit.primary));
                Vec::from_iter(commits.map(|(_, commit)| commit))
            });
        if db.participant.injected.has(Bug::LocksGoFirst) {
            staged.clear();
        }
        let intents = committed.iter().flat_map(|it| it.intents.iter().map(|key| Intent { key, ts: it.ts }));
        let mut locks = Vec::from_iter(intents);
        locks.retain(|lock| db.range_among(&self.unavailable, std::slice::from_ref(lock.key)).is_none());
        locks.sort_by_key(|lock| lock.key);
        let (marked, released, removed) = join3(
            in_primaries(backend, &staged, |primary, all| marks(primary, all, db.epoch())),
            backend.replicate_by_key(&locks, removals),
            in_primaries(backend, &unlocked, |primary, all| record::removal(all, primary)),
        )
        .await;
        marked.and(released).and(removed)
    }
}

async fn run(db: Arc<TxnDb>) {
    let (mut pipeline, mut backend) = (Pipeline::default(), db.backend_of_term());
    loop {
        let is_hurried = pause(&db).await;
        if (pipeline.is_empty() || backend.is_over()) && db.resolver.try_end() {
            return;
        }
        let commits = {
            let mut waiting = db.resolver.waiting.lock();
            if backend.is_over() {
                (pipeline, backend) = (Pipeline::default(), db.backend_of_term());
            }
            std::mem::take(&mut *waiting)
        };
        let rounds = if is_hurried || commits.is_empty() { 3 } else { 1 };
        pipeline.admit(commits, db.unavailable_ranges());
        for _ in 0..rounds {
            let round = Box::pin(backend.with_retries(|| pipeline.round(&db, &*backend)));
            let further = |now: &RangeSet| now.difference(&pipeline.unavailable).next().copied();
            match db.unless_unavailable(&further, round).await {
                Ok(Ok(())) => pipeline.advance(&db),
                Ok(Err(error)) => {
                    tracing::debug!(%error, "records and intents of parallel commits stay until the next start");
                    pipeline.commits.clear();
                }
                Err(_) => break,
            }
        }
    }
}

/// Lets more commits come together: the rounds share the log with everybody's commits. Returns whether it was cut short.
async fn pause(db: &TxnDb) -> bool {
    for _ in 0..SPREAD_PAUSES {
        db.backend.pause(db.limits.resolve_pause).await;
        if db.resolver.is_urgent.swap(false, SeqCst) || !db.peers.has_remote_ranges() || db.backend.is_over()
        {
            return true;
        }
    }
    false
}

fn needs(db: &TxnDb, commit: &CommitMetadata, ranges: &RangeSet) -> bool {
    ranges.contains(&commit.primary) || db.range_among(ranges, &commit.intents).is_some()
}

fn by_primary(commits: &[&CommitMetadata]) -> BTreeMap<RangeId, Vec<Ts>> {
    let mut by_primary: BTreeMap<RangeId, Vec<Ts>> = BTreeMap::new();
    commits.iter().for_each(|commit| by_primary.entry(commit.primary).or_default().push(commit.ts));
    by_primary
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

fn marks(primary: RangeId, commits: &[Ts], epoch: u32) -> WriteBatch {
    let mut batch = WriteBatch::new();
    commits.iter().for_each(|ts| record::put_committed(&mut batch, primary, *ts, epoch));
    batch
}

fn removals(locks: &[&Intent<'_>]) -> WriteBatch {
    let mut batch = WriteBatch::new();
    locks.iter().for_each(|lock| record::delete_lock(&mut batch, lock.key, lock.ts));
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
