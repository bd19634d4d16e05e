//! A table that is read in morsels: each partition, if there are several, takes the next one until none is left.

use super::cut::{self, Cut, Piece};
use super::input::{Origin, Part, Sifted};
use super::piece::PieceReader;
use super::segment::SegmentRead;
use super::sieve::Sieve;
use crate::exec::batch::columnar;
use crate::exec::batch::env::QueryEnv;
use crate::resources::memory::QueryMemory;
use crate::{Result, SqlError};
use datafusion::execution::memory_pool::MemoryPool;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use tokio::sync::OnceCell;

/// The morsels of a table, and which one is next.
#[derive(Default)]
pub(super) struct Pieces {
    cut: OnceCell<Cut>,
    next: AtomicUsize,
}

impl std::fmt::Debug for Pieces {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Pieces")
    }
}

/// One partition's cursor over the morsels.
pub(super) struct Taker {
    pieces: Arc<Pieces>,
    pool: Arc<dyn MemoryPool>,
    /// The morsel of rows being processed.
    reader: Option<PieceReader>,
    /// There are other partitions.
    is_parallel: bool,
}

impl Taker {
    pub(super) fn new(pieces: &Arc<Pieces>, pool: &Arc<dyn MemoryPool>, is_parallel: bool) -> Taker {
        Taker { pieces: pieces.clone(), pool: pool.clone(), reader: None, is_parallel }
    }

    pub(super) async fn next(
        &mut self,
        part: &Part,
        env: &QueryEnv,
        sieve: &Sieve,
    ) -> Result<Option<Sifted>> {
        let sifted = self.sift(part, env, sieve).await?;
        let counted = env.info.tracking.counts.then(|| part.read.access.through());
        Ok(sifted.inspect(|sifted| part.read.codec.count_rows(counted, sifted.rows)))
    }

    async fn sift(&mut self, part: &Part, env: &QueryEnv, sieve: &Sieve) -> Result<Option<Sifted>> {
        let memory = self.pool.downcast_ref::<QueryMemory>();
        let memory = memory.ok_or_else(|| SqlError::internal("a scan outside of the memory of queries"))?;
        let ordered = || async {
            let mut cut = cut::cut(part, env, memory).await?;
            sieve.order(&mut cut.pieces, part);
            Ok::<_, SqlError>(cut)
        };
        let (codec, cut) = (&part.read.codec, self.pieces.cut.get_or_try_init(ordered).await?);
        loop {
            if let Some(reader) = &mut self.reader {
                if let Some((columns, rows)) = reader.next(codec, env)? {
                    let origin = if reader.is_kept() { Origin::KeptRows } else { Origin::Rows };
                    return Sifted::of(sieve, &columns, rows, origin).map(Some);
                }
                if cut.has_copy && reader.rows() >= columnar::min_rows(codec.copy_form()) {
                    columnar::wish(&env.session.node, codec);
                }
                self.reader = None;
            }
            if self.is_parallel {
                make_way().await;
            }
            let piece = cut.pieces.get(self.pieces.next.fetch_add(1, Ordering::Relaxed));
            self.reader = Some(match (piece, &cut.kept) {
                (None, _) => return Ok(None),
                (Some(Piece::Rows(span)), _) => PieceReader::of_span(codec, env, span, &part.positions).await,
                (Some(Piece::Stamped(at)), Some(table)) => {
                    PieceReader::of_table(codec, env, (table, *at), &part.positions, &self.pool).await
                }
                (Some(Piece::Stamped(_)), None) => return Err(SqlError::internal("a piece of no table")),
                (Some(Piece::Segment(segment)), _) => {
                    if let Some(sifted) = SegmentRead::new(part, env, cut, memory, segment).run(sieve)? {
                        return Ok(Some(sifted));
                    }
                    PieceReader::of_span(codec, env, &cut.part_of(segment), &part.positions).await
                }
            });
        }
    }
}

/// Goes to the end of the thread's queue. A partition that has waited for this one, for the cut or for a join's table, is
/// next on this very thread, where no other thread may take it from; and DataFusion interrupts no scan below an exchange.
/// Unlike `yield_now` this wakes an idle thread.
async fn make_way() {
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
