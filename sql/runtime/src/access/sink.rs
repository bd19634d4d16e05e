//! The destination of result rows.

use sql_state::info::SessionInfo;
use sql_types::Result;
use sql_types::types::Datum;

use super::ExecContext;
use crate::resources::{Engine, RowStore, StoreReader};

/// Takes the rows of a result: the wire's encoder, COPY's, a cursor's store.
pub trait RowSink: Send {
    fn row(&mut self, row: &[Datum]) -> Result<()>;
    /// Whether the caller should empty the sink before it takes more rows.
    fn is_full(&self) -> bool;
    /// The columns that a client has been told to expect, if the rows go to one.
    fn described(&self) -> &[sql_catalog::ir::OutputColumn] {
        &[]
    }
}

/// Keeps all rows in memory.
#[derive(Default)]
pub struct AllRows(pub Vec<Vec<Datum>>);

impl RowSink for AllRows {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.0.push(row.to_vec());
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}

/// Keeps all rows in a store, which may spill.
pub struct StoreSink<'a> {
    store: &'a mut RowStore,
    engine: &'a Engine,
    info: &'a SessionInfo,
}

impl<'a> StoreSink<'a> {
    pub fn new<'c: 'a>(store: &'a mut RowStore, cx: &ExecContext<'c>) -> StoreSink<'a> {
        StoreSink { store, engine: &cx.node.engine, info: cx.info }
    }
}

impl RowSink for StoreSink<'_> {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.store.push(self.engine, self.info, row.iter().cloned())
    }

    fn is_full(&self) -> bool {
        false
    }
}

/// Sends the next rows of a store. Returns `None` when all have gone out.
#[inline]
pub fn send_stored(
    rows: &mut StoreReader,
    max_rows: Option<u64>,
    sink: &mut dyn RowSink,
) -> Result<Option<Progress>> {
    let mut sent = 0;
    while let Some(row) = rows.next_row()? {
        sink.row(row)?;
        sent += 1;
        if max_rows == Some(sent) {
            return Ok(Some(Progress::Suspended));
        }
        if sink.is_full() {
            return Ok(Some(Progress::Paused));
        }
    }
    Ok(None)
}

/// Keeps no row.
pub struct Discard;

impl RowSink for Discard {
    fn row(&mut self, _: &[Datum]) -> Result<()> {
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}

/// How far one call of `Execution::run` came.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The sink is full: empty it and call again.
    Paused,
    /// `max_rows` rows went out; there may be more.
    Suspended,
    /// Finished, with the command tag (`SELECT 3`, `INSERT 0 1`, `CREATE TABLE`).
    Done(String),
}
