//! Commits that change only tables that end with their session: nothing of them counts after a crash, so they wait
//! for no disk and are in no log.
//!
//! All else is as for other commits: latches, validation, timestamp, and `Participant::on_applied` before the commit is
//! acknowledged. A transaction that changes other tables as well, or has outgrown its buffer, goes the usual way with all it
//! wrote.

use storage::engine::{Engine as _, ReadMode, WriteBatch};

use crate::Result;
use crate::commit::Stamped;
use crate::db::off_thread;

/// Bytes of a batch that the thread of the session applies by itself: well below a millisecond.
const AT_ONCE: usize = 64 << 10;

/// Applies what is valid and has its timestamp. Dropping the future does not cancel the commit.
pub(crate) async fn commit(commit: Stamped) -> Result<()> {
    let batch = commit.batch(0..commit.work.keys.len());
    commit.db.participant.metrics.unlogged_commits.add(1);
    if batch.as_bytes().len() <= AT_ONCE {
        match apply(&commit, &batch, ReadMode::CacheOnly) {
            Err(storage::Error::WouldBlock) => {}
            applied => {
                commit.release();
                return Ok(applied?);
            }
        }
    }
    off_thread(move || {
        let applied = apply(&commit, &batch, ReadMode::Block);
        commit.release();
        Ok(applied?)
    })
    .await
}

fn apply(commit: &Stamped, batch: &WriteBatch, mode: ReadMode) -> storage::Result<()> {
    commit.db.backend.engine().apply_unlogged(batch, mode)?;
    commit.db.participant.on_applied(batch);
    Ok(())
}
