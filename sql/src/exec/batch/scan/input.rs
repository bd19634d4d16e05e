//! Where a scan's columns come from.
//!
//! Small reads, and reads by key or index, go through a `Cursor`, block by block. A large table is cut into
//! pieces: each partition, if there are several, takes the next one until none is left (`piece`), and leaves its
//! columns for later scans when the table's contents have a name. The members of a family are read so one after the other.

use super::piece::PieceReader;
use super::{Member, ONE_PARTITION, ScanPlan};
use crate::exec::access::read::{Cursor, row_span};
use crate::exec::batch::decode::{RowDecoder, shows_writers};
use crate::exec::batch::env::QueryEnv;
use crate::exec::batch::leaf::BATCH_ROWS;
use crate::plan::{Access, TableRead};
use crate::resources::columns::Table;
use crate::resources::memory::QueryMemory;
use crate::{Result, txn_error};
use datafusion::arrow::array::ArrayRef;
use datafusion::execution::memory_pool::MemoryPool;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use storage::engine::Span;
use tokio::sync::OnceCell;

/// Rows that a piece should have, and the most pieces of a table.
const PIECE_ROWS: f64 = 65_536.0;
const MOST_PIECES: f64 = 4096.0;

/// The pieces of a table, and which one is next.
#[derive(Default)]
struct Pieces {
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

/// What the partitions of one run share: the tables that it reads.
#[derive(Debug, Default)]
pub(super) struct Shared(OnceCell<Vec<Share>>);

/// A table of one run.
#[derive(Debug)]
struct Share {
    /// Its position in the family, if there is one.
    member: usize,
    is_begun: AtomicBool,
    pieces: Arc<Pieces>,
}

/// One partition's input.
pub(super) struct Input {
    plan: Arc<ScanPlan>,
    env: Arc<QueryEnv>,
    memory: Arc<dyn MemoryPool>,
    /// The scan is of many rows; it has several partitions.
    large: bool,
    parallel: bool,
    shared: Arc<Shared>,
    /// Position of the next table among those of the run.
    next: usize,
    reading: Option<(Part, Source)>,
}

/// A table with the columns that are read of it.
struct Part {
    member: usize,
    read: Arc<TableRead>,
    positions: Vec<usize>,
    rows: f64,
}

enum Source {
    /// A read by one partition; opened by the first call. `true`: the cursor's block is new.
    Rows { cursor: Option<(Cursor, bool)>, decoder: RowDecoder },
    Pieces {
        pieces: Arc<Pieces>,
        /// The piece in hand.
        piece: Option<PieceReader>,
    },
}

impl Input {
    /// Without `shared` one partition reads all.
    pub(super) fn new(
        plan: &Arc<ScanPlan>,
        env: &Arc<QueryEnv>,
        large: bool,
        shared: Option<Arc<Shared>>,
        memory: Arc<dyn MemoryPool>,
    ) -> Input {
        let (parallel, shared) = (shared.is_some(), shared.unwrap_or_default());
        Input {
            plan: plan.clone(),
            env: env.clone(),
            memory,
            large,
            parallel,
            shared,
            next: 0,
            reading: None,
        }
    }

    /// Whether what came last was in memory.
    pub(super) fn is_kept(&self) -> bool {
        matches!(&self.reading, Some((_, Source::Pieces { piece: Some(piece), .. })) if piece.is_kept())
    }

    /// The member of the family that what came last is of.
    pub(super) fn member(&self) -> Option<&Member> {
        self.plan.family.as_ref()?.members.get(self.reading.as_ref()?.0.member)
    }

    /// The next columns and their number of rows.
    pub(super) async fn next(&mut self) -> Result<Option<(Vec<ArrayRef>, usize)>> {
        loop {
            let batch = match &mut self.reading {
                None => None,
                Some((part, Source::Rows { cursor, decoder })) => {
                    next_rows(part, &self.env, cursor, decoder).await?
                }
                Some((part, Source::Pieces { pieces, piece })) => {
                    next_of_pieces(part, &self.env, pieces, piece, &self.memory).await?
                }
            };
            if batch.is_some() {
                return Ok(batch);
            }
            self.reading = self.next_table().await?;
            if self.reading.is_none() {
                return Ok(None);
            }
        }
    }

    /// The next table that has work for this partition. One of few rows is read by the first that comes to it.
    async fn next_table(&mut self) -> Result<Option<(Part, Source)>> {
        let shared = self.shared.clone();
        let shares = shared.0.get_or_try_init(|| std::future::ready(shares(&self.plan, &self.env))).await?;
        while let Some(share) = shares.get(self.next) {
            self.next += 1;
            self.env.cancel.check()?;
            let member = self.plan.family.as_ref().map(|family| &family.members[share.member]);
            let (read, rows) =
                member.map_or((&self.plan.read, self.plan.size.all), |own| (&own.read, own.size.all));
            // A part of a table may be a few rows, read again and again by one thread.
            let by_pieces = self.large
                && matches!(read.access, Access::Rows(_))
                && ((self.parallel && rows >= ONE_PARTITION) || read.access.is_whole());
            let is_first = !share.is_begun.swap(true, Ordering::Relaxed);
            if !(is_first || (by_pieces && rows >= ONE_PARTITION)) {
                continue;
            }
            let positions = match member {
                Some(member) => {
                    member.counts.runs.fetch_add(u64::from(is_first), Ordering::Relaxed);
                    member.positions(&self.plan.positions, self.plan.read.codec.width())?
                }
                None => self.plan.positions.clone(),
            };
            let room = if member.is_some() { BATCH_ROWS.min(rows as usize) } else { BATCH_ROWS };
            let source = match by_pieces {
                true => Source::Pieces { pieces: share.pieces.clone(), piece: None },
                false => {
                    Source::Rows { cursor: None, decoder: RowDecoder::new(&read.codec, &positions, room) }
                }
            };
            return Ok(Some((Part { member: share.member, read: read.clone(), positions, rows }, source)));
        }
        Ok(None)
    }
}

fn shares(plan: &ScanPlan, env: &QueryEnv) -> Result<Vec<Share>> {
    let members = match &plan.family {
        Some(family) => family.of_run(&env.eval(&env.params()))?,
        None => vec![0],
    };
    let share = |member| Share { member, is_begun: AtomicBool::new(false), pieces: Arc::default() };
    Ok(members.into_iter().map(share).collect())
}

async fn next_of_pieces(
    part: &Part,
    env: &QueryEnv,
    pieces: &Pieces,
    piece: &mut Option<PieceReader>,
    memory: &Arc<dyn MemoryPool>,
) -> Result<Option<(Vec<ArrayRef>, usize)>> {
    loop {
        if let Some(reader) = piece {
            if let Some(batch) = reader.next(&part.read.codec, env)? {
                let counted = env.info.tracking.counts.then(|| part.read.access.through());
                part.read.codec.count_rows(counted, batch.1);
                return Ok(Some(batch));
            }
            *piece = None;
        }
        let cut = pieces.cut.get_or_try_init(|| cut(part, env, &**memory)).await?;
        let at = pieces.next.fetch_add(1, Ordering::Relaxed);
        *piece = open_piece(part, env, cut, at, memory).await;
        if piece.is_none() {
            return Ok(None);
        }
    }
}

async fn next_rows(
    part: &Part,
    env: &QueryEnv,
    cursor: &mut Option<(Cursor, bool)>,
    decoder: &mut RowDecoder,
) -> Result<Option<(Vec<ArrayRef>, usize)>> {
    if cursor.is_none() {
        let params = env.params();
        *cursor = Some((Cursor::open(&part.read, env.view.clone(), &env.eval(&params)).await?, true));
    }
    let Some((cursor, new)) = cursor else { return Ok(None) };
    while decoder.rows() < BATCH_ROWS {
        if !std::mem::replace(new, false) && !cursor.refill(&part.read.codec).await? {
            break;
        }
        if shows_writers(&part.positions, part.read.codec.width()) {
            let mut writers = Vec::with_capacity(cursor.block().len());
            for (key, _) in cursor.block().iter() {
                writers.push(env.writer(&env.view, key).await?);
            }
            decoder.set_writers(writers);
        }
        decoder.push(&part.read.codec, cursor.block(), 0..cursor.block().len())?;
    }
    let rows = decoder.rows();
    Ok((rows > 0).then(|| (decoder.finish(), rows)))
}

/// The pieces of the table, those of an earlier scan if its rows are the same.
async fn cut(part: &Part, env: &QueryEnv, memory: &dyn MemoryPool) -> Result<Cut> {
    let codec = &part.read.codec;
    codec.count_scan(&env.info, part.read.access.through());
    let params = env.params();
    let Some(span) = row_span(&part.read, &env.eval(&params))? else { return Ok(Cut::Read(vec![])) };
    let most = (part.rows / PIECE_ROWS).clamp(1.0, MOST_PIECES) as usize + 1;
    let pieces = || env.view.pieces(&span, most).map_err(txn_error);
    // Columns of the system have no place of their own that stays when the table gets another column.
    let whole = span == codec.span() && part.positions.iter().all(|at| *at < codec.width());
    let stamp = if whole { env.view.stamp(&span).await } else { None };
    match (stamp, memory.downcast_ref::<QueryMemory>()) {
        (Some(stamp), Some(memory)) => {
            let contents = (stamp, codec.shown_version());
            let (table, freed) = memory.columns.table(&span, contents, &part.positions, pieces)?;
            memory.give_up(freed);
            Ok(Cut::Kept(table))
        }
        _ => Ok(Cut::Read(pieces()?)),
    }
}

/// Piece `at`; `None`: there are no more.
async fn open_piece(
    part: &Part,
    env: &QueryEnv,
    cut: &Cut,
    at: usize,
    memory: &Arc<dyn MemoryPool>,
) -> Option<PieceReader> {
    let (codec, positions) = (&part.read.codec, &part.positions);
    Some(match cut {
        Cut::Read(pieces) => PieceReader::of_span(codec, env, pieces.get(at)?, positions).await,
        Cut::Kept(table) => {
            let piece = table.pieces.get(at)?;
            PieceReader::of_table(codec, env, (table, at, piece), positions, memory).await
        }
    })
}
