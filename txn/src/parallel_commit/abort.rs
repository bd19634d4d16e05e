//! Aborts a commit with placed parts, and frees its keys in each range without waiting for the others, which may be unavailable.
//!
//! A placed part is withdrawn by one batch, which undoes its versions and removes its lock or the record. That batch is atomic,
//! because a placed range does not split while a commit holds latches in it. A global part takes several batches. It is withdrawn
//! only when another part has been refused, so a crash in between finds an incomplete commit.
//!
//! Once one part is missing for good, the commit has not happened, whatever becomes of the others. The client hears of the failure
//! then. So it waits only if every part was sent to an unavailable range.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use storage::engine::{RangeId, WriteBatch};
use tokio::sync::oneshot;

use super::{CommitMetadata, Prewrite, Undone, abandon, keys_at, record, take_back, undo_writes};
use crate::backend::{Proposed, Rejected};
use crate::commit::Stamped;
use crate::detach::detach;
use crate::{Error, Key, Result};

struct Part {
    range: RangeId,
    keys: Vec<Key>,
    is_primary: bool,
}

/// Returns when the commit can no longer happen. The remaining parts are withdrawn in the background.
pub(super) async fn abort(commit: Stamped, prewrite: Prewrite) -> Result<()> {
    let (decide, decided) = oneshot::channel();
    detach(async move { withdraw_all(&commit, prewrite, decide).await });
    decided.await.map_err(|_| Error::OutcomeUnknown)
}

async fn withdraw_all(commit: &Stamped, mut prewrite: Prewrite, decide: oneshot::Sender<()>) {
    let (mut withdrawals, mut decide) = (FuturesUnordered::new(), Some(decide));
    for (at, (route, positions)) in prewrite.parts.iter().enumerate() {
        let part = Part { range: route.range, keys: keys_at(commit, positions), is_primary: at == 0 };
        withdrawals.push(withdraw(commit, part, prewrite.sent.remove(&at)));
    }
    while let Some(withdrawn) = withdrawals.next().await {
        if let Err(error) = withdrawn {
            tracing::warn!(%error, "an aborted commit is left to the next leader");
            return abandon(commit);
        }
        if let Some(decide) = decide.take() {
            // Nobody listens if the process is ending.
            let _ = decide.send(());
        }
    }
    commit.release();
}

async fn withdraw(commit: &Stamped, part: Part, sent: Option<Proposed>) -> Result<()> {
    if let Some(proposed) = sent {
        match proposed.await {
            Ok(()) => commit.backend().with_retries(|| undo(commit, &part)).await?,
            Err(Rejected::Unknown(error)) => return Err(error),
            Err(Rejected::Busy | Rejected::Moved | Rejected::Not(_)) => {}
        }
    }
    commit.release_part(&part.keys);
    Ok(())
}

async fn undo(commit: &Stamped, part: &Part) -> Result<()> {
    let (mut batch, ts) = (WriteBatch::new(), commit.ts);
    if !commit.db.ranges().is_placed(part.range) {
        let metadata = CommitMetadata { primary: part.range, ts, intents: vec![] };
        return match part.is_primary {
            true => take_back(&commit.db, commit.backend(), &metadata, &part.keys).await,
            false => undo_writes(&commit.db, commit.backend(), ts, &part.keys[..1], &part.keys).await,
        };
    }
    match part.is_primary {
        true => record::delete(&mut batch, part.range, ts),
        false => record::delete_lock(&mut batch, &part.keys[0], ts),
    }
    Undone::read_all(&commit.db, &part.keys, ts).await?.iter().for_each(|write| write.put(&mut batch, ts));
    while !commit.backend().replicate(part.range.into(), || batch.clone()).await? {}
    Ok(())
}
