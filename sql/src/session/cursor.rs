//! Cursors of SQL's DECLARE: a plan under way, a position, and, for those that scroll or outlive
//! their transaction, the rows so far.

use super::lifecycle::Session;
use super::portals::{Formats, Portal, PortalState};
use super::run::run;
use super::statements::Prepared;
use crate::dispatch::Execution;
use crate::exec::access::{ExecContext, Progress, RowSink};
use crate::info::opened::OpenedCursor;
use crate::info::scroll::CursorRows;
use crate::ir::OutputColumn;
use crate::node::SqlNode;
use crate::parse::FetchDirection;
use crate::resources::HeldRows;
use crate::types::Datum;
use crate::{Oid, Result};
use std::sync::Arc;

/// A declared cursor.
pub struct Cursor {
    /// `None` once every row has been read.
    pub(super) execution: Option<Box<Execution>>,
    pub(super) scroll: bool,
    pub(super) rows: CursorRows,
    /// Tables whose rows' keys stand behind the columns of each row.
    pub(super) tables: Vec<Oid>,
}

impl Cursor {
    pub(super) fn new(execution: Execution, scroll: bool, tables: Vec<Oid>) -> Cursor {
        Cursor { execution: Some(Box::new(execution)), scroll, rows: CursorRows::default(), tables }
    }

    /// One that has been read to its end.
    pub(super) fn of_rows(rows: CursorRows) -> Cursor {
        Cursor { execution: None, scroll: true, rows, tables: vec![] }
    }

    /// The keys behind a row's columns.
    pub(super) fn keys<'r>(&self, row: &'r [Datum]) -> &'r [Datum] {
        &row[row.len() - self.tables.len()..]
    }

    /// The rows of a FETCH on a cursor that keeps its rows; moves the position.
    pub(super) async fn scroll(
        &mut self,
        cx: &mut ExecContext<'_>,
        direction: FetchDirection,
    ) -> Result<Vec<Vec<Datum>>> {
        self.fill(cx, self.rows.needed(direction)).await?;
        Ok(self.rows.scroll(direction))
    }

    /// Reads until `rows` rows are kept or there are no more.
    pub(super) async fn fill(&mut self, cx: &mut ExecContext<'_>, rows: usize) -> Result<()> {
        while self.rows.kept.len() < rows {
            let Some(execution) = &mut self.execution else { return Ok(()) };
            let wanted = u64::try_from(rows - self.rows.kept.len()).ok().filter(|_| rows != usize::MAX);
            let node = cx.node.clone();
            let mut keep = Keep { rows: &mut self.rows.kept, held: &mut self.rows.held, node: &node };
            match run(execution, cx, wanted, &mut keep).await? {
                Progress::Done(_) => self.execution = None,
                Progress::Paused | Progress::Suspended => {}
            }
        }
        Ok(())
    }
}

/// Keeps rows.
struct Keep<'a> {
    rows: &'a mut Vec<Vec<Datum>>,
    held: &'a mut HeldRows,
    node: &'a SqlNode,
}

impl RowSink for Keep<'_> {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.held.add(&self.node.engine, row)?;
        self.rows.push(row.to_vec());
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}

/// Counts rows on their way, or swallows them. The keys behind their columns stay here.
pub(super) struct Counted<'a> {
    pub sink: Option<&'a mut dyn RowSink>,
    pub rows: u64,
    /// How many keys there are, and those of the last row.
    pub keys: usize,
    pub last: Vec<Datum>,
}

impl RowSink for Counted<'_> {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.rows += 1;
        let (row, keys) = row.split_at(row.len() - self.keys);
        self.last = keys.to_vec();
        match &mut self.sink {
            Some(sink) => sink.row(row),
            None => Ok(()),
        }
    }

    fn is_full(&self) -> bool {
        self.sink.as_ref().is_some_and(|sink| sink.is_full())
    }
}

impl Session {
    /// A statement has ended: its open cursors are the session's.
    pub(super) fn adopt_cursors(&mut self) {
        for OpenedCursor { name, columns, rows, .. } in self.info.kept.take_all_opened() {
            let columns: Arc<[OutputColumn]> = columns.into();
            let portal = Portal {
                prepared: Arc::new(Prepared { columns: Some(columns.clone()), ..Prepared::empty(vec![]) }),
                columns: Some(columns),
                formats: Formats::default(),
                state: PortalState::Cursor(Box::new(Cursor::of_rows(rows))),
                hold: false,
                depth: self.txn.savepoints.len(),
                created: self.statement_start,
                spent: Default::default(),
            };
            self.portals.put(&name, portal);
        }
    }
}
