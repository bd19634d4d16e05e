//! The nested loop: each item of FROM is read for the rows of the items before it, a block at a time. Later items use up their
//! rows first, so the order of the first item is kept, and no item is read much further than the rows that are wanted need.

use super::full_join::FullJoin;
use super::group::Groups;
use super::scan::{Scan, Tuple};
use super::{Found, Row, Search, Stage};
use sql_plan::expr::Compiled;
use sql_plan::plan::cost::ROW;
use sql_plan::plan::{JoinStep, NestedQuery, NestedTable, StepKind};
use sql_runtime::resources::blocking_task::yield_on_network_thread;
use sql_types::types::Datum;
use std::collections::VecDeque;
use std::time::Instant;

/// Rows of a block at most.
const MAX_BLOCK: u64 = 1024;
/// A block of wide rows ends when it has taken this many bytes.
const MAX_BLOCK_BYTES: usize = 4 << 20;

pub(super) struct Join<'p> {
    query: &'p NestedQuery,
    /// One for each step, and one for the joined rows.
    levels: Vec<Level<'p>>,
    /// The rows that are wanted. It doubles whenever they turn out not to be enough.
    wanted: u64,
}

#[derive(Default)]
struct Level<'p> {
    /// Rows of the steps before it.
    outer: VecDeque<Row>,
    probe: Option<Probe<'p>>,
    /// Of a full join, until it has given its last row.
    full: Option<Box<FullJoin>>,
}

/// Takes one block of a step's rows.
pub(super) struct Output<'o, 'g> {
    target: Target<'o, 'g>,
    rows: u64,
    max_rows: u64,
    /// The statement's memory before the block.
    allocated: usize,
}

enum Target<'o, 'g> {
    Level(&'o mut VecDeque<Row>),
    /// They read each row where it lies, so it is not copied.
    Groups(&'o mut Groups<'g>),
}

impl Output<'_, '_> {
    pub(super) fn is_full(&self, allocated: usize) -> bool {
        let is_large =
            || allocated >= self.allocated + MAX_BLOCK_BYTES && matches!(self.target, Target::Level(_));
        self.rows >= self.max_rows || (self.rows > 0 && is_large())
    }
}

/// One row that is being joined. Each candidate overwrites the item's places in it.
struct Probe<'p> {
    row: Row,
    scan: Scan<'p>,
    filter: Option<&'p Compiled>,
    has_matched: bool,
    /// It reads the item, and not a hash table.
    is_lookup: bool,
}

impl<'p> Join<'p> {
    /// `first`: what its rows begin with; `None`: it has none.
    pub(super) fn new(query: &'p NestedQuery, first: Option<Row>, wanted: u64) -> Join<'p> {
        let mut levels: Vec<Level<'p>> = (0..=query.steps.len()).map(|_| Level::default()).collect();
        if let Some(mut row) = first {
            row.resize(query.width, Datum::Null);
            if let Some(at) = query.steps.iter().position(|step| step.kind == StepKind::Full) {
                levels[at].full = Some(Box::new(FullJoin::new(row.clone())));
            }
            levels[0].outer.push_back(row);
        }
        Join { query, levels, wanted: wanted.max(1) }
    }

    fn last_with_rows(&self) -> Option<usize> {
        let last = self.levels.iter().rposition(|level| level.probe.is_some() || !level.outer.is_empty());
        last.or_else(|| self.levels.iter().position(|level| level.full.is_some()))
    }
}

impl Search<'_, '_> {
    /// Some more joined rows that pass all predicates; `None` at the end.
    pub(super) fn next_block(
        &mut self,
        join: &mut Join<'_>,
    ) -> impl Future<Output = Found<Option<Vec<Row>>>> {
        self.next_block_beside(join, None)
    }

    /// The same, but the last step adds its rows to `groups`, if there are any.
    pub(super) async fn next_block_beside(
        &mut self,
        join: &mut Join<'_>,
        mut groups: Option<&mut Groups<'_>>,
    ) -> Found<Option<Vec<Row>>> {
        while let Some(at) = join.last_with_rows() {
            let (before, after) = join.levels.split_at_mut(at + 1);
            let (level, wanted, since) = (&mut before[at], join.wanted, self.measurements.now());
            let (Some(step), Some(next)) = (join.query.steps.get(at), after.first_mut()) else {
                join.wanted = wanted.saturating_mul(2);
                let rows = self.passing(join.query, std::mem::take(&mut level.outer).into()).await?;
                self.measurements.add(join.query, Stage::Late, since, rows.len());
                self.measurements.sample(join.query, Stage::Late, rows.iter().cloned());
                if rows.is_empty() {
                    continue;
                }
                return Ok(Some(rows));
            };
            let target = match groups.as_deref_mut().filter(|_| at + 1 == join.query.steps.len()) {
                Some(groups) => Target::Groups(groups),
                None => Target::Level(&mut next.outer),
            };
            let mut out =
                Output { target, rows: 0, max_rows: wanted.min(MAX_BLOCK), allocated: self.allocated() };
            match step.kind {
                StepKind::Full => {
                    Box::pin(self.advance_full(step, &mut level.full, &mut level.outer, &mut out)).await?
                }
                _ => self.advance(step, level, wanted, &mut out).await?,
            }
            let rows = out.rows;
            self.measurements.add(step, Stage::Join, since, next.outer.len());
            self.measurements.sample(step, Stage::Join, next.outer.iter().cloned());
            if rows == 0 {
                join.wanted = wanted.saturating_mul(2);
            } else if rows >= MAX_BLOCK {
                yield_on_network_thread().await;
            }
        }
        Ok(None)
    }

    /// Joins the rows of a level with its item until there is a block, or none is left.
    async fn advance<'p>(
        &mut self,
        step: &'p JoinStep,
        level: &mut Level<'p>,
        wanted: u64,
        out: &mut Output<'_, '_>,
    ) -> Found<()> {
        while !out.is_full(self.allocated()) {
            let Some(probe) = &mut level.probe else {
                let Some(row) = level.outer.pop_front() else { break };
                let hashed = self.probe_hash(step, &row).await?;
                let is_lookup = hashed.is_none();
                let (scan, filter) = match hashed {
                    Some(hashed) => hashed,
                    None => {
                        let wanted =
                            if matches!(step.kind, StepKind::Semi | StepKind::Anti) { 1 } else { wanted };
                        (self.open_measured(&step.table, &row, wanted).await?, step.table.filter.as_ref())
                    }
                };
                level.probe = Some(Probe { row, scan, filter, has_matched: false, is_lookup });
                continue;
            };
            let since = self.measurements.now();
            let mut has_row = self.put_buffered(&mut probe.scan, &step.table, &mut probe.row)?;
            if !has_row
                && !probe.scan.is_at_end()
                && let Some(tuple) = self.next_tuple(&mut probe.scan, &step.table, &mut probe.row).await?
            {
                put(&step.table, tuple, &mut probe.row);
                has_row = true;
            }
            let matches = has_row.then(|| self.passes(probe.filter, &probe.row)).transpose()?;
            if probe.is_lookup {
                self.count_read(&step.table, since, &probe.row, matches);
            }
            let Some(matches) = matches else {
                if let Some(Probe { mut row, has_matched: false, .. }) =
                    level.probe.take().filter(|_| matches!(step.kind, StepKind::Left | StepKind::Anti))
                {
                    clear(&step.table, &mut row);
                    self.emit_last(step, row, out)?;
                }
                continue;
            };
            if !matches {
                continue;
            }
            if step.kind == StepKind::Anti {
                level.probe = None;
                self.spend(ROW)?;
                continue;
            }
            probe.has_matched = true;
            if step.kind != StepKind::Semi && !probe.scan.is_at_end() {
                self.emit(step, &mut probe.row, out)?;
            } else if let Some(probe) = level.probe.take() {
                self.emit_last(step, probe.row, out)?;
            }
        }
        Ok(())
    }

    pub(super) async fn open_measured<'p>(
        &mut self,
        table: &'p NestedTable,
        row: &Row,
        wanted: u64,
    ) -> Found<Scan<'p>> {
        let since = self.measurements.now();
        let scan = self.open(table, row, wanted).await?;
        self.measurements.add(table, Stage::Read, since, 0);
        self.measurements.note(table, Stage::Read, |read| read.loops += 1);
        Ok(scan)
    }

    /// `passes`: whether the row that was read passes the item's filter; `None` at the end.
    #[inline]
    pub(super) fn count_read(
        &self,
        table: &NestedTable,
        since: Option<Instant>,
        row: &Row,
        passes: Option<bool>,
    ) {
        if since.is_none() {
            return;
        }
        self.measurements.sample(
            table,
            Stage::Read,
            passes.filter(|passes| *passes).iter().map(|_| row.clone()),
        );
        self.measurements.add(table, Stage::Read, since, usize::from(passes == Some(true)));
        self.measurements.note(table, Stage::Read, |read| read.removed += u64::from(passes == Some(false)));
    }

    /// Passes on a row that gets further rows of the item.
    pub(super) fn emit(&mut self, step: &JoinStep, row: &mut Row, out: &mut Output<'_, '_>) -> Found<()> {
        self.emit_by(step, row, out, |row| take_item(&step.table, row))
    }

    pub(super) fn emit_last(&mut self, step: &JoinStep, mut row: Row, out: &mut Output<'_, '_>) -> Found<()> {
        self.emit_by(step, &mut row, out, std::mem::take)
    }

    #[inline]
    fn emit_by(
        &mut self,
        step: &JoinStep,
        row: &mut Row,
        out: &mut Output<'_, '_>,
        take: impl FnOnce(&mut Row) -> Row,
    ) -> Found<()> {
        if self.passes(step.after.as_ref(), row)? {
            out.rows += 1;
            match &mut out.target {
                Target::Level(rows) => rows.push_back(take(row)),
                Target::Groups(groups) => self.add_to_group(groups, row, out.allocated)?,
            }
        }
        self.spend(ROW)
    }

    /// The joined rows that pass the predicates with subqueries.
    pub(super) async fn passing(&mut self, query: &NestedQuery, mut rows: Vec<Row>) -> Found<Vec<Row>> {
        let Some(late) = &query.late else { return Ok(rows) };
        self.eval_subplans(&query.subplans, &mut rows).await?;
        let mut passed = Vec::with_capacity(rows.len());
        for row in rows {
            if self.passes(Some(late), &row)? {
                passed.push(row);
            }
        }
        Ok(passed)
    }
}

/// A copy of a row. The item's own columns are moved, since its next row replaces them.
fn take_item(table: &NestedTable, row: &mut Row) -> Row {
    let own = table.at..table.at + table.width();
    let value = |(at, value): (usize, &mut Datum)| {
        if own.contains(&at) { std::mem::replace(value, Datum::Null) } else { value.clone() }
    };
    row.iter_mut().enumerate().map(value).collect()
}

/// Gives a row the columns of an item.
pub(super) fn put(table: &NestedTable, tuple: Tuple, row: &mut Row) {
    for (place, value) in row[table.at..].iter_mut().zip(tuple) {
        *place = value;
    }
}

/// The same for an optional item that has no row.
pub(super) fn clear(table: &NestedTable, row: &mut Row) {
    row[table.at..table.at + table.width()].fill(Datum::Null);
}
