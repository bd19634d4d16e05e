//! A table that is read in morsels: each partition, if there are several, takes the next one until none is left.

use super::cut::{self, Cut, Morsel};
use super::input::{Filtered, Origin, Part};
use super::morsel::MorselReader;
use super::scan_filter::ScanFilter;
use super::segment::SegmentRead;
use crate::columnar;
use crate::env::QueryEnv;
use datafusion::execution::memory_pool::MemoryPool;
use sql_runtime::resources::memory::QueryMemory;
use sql_types::{Result, SqlError};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use tokio::sync::OnceCell;

/// The morsels of a table, and which one is next.
#[derive(Default)]
pub(super) struct Morsels {
    cut: OnceCell<Cut>,
    next: AtomicUsize,
}

impl std::fmt::Debug for Morsels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Morsels")
    }
}

/// One partition's cursor over the morsels.
pub(super) struct Taker {
    morsels: Arc<Morsels>,
    pool: Arc<dyn MemoryPool>,
    /// The morsel of rows being processed.
    reader: Option<MorselReader>,
    /// There are other partitions.
    is_parallel: bool,
}

impl Taker {
    pub(super) fn new(morsels: &Arc<Morsels>, pool: &Arc<dyn MemoryPool>, is_parallel: bool) -> Taker {
        Taker { morsels: morsels.clone(), pool: pool.clone(), reader: None, is_parallel }
    }

    pub(super) async fn next(
        &mut self,
        part: &Part,
        env: &QueryEnv,
        scan_filter: &ScanFilter,
    ) -> Result<Option<Filtered>> {
        let sifted = self.sift(part, env, scan_filter).await?;
        // The coordinator counts for its tasks.
        let counted = (env.info.tracking.counts && part.span.is_none()).then(|| part.read.access.through());
        Ok(sifted.inspect(|sifted| part.read.codec.count_rows(counted, sifted.rows)))
    }

    async fn sift(
        &mut self,
        part: &Part,
        env: &QueryEnv,
        scan_filter: &ScanFilter,
    ) -> Result<Option<Filtered>> {
        let memory = self.pool.downcast_ref::<QueryMemory>();
        let memory = memory.ok_or_else(|| SqlError::internal("a scan outside of the memory of queries"))?;
        let ordered = || async {
            let mut cut = cut::cut(part, env, memory).await?;
            scan_filter.order(&mut cut.morsels, part);
            Ok::<_, SqlError>(cut)
        };
        let (codec, cut) = (&part.read.codec, self.morsels.cut.get_or_try_init(ordered).await?);
        loop {
            if let Some(reader) = &mut self.reader {
                if let Some((columns, rows)) = reader.next(codec, env).await? {
                    let origin = if reader.is_cached() { Origin::CachedRows } else { Origin::Rows };
                    return Filtered::of(scan_filter, &columns, rows, origin).map(Some);
                }
                if cut.has_copy && reader.rows() >= columnar::min_rows(codec.columnar_format()) {
                    columnar::wish(&env.session.node, codec);
                }
                self.reader = None;
            }
            if self.is_parallel {
                yield_to_others().await;
            }
            let morsel = cut.morsels.get(self.morsels.next.fetch_add(1, Ordering::Relaxed));
            self.reader = Some(match (morsel, &cut.cached) {
                (None, _) => return Ok(None),
                (Some(Morsel::Rows(span)), _) => {
                    MorselReader::of_span(codec, env, span, &part.positions).await?
                }
                (Some(Morsel::Stamped(at)), Some(table)) => {
                    MorselReader::of_table(codec, env, (table, *at), &part.positions, &self.pool).await?
                }
                (Some(Morsel::Stamped(_)), None) => {
                    return Err(SqlError::internal("a morsel without a table"));
                }
                (Some(Morsel::Segment(segment)), _) => {
                    if let Some(sifted) =
                        SegmentRead::new(part, env, cut, memory, segment).run(scan_filter)?
                    {
                        return Ok(Some(sifted));
                    }
                    MorselReader::of_span(codec, env, &cut.part_of(segment), &part.positions).await?
                }
            });
        }
    }
}

/// Goes to the end of the thread's queue. A partition that has waited for this one, for the cut or for a join's table, is
/// next on this very thread, where no other thread may take it from; and DataFusion interrupts no scan below an exchange.
/// Unlike `yield_now` this wakes an idle thread.
async fn yield_to_others() {
    let mut has_waited = false;
    std::future::poll_fn(|cx| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
