//! The backups of a schedule: each when it is due, and `prune` after it.

use std::sync::Arc;
use std::time::Duration;

use storage::Ts;

use super::{Order, Run, Service};
use crate::{Repository, Result, Work, prune};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The pause after a failure doubles from the first to the second.
const RETRY: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(300));

enum Due {
    Full,
    Incremental,
}

pub(super) async fn run(service: Arc<Service>, run: Arc<Run>) {
    let mut retry = RETRY.0;
    loop {
        let Some(due) = due(&service, &run).await else {
            tokio::time::sleep(LOOK_EVERY).await;
            continue;
        };
        let failure = back_up(&service, &run, due).await.err().map(|error| error.to_string());
        run.now.lock().backup_error.clone_from(&failure);
        match failure {
            None => retry = RETRY.0,
            Some(error) => {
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
    let begun = if run.schedule.archive { run.await_stint().await?.1 } else { Ts::ZERO };
    let mut state = service.state.get();
    state.scheduled(run.schedule.id).filter(|scheduled| !scheduled.is_paused)?;
    let Some(last) = state.last(&run.target) else { return Some(Due::Full) };
    let age = |ts: Ts| Duration::from_millis(service.db.clock().millis().saturating_sub(ts.millis()));
    let is_due = last.ts < begun || age(last.ts) >= run.schedule.every;
    is_due.then(|| if age(last.full) >= run.schedule.full_every { Due::Full } else { Due::Incremental })
}

async fn back_up(service: &Arc<Service>, run: &Run, due: Due) -> Result<()> {
    let (place, incremental) = (run.schedule.place.clone(), matches!(due, Due::Incremental));
    let schedule = Some(run.schedule.id);
    let taken =
        service.take(Order { place: place.clone(), incremental, database: None, pid: None, schedule }).await;
    // Also after a failure: the location may be full.
    let (features, now, keep) = (service.features.clone(), service.db.clock(), run.schedule.keep);
    let pruned =
        Work::run(move |work| prune(work, &Repository::open(work, &place, features)?, now, keep)).await;
    taken.and(pruned).map(drop)
}
