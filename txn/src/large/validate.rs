//! The validation of one span of a large transaction, at the leader of its range.

use std::borrow::Cow;
use std::sync::Arc;

use storage::Ts;
use storage::engine::{Direction, ReadMode, Span};
use txn_buffer::key_changes;
use txn_buffer::{Expect, Write};

use super::Large;
use super::spill_area::{Kind, Spilled};
use crate::commit::{check_required, check_write};
use crate::db::off_thread;
use crate::injected::Bug;
use crate::ordered::OrderedReads;
use crate::transaction::Require;
use crate::{Key, Result, TxnDb};

/// Waits for the commits that have come to a span before the fence.
pub(crate) async fn await_earlier_commits(db: &TxnDb, large: &Large, span: &Span) -> Result<()> {
    if db.participant.injected.has(Bug::LargeUnfenced) {
        return Ok(());
    }
    for commit in db.participant.inflight.slots_in(span, txn_keys::coverage(span)) {
        db.await_release(&commit, &|| !commit.is_done(), &|key| span.contains(key)).await?;
    }
    // The client of an earlier one may have left while its record was in flight.
    for other in
        db.participant.large.fenced().iter().filter(|other| other.id != large.id && other.touches(span))
    {
        other.slot.ended().await;
    }
    Ok(())
}

/// Nothing about the written keys can change any more. `snapshot`: none of them may have a newer version.
pub(crate) async fn writes(
    db: &Arc<TxnDb>,
    large: &Arc<Large>,
    span: Span,
    snapshot: Option<Ts>,
) -> Result<()> {
    if db.participant.injected.has(Bug::LargeUnchecked) {
        return Ok(());
    }
    let (db, large) = (db.clone(), large.clone());
    off_thread(move || check_writes(&db, &large, &span, snapshot)).await
}

fn check_writes(db: &TxnDb, large: &Large, span: &Span, isolation: Option<Ts>) -> Result<()> {
    let unresolved = db.participant.large.unresolved(Ts::MAX);
    let snapshot = db.backend.snapshot();
    let mut committed = OrderedReads::open(&snapshot, span, Ts::MAX)?;
    // New rows where nothing ever was: each key came once, and nothing can conflict with it.
    let only_loads = large.contents.read().only_loads(span);
    if only_loads && committed.is_empty() && !unresolved.iter().any(|other| other.touches(span)) {
        return Ok(());
    }
    let mut spill_area = large.writes().cursor(&snapshot, span, Direction::Forward, None)?;
    while let Some((key, writes)) = spill_area.current() {
        if let Some((write, require)) = net_write(large, writes) {
            let newest = super::newest(
                &unresolved,
                &snapshot,
                (key, Ts::MAX),
                ReadMode::Block,
                committed.newest(key)?,
            )?;
            check_write(&Key::copy_from_slice(key), &newest, &write, require, isolation)?;
            large.covered.note(key, &newest, write.row.is_none());
        }
        spill_area.advance()?;
    }
    Ok(())
}

/// What the spill area holds of keys that are not written: nobody may commit into the span below `ts` any more, then one walk over
/// the keys and the data compares.
pub(crate) async fn reads(db: &Arc<TxnDb>, large: &Arc<Large>, kind: Kind, span: Span, ts: Ts) -> Result<()> {
    db.close_span(&span, ts, Some(&large.slot)).await?;
    let (db, large) = (db.clone(), large.clone());
    off_thread(move || check_reads(&db, &large, kind, &span, ts)).await
}

fn check_reads(db: &TxnDb, large: &Large, kind: Kind, span: &Span, ts: Ts) -> Result<()> {
    let unresolved = db.participant.large.unresolved(ts);
    let snapshot = db.backend.snapshot();
    let mut spill_area = large.area(kind).cursor(&snapshot, span, Direction::Forward, None)?;
    let mut committed = OrderedReads::open(&snapshot, span, ts)?;
    // The client has seen what was read, also before a rollback to a savepoint. Locks go with it.
    let counts = |spilled: &&Spilled| kind == Kind::Reads || large.keeps(spilled.write.at);
    while let Some((key, spilled)) = spill_area.current() {
        let newest =
            super::newest(&unresolved, &snapshot, (key, ts), ReadMode::Block, committed.newest(key)?)?;
        let required = spilled.iter().filter(counts).filter_map(|spilled| spilled.require);
        if let Some(require) = required.reduce(Require::and).filter(|_| !large.is_only_writer_of(key)) {
            check_required(&Key::copy_from_slice(key), &newest, require)?;
        }
        spill_area.advance()?;
    }
    Ok(())
}

/// What several spilled writes of a key come to: the newest row, the expectation that the first one
/// brought, and all required reads together. A second spill did not see what the first one held.
pub(crate) fn net_write<'w>(
    large: &Large,
    writes: &'w [Spilled],
) -> Option<(Cow<'w, Write>, Option<Require>)> {
    if let [only] = writes {
        return large.keeps(only.write.at).then_some((Cow::Borrowed(&only.write), only.require));
    }
    let retained = || writes.iter().filter(|spilled| large.keeps(spilled.write.at));
    let newest = retained().next()?;
    let mut write = newest.write.clone();
    let mut oldest_first: Vec<&Spilled> = retained().collect();
    oldest_first.reverse();
    write.expect = oldest_first[0].write.expect;
    for pair in oldest_first.windows(2) {
        let (before, after) = (&pair[0].write, &pair[1].write);
        let unaware = large.contents.read().spilled_between(before.at, after.at);
        match after.expect {
            Expect::Never { .. } => write.expect = after.expect,
            Expect::Absent { constraint } if before.row.is_some() && unaware => {
                write.expect = Expect::Never { constraint };
            }
            _ => {}
        }
    }
    write.key_changes = key_changes::of(oldest_first.iter().map(|spilled| &spilled.write));
    let require = retained().filter_map(|spilled| spilled.require).reduce(Require::and);
    Some((Cow::Owned(write), require))
}
