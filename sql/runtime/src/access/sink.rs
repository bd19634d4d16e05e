//! The destination of result rows.

use crate::Result;
use crate::types::Datum;

/// Takes the rows of a result: the wire's encoder, COPY's, a cursor's store.
pub trait RowSink: Send {
    fn row(&mut self, row: &[Datum]) -> Result<()>;
    /// Whether the caller should empty the sink before it takes more rows.
    fn is_full(&self) -> bool;
}

/// Keeps all rows.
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
