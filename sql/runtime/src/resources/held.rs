//! Rows that a statement keeps in memory for later, such as those that AFTER triggers will see.
//! They count against the node's memory for queries, like everything that queries hold themselves.

use super::bytes_of;
use super::engine::Engine;
use super::error::from_df;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use sql_types::Result;
use sql_types::types::Datum;

/// Bytes that are reserved at once.
const STEP: usize = 64 << 10;

/// Memory that is held for later; dropping it gives everything back.
#[derive(Debug, Default)]
pub struct HeldBytes {
    /// From the first byte on: most statements keep nothing.
    reservation: Option<MemoryReservation>,
}

impl HeldBytes {
    /// Must be called before so much, all together, is buffered: 53200 if there is no memory for it.
    pub fn set(&mut self, engine: &Engine, bytes: usize) -> Result<()> {
        let reservation = self
            .reservation
            .get_or_insert_with(|| MemoryConsumer::new("buffered rows").register(engine.memory_pool()));
        let room = bytes.next_multiple_of(STEP);
        if room == reservation.size() { Ok(()) } else { reservation.try_resize(room).map_err(from_df) }
    }
}

/// An account of buffered rows.
#[derive(Debug, Default)]
pub struct HeldRows {
    held: HeldBytes,
    bytes: usize,
}

impl HeldRows {
    /// Must be called before the row is buffered: 53200 if there is no memory for it.
    pub fn add(&mut self, engine: &Engine, row: &[Datum]) -> Result<()> {
        self.bytes += size_of::<Vec<Datum>>() + row.iter().map(bytes_of).sum::<usize>();
        self.held.set(engine, self.bytes)
    }
}
