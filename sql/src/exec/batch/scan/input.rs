//! Where a scan's columns come from.
//!
//! Small reads, and reads by key or index, go through a `Cursor`, block by block. A large table is cut into
//! pieces: each partition, if there are several, takes the next one until none is left (`piece`), and leaves its
//! columns for later scans when the table's contents have a name.

use super::ScanPlan;
use super::piece::PieceReader;
use crate::exec::access::read::{Cursor, row_span};
use crate::exec::batch::decode::{RowDecoder, shows_writers};
use crate::exec::batch::env::QueryEnv;
use crate::exec::batch::leaf::BATCH_ROWS;
use crate::resources::columns::Table;
use crate::resources::memory::QueryMemory;
use crate::{Result, txn_error};
use datafusion::arrow::array::ArrayRef;
use datafusion::execution::memory_pool::MemoryPool;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use storage::engine::Span;
use tokio::sync::OnceCell;

/// Rows that a piece should have, and the most pieces of a table.
const PIECE_ROWS: f64 = 65_536.0;
const MOST_PIECES: f64 = 4096.0;

/// What the partitions of one run share: the pieces, and which one is next.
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

enum Cut {
    /// Contents that later scans may find again.
    Kept(Arc<Table>),
    Read(Vec<Span>),
}

/// One partition's input.
pub(super) struct Input {
    plan: Arc<ScanPlan>,
    env: Arc<QueryEnv>,
    source: Source,
}

enum Source {
    /// A read by one partition; opened by the first call. `true`: the cursor's block is new.
    Rows { cursor: Option<(Cursor, bool)>, decoder: RowDecoder },
    Pieces {
        pieces: Arc<Pieces>,
        memory: Arc<dyn MemoryPool>,
        /// The piece in hand.
        piece: Option<PieceReader>,
    },
}

impl Input {
    /// Without `pieces` one partition reads all.
    pub(super) fn new(
        plan: &Arc<ScanPlan>,
        env: &Arc<QueryEnv>,
        pieces: Option<Arc<Pieces>>,
        memory: Arc<dyn MemoryPool>,
    ) -> Input {
        let source = match pieces {
            None => Source::Rows {
                cursor: None,
                decoder: RowDecoder::new(&plan.read.codec, &plan.positions, BATCH_ROWS),
            },
            Some(pieces) => Source::Pieces { pieces, memory, piece: None },
        };
        Input { plan: plan.clone(), env: env.clone(), source }
    }

    /// Whether what came last was in memory.
    pub(super) fn is_kept(&self) -> bool {
        matches!(&self.source, Source::Pieces { piece: Some(piece), .. } if piece.is_kept())
    }

    /// The next columns and their number of rows.
    pub(super) async fn next(&mut self) -> Result<Option<(Vec<ArrayRef>, usize)>> {
        let (plan, env) = (&self.plan, &self.env);
        match &mut self.source {
            Source::Rows { cursor, decoder } => next_rows(plan, env, cursor, decoder).await,
            Source::Pieces { pieces, memory, piece } => loop {
                if let Some(reader) = piece {
                    if let Some(batch) = reader.next(&plan.read.codec, env)? {
                        let counted = env.info.tracking.counts.then(|| plan.read.access.through());
                        plan.read.codec.count_rows(counted, batch.1);
                        return Ok(Some(batch));
                    }
                    *piece = None;
                }
                let cut = pieces.cut.get_or_try_init(|| cut(plan, env, &**memory)).await?;
                let at = pieces.next.fetch_add(1, Ordering::Relaxed);
                *piece = open_piece(plan, env, cut, at, memory).await;
                if piece.is_none() {
                    return Ok(None);
                }
            },
        }
    }
}

async fn next_rows(
    plan: &ScanPlan,
    env: &QueryEnv,
    cursor: &mut Option<(Cursor, bool)>,
    decoder: &mut RowDecoder,
) -> Result<Option<(Vec<ArrayRef>, usize)>> {
    if cursor.is_none() {
        let params = env.params();
        *cursor = Some((Cursor::open(&plan.read, env.view.clone(), &env.eval(&params)).await?, true));
    }
    let Some((cursor, new)) = cursor else { return Ok(None) };
    while decoder.rows() < BATCH_ROWS {
        if !std::mem::replace(new, false) && !cursor.refill(&plan.read.codec).await? {
            break;
        }
        if shows_writers(&plan.positions, plan.read.codec.width()) {
            let mut writers = Vec::with_capacity(cursor.block().len());
            for (key, _) in cursor.block().iter() {
                writers.push(env.writer(&env.view, key).await?);
            }
            decoder.set_writers(writers);
        }
        decoder.push(&plan.read.codec, cursor.block(), 0..cursor.block().len())?;
    }
    let rows = decoder.rows();
    Ok((rows > 0).then(|| (decoder.finish(), rows)))
}

/// The pieces of the table, those of an earlier scan if its rows are the same.
async fn cut(plan: &ScanPlan, env: &QueryEnv, memory: &dyn MemoryPool) -> Result<Cut> {
    let codec = &plan.read.codec;
    codec.count_scan(&env.info, plan.read.access.through());
    let params = env.params();
    let Some(span) = row_span(&plan.read, &env.eval(&params))? else { return Ok(Cut::Read(vec![])) };
    let most = (plan.size.all / PIECE_ROWS).clamp(1.0, MOST_PIECES) as usize + 1;
    let pieces = || env.view.pieces(&span, most).map_err(txn_error);
    // Columns of the system have no place of their own that stays when the table gets another column.
    let whole = span == codec.span() && plan.positions.iter().all(|at| *at < codec.width());
    let stamp = if whole { env.view.stamp(&span).await } else { None };
    match (stamp, memory.downcast_ref::<QueryMemory>()) {
        (Some(stamp), Some(memory)) => {
            let contents = (stamp, codec.shown_version());
            let (table, freed) = memory.columns.table(&span, contents, &plan.positions, pieces)?;
            memory.give_up(freed);
            Ok(Cut::Kept(table))
        }
        _ => Ok(Cut::Read(pieces()?)),
    }
}

/// Piece `at`; `None`: there are no more.
async fn open_piece(
    plan: &ScanPlan,
    env: &QueryEnv,
    cut: &Cut,
    at: usize,
    memory: &Arc<dyn MemoryPool>,
) -> Option<PieceReader> {
    let (codec, positions) = (&plan.read.codec, &plan.positions);
    Some(match cut {
        Cut::Read(pieces) => PieceReader::of_span(codec, env, pieces.get(at)?, positions).await,
        Cut::Kept(table) => {
            let piece = table.pieces.get(at)?;
            PieceReader::of_table(codec, env, (table, at, piece), positions, memory).await
        }
    })
}
