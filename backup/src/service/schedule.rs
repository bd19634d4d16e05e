//! The backups of a schedule: each when it is due, and `prune` after it. In between it compacts the archive.

use std::sync::Arc;
use std::time::Duration;

use storage::Ts;
use tokio::time::Instant;

use super::request::usable;
use super::{Run, Service, TakeRequest};
use crate::owner::require_owner;
use crate::prune::prune_before;
use crate::{Error, OwnershipPolicy, Repository, Result, Work, compact};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often it looks whether the files of its last backup are still there.
const CHECK_EVERY: Duration = Duration::from_secs(300);
const COMPACTION_INTERVAL: Duration = Duration::from_secs(60);
/// The pause after a failure doubles from the first to the second.
const RETRY: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(300));

enum Due {
    Full,
    Incremental,
}

pub(super) async fn run(service: Arc<Service>, run: Arc<Run>) {
    let (mut retry, mut checked) = (RETRY.0, None::<Instant>);
    let mut compacted = Instant::now();
    loop {
        if run.schedule.archive && compacted.elapsed() >= COMPACTION_INTERVAL {
            if let Err(error) = compact_archive(&service, &run).await {
                tracing::error!(schedule = run.schedule.name, %error, "could not merge files of the archive");
            }
            compacted = Instant::now();
        }
        let mut due = due(&service, &run).await;
        if due.is_none() && checked.is_none_or(|checked| checked.elapsed() >= CHECK_EVERY) {
            checked = Some(Instant::now());
            due = is_lost(&service, &run).await.then_some(Due::Full);
        }
        let Some(due) = due else {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        };
        let failure = back_up(&service, &run, due).await.err().map(|error| error.to_string());
        run.now.lock().backup_error.clone_from(&failure);
        match failure {
            None => retry = RETRY.0,
            Some(error) => {
                checked = None;
                tracing::error!(
                    schedule = run.schedule.name,
                    error,
                    "a scheduled backup, or the pruning after it, has failed"
                );
                tokio::time::sleep(retry).await;
                retry = RETRY.1.min(retry * 2);
            }
        }
    }
}

async fn due(service: &Service, run: &Run) -> Option<Due> {
    let begun = if run.schedule.archive { run.await_epoch().await?.1 } else { Ts::ZERO };
    let mut state = service.state.get();
    state.scheduled(run.schedule.id).filter(|scheduled| !scheduled.is_paused)?;
    let Some(last) = state.last(&run.target) else { return Some(Due::Full) };
    // If the check itself fails, the backup reports why.
    if super::require_no_data_loss(&service.db, last.ts).is_err() {
        return Some(Due::Full);
    }
    let age = |ts: Ts| Duration::from_millis(service.db.clock().millis().saturating_sub(ts.millis()));
    let is_due = last.ts < begun || age(last.ts) >= run.schedule.every;
    is_due.then(|| if age(last.full) >= run.schedule.full_every { Due::Full } else { Due::Incremental })
}

/// Whether somebody has removed a file that the last backup needs. A paused schedule only reports it.
async fn is_lost(service: &Service, run: &Run) -> bool {
    let mut state = service.state.get();
    let Some(last) = state.last(&run.target).map(|last| last.id.clone()) else { return false };
    let place = run.schedule.place.clone();
    let found = Work::run(move |work| usable(work, &Repository::open(work, &place)?, last)).await;
    let Err(error @ (Error::Missing { .. } | Error::Damaged { .. })) = found else { return false };
    tracing::error!(schedule = run.schedule.name, %error, "the last backup is lost");
    run.now.lock().backup_error = Some(error.to_string());
    state.scheduled(run.schedule.id).is_some_and(|scheduled| !scheduled.is_paused)
}

async fn back_up(service: &Arc<Service>, run: &Run, due: Due) -> Result<()> {
    let (place, incremental) = (run.schedule.place.clone(), matches!(due, Due::Incremental));
    let (schedule, ownership) = (Some(run.schedule.id), OwnershipPolicy::IfFree);
    let taken = service
        .take(TakeRequest { place, ownership, incremental, database: None, pid: None, schedule })
        .await;
    // Also after a failure: the location may be full.
    taken.and(prune_expired(service, run).await)
}

/// It does not `claim` the location, which may have to write to it.
async fn prune_expired(service: &Service, run: &Run) -> Result<()> {
    let Some(cluster) = service.cluster() else { return Ok(()) };
    let (now, timeline, place) = (service.db.clock(), service.db.timeline(), run.schedule.place.clone());
    let horizon = timeline.before(now, run.schedule.keep);
    let mut pruned = Work::run(move |work| {
        let repository = Repository::open(work, &place)?;
        require_owner(work, &repository, cluster)?;
        prune_before(work, &repository, timeline.time_of(now), |_| horizon)
    })
    .await?;
    pruned.faults.pop().map_or(Ok(()), Err)
}

async fn compact_archive(service: &Service, run: &Run) -> Result<()> {
    let ((repository, _), now) =
        (service.claim(&run.schedule.place, OwnershipPolicy::IfFree).await?, service.db.clock());
    Work::run(move |work| compact(work, &repository, now)).await
}
