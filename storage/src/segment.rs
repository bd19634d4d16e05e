//! Files of columnar segments: some thousand rows of a table, column by column, as Parquet with one row group.
//!
//! A file never changes. What is known of it without opening it is its `Contents`: where each column lies, a checksum for it,
//! and its `zone`. Whoever keeps the file keeps these (`contents` has their bytes), so no byte of a file is decoded before it
//! is checked. `write` and `read` are the two directions. Which rows a file represents, and which of them have changed since,
//! is the engine's business (`engine::lsm::Copies`).

mod contents;
mod read;
mod write;
mod zone;

pub use contents::{Chunk, ColumnId, Contents};
pub(crate) use contents::{Unpacker, put_bytes};
pub use read::read_column;
pub use write::{NewColumn, write};
pub use zone::Zone;

/// Rows of each batch that a column is read in, but for the last one.
pub const BATCH_ROWS: usize = 8192;

#[cfg(test)]
mod tests;
