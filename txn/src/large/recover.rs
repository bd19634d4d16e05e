//! What large transactions have left behind when a lease ended: committed ones are resolved. The spill areas of others are removed,
//! unless their sessions go on at a gateway.

use std::sync::Arc;

use storage::engine::{AnySnapshot, Iter, ReadMode, Snapshot, Space};

use super::spill_area::{self, Layout};
use super::{Large, record, resolve};
use crate::distributed::resumption;
use crate::injected::Bug;
use crate::lock::TxnId;
use crate::{Result, TxnDb};

/// Returns when reads are right; the work goes on in the background.
pub(crate) fn recover(db: &Arc<TxnDb>) -> Result<()> {
    let snapshot = db.backend.snapshot();
    for layout in [Layout::Global, Layout::InRanges] {
        for (id, record) in record::all(&snapshot, layout)? {
            let large = Large::new(id, TxnId(0), record.tag, layout);
            large.set_contents(record.contents);
            large.slot.end();
            if let Some(ts) = record.committed {
                large.set_committed(ts);
                db.participant.large.add(large.clone());
            }
            resumption::finish_when_resumed(db, large);
        }
    }
    if db.participant.injected.has(Bug::LeftoversSoughtLate) {
        let late = db.clone();
        db.backend.spawn(Box::pin(async move { drop(remove_lost(&late, &late.backend.snapshot())) }));
        return Ok(());
    }
    remove_lost(db, &snapshot)
}

/// Removes the global spill areas that have no record in `snapshot`. It has to be from before this lease's first transaction: an
/// open one has no record either.
fn remove_lost(db: &Arc<TxnDb>, snapshot: &AnySnapshot) -> Result<()> {
    let committed = Vec::from_iter(record::all(snapshot, Layout::Global)?.into_iter().map(|(id, _)| id));
    let span = spill_area::all_global();
    let mut iter = snapshot.iter(Space::Intent, &span, ReadMode::Block)?;
    let mut valid = iter.seek_ge(&span.lo)?;
    while valid {
        let Some(id) = spill_area::global_id(iter.key()) else { break };
        if !committed.contains(&id) {
            let (db, backend) = (db.clone(), db.backend.clone());
            backend.spawn(Box::pin(async move {
                if let Err(error) = resolve::remove_global(&db, id).await {
                    tracing::warn!(%error, id, "the spilled intents of a lost transaction stay until the next start");
                }
            }));
        }
        valid = iter.seek_ge(&spill_area::whole(Layout::Global, id).hi)?;
    }
    Ok(())
}
