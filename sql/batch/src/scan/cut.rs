//! Cuts what is read of a table into morsels: the segments of its columnar copy, and spans of rows between them.

use super::input::Part;
use crate::columnar;
use crate::env::QueryEnv;
use sql_catalog::txn_error;
use sql_plan::table::{Columnar, TableCodec};
use sql_runtime::access::read::row_span;
use sql_runtime::resources::columns::{Contents, Slot, Table};
use sql_runtime::resources::memory::QueryMemory;
use sql_types::Result;
use std::sync::Arc;
use storage::engine::Span;
use storage::engine::lsm::Segment;
use txn::ReadView;

/// Rows that a morsel should have, and the most morsels of a span.
const MORSEL_ROWS: f64 = 65_536.0;
const MAX_MORSELS: f64 = 4096.0;
/// Bytes in the store that make a morsel, where rows are not counted.
const MORSEL_BYTES: f64 = 4e6;

pub(super) struct Cut {
    /// Pinned: morsels are opened one after the other.
    pub(super) view: ReadView,
    /// What is read; segments may reach beyond it.
    pub(super) span: Span,
    pub(super) morsels: Vec<Morsel>,
    /// Where columns stay for later scans.
    pub(super) cached: Option<Arc<Table>>,
    /// Rows between the segments of a copy are read.
    pub(super) has_copy: bool,
}

pub(super) enum Morsel {
    Rows(Span),
    /// Rows under a stamp, by their place among the cached table's spans.
    Stamped(usize),
    Segment(Arc<Segment>),
}

/// Whether a session lets its scans read copies.
pub(super) fn is_allowed(env: &QueryEnv) -> bool {
    env.info.settings.get("phantom.columnar").is_none_or(|value| value == "on")
}

/// All segments of a table on this node.
pub(super) fn copy_of(codec: &TableCodec, env: &QueryEnv) -> Vec<Arc<Segment>> {
    env.session.node.db.copies().map_or(vec![], |copies| copies.segments(&codec.span()))
}

/// Whether a segment has the columns at `positions`, or the documents that they come from.
pub(super) fn serves(segment: &Segment, codec: &TableCodec, positions: &[usize]) -> bool {
    let has = |at: usize| codec.column_id(at).is_some_and(|id| segment.contents.chunk(id).is_some());
    let serves = |at: &usize| has(*at) || codec.path_column(*at).is_some_and(|path| has(path.column));
    codec.columnar_format().mode != Columnar::Off && positions.iter().all(serves)
}

pub(super) async fn cut(part: &Part, env: &QueryEnv, memory: &QueryMemory) -> Result<Cut> {
    let codec = &part.read.codec;
    let span = match &part.span {
        Some(span) => Some(span.clone()),
        None => {
            codec.count_scan(&env.info, part.read.access.through());
            row_span(&part.read, &env.eval(&env.params()))?.filter(|span| span.lo < span.hi)
        }
    };
    let view = env.view.clone().pinned();
    let mut cut = Cut { view, span: codec.span(), morsels: vec![], cached: None, has_copy: false };
    let Some(span) = span else { return Ok(cut) };
    cut.span = span;
    // Columns of the system are in no segment, and have no place that stays when the table gets another column.
    if !is_allowed(env) || part.positions.iter().any(|at| codec.column_id(*at).is_none()) {
        cut.morsels = cut.by_rows(part)?.into_iter().map(Morsel::Rows).collect();
        return Ok(cut);
    }
    let copy = copy_of(codec, env);
    if wants_work(part, &copy, env) {
        columnar::wish(&env.session.node, codec);
    }
    match copy.is_empty() {
        true => cut.without_copy(part, memory).await?,
        false => {
            env.session.node.columnar.note_use(codec);
            cut.with_copy(part, &copy, memory).await?;
        }
    }
    Ok(cut)
}

/// One scan does not make a copy worth its space.
fn wants_work(part: &Part, copy: &[Arc<Segment>], env: &QueryEnv) -> bool {
    let (codec, format) = (&part.read.codec, part.read.codec.columnar_format());
    match copy {
        [] => format.is_wanted(part.table_rows) && env.session.node.columnar.is_rescanned(codec),
        _ => format.mode == Columnar::Off || copy.iter().any(|segment| segment.shape != format.shape),
    }
}

impl Cut {
    fn by_rows(&self, part: &Part) -> Result<Vec<Span>> {
        self.spans(&self.span, part.rows / MORSEL_ROWS)
    }

    fn spans(&self, span: &Span, morsels: f64) -> Result<Vec<Span>> {
        self.view.split_span(span, morsels.clamp(1.0, MAX_MORSELS) as usize + 1).map_err(txn_error)
    }

    /// The morsels of an earlier scan, if the table's rows are the same.
    async fn without_copy(&mut self, part: &Part, memory: &QueryMemory) -> Result<()> {
        let codec = &part.read.codec;
        let stamp = if self.span == codec.span() { self.view.stamp(&self.span).await } else { None };
        let Some(stamp) = stamp else {
            self.morsels = self.by_rows(part)?.into_iter().map(Morsel::Rows).collect();
            return Ok(());
        };
        let (contents, slots) = (Contents::Rows(stamp, codec.columnar_format().shape), slots(part));
        let (table, freed) = memory.columns.table(codec.prefix(), contents, slots, || self.by_rows(part))?;
        memory.give_up(freed);
        self.morsels = (0..table.spans.len()).map(Morsel::Stamped).collect();
        self.cached = Some(table);
        Ok(())
    }

    async fn with_copy(&mut self, part: &Part, copy: &[Arc<Segment>], memory: &QueryMemory) -> Result<()> {
        let codec = &part.read.codec;
        let (slots, none) = (slots(part).chain([Slot::Keys, Slot::Patch]), || -> Result<_> { Ok(vec![]) });
        let (table, freed) = memory.columns.table(codec.prefix(), Contents::Segments, slots, none)?;
        memory.give_up(freed + table.forget_but(copy.iter().map(|segment| segment.id).collect()));
        (self.cached, self.has_copy) = (Some(table), true);
        let (mut from, segments) =
            (self.span.lo.clone(), self.view.segments(&self.span).await.map_err(txn_error)?);
        for segment in segments.into_iter().filter(|segment| serves(segment, codec, &part.positions)) {
            self.add_rows(&from, &segment.span.lo)?;
            from.clone_from(&segment.span.hi);
            self.morsels.push(Morsel::Segment(segment));
        }
        self.add_rows(&from, &self.span.hi.clone())
    }

    fn add_rows(&mut self, lo: &[u8], hi: &[u8]) -> Result<()> {
        if lo >= hi {
            return Ok(());
        }
        let span = Span { lo: lo.to_vec(), hi: hi.to_vec() };
        let morsels = self.view.approx_bytes(&span).map_err(txn_error)? as f64 / MORSEL_BYTES;
        let spans = if morsels < 1.0 { vec![span] } else { self.spans(&span, morsels)? };
        self.morsels.extend(spans.into_iter().map(Morsel::Rows));
        Ok(())
    }

    /// What is read of a segment's span.
    pub(super) fn part_of(&self, segment: &Segment) -> Span {
        let (own, all) = (&segment.span, &self.span);
        Span { lo: (&own.lo).max(&all.lo).clone(), hi: (&own.hi).min(&all.hi).clone() }
    }
}

fn slots(part: &Part) -> impl Iterator<Item = Slot> {
    part.positions.iter().map(|at| Slot::of(&part.read.codec, *at))
}
