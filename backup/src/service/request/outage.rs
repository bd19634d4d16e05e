//! What a backup of the cluster leaves out while a range is unavailable.
//!
//! No restore needs the rows of a dropped table, so a backup is whole without them. If it lacks any others, it is partial
//! (`archive::partial`). Partial backups form chains of their own, and each is reported as a failure.

use std::time::Duration;

use cluster::SpanSet;
use storage::Ts;
use txn::{Direction, KvBlock};

use super::TakeRequest;
use crate::service::Service;
use crate::state::{Last, everything_else};
use crate::{Error, Result};

/// The database of the `Target` of partial backups. No real one has this number.
pub(super) const PARTIAL: u32 = 0;

const BLOCK_BYTES: usize = 1 << 20;

impl Service {
    /// The keys of a cluster's backup that wait for an unavailable range.
    pub(in crate::service) fn unavailable_spans(&self) -> SpanSet {
        self.db.unavailable_indexes().intersection(&SpanSet::from_iter(everything_else()))
    }

    /// Those of some keys that had been dropped at a timestamp.
    pub(in crate::service) async fn dropped_among(&self, spans: &SpanSet, ts: Ts) -> Result<SpanSet> {
        if spans.is_empty() {
            return Ok(SpanSet::default());
        }
        let mut scan = self.db.view(ts).scan(self.dropped_spans.records.clone(), Direction::Forward);
        let (mut block, mut dropped) = (KvBlock::new(), vec![]);
        while scan.next_block(usize::MAX, BLOCK_BYTES, &mut block).await? {
            for (key, row) in block.iter() {
                let mut span = (self.dropped_spans.read)(key, row)?;
                // `unavailable_indexes` removes these zeros too, and no key lies in between.
                while span.lo.pop_if(|last| *last == 0).is_some() {}
                dropped.push(span);
            }
        }
        Ok(SpanSet::from_iter(dropped).intersection(spans))
    }

    /// The spans that a backup of the cluster reads at a timestamp, and those that it has to omit.
    pub(super) async fn readable_spans(&self, ts: Ts) -> Result<(SpanSet, SpanSet)> {
        let dropped = self.dropped_among(&self.unavailable_spans(), ts).await?;
        let needed = SpanSet::from_iter(everything_else()).difference(&dropped);
        let omitted = self.db.unexportable(&needed, ts).await?;
        Ok((needed.difference(&omitted), omitted))
    }

    /// Whether the next partial backup builds on the last one. A schedule keeps asking for the whole backup that it lacks, so its
    /// intervals apply here, and a request fails while the last partial backup is recent.
    pub(super) fn is_partial_incremental(&self, request: &TakeRequest, last: &Last, ts: Ts) -> Result<bool> {
        let Some(run) = request.schedule.and_then(|id| self.runs.lock().get(&id).cloned()) else {
            return Ok(request.incremental);
        };
        let age = |of: Ts| Duration::from_millis(ts.millis().saturating_sub(of.millis()));
        match age(last.ts) < run.schedule.every {
            true => Err(Error::Partial { id: last.id.clone() }),
            false => Ok(age(last.full) < run.schedule.full_every),
        }
    }
}
