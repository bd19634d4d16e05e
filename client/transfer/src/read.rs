//! Reads files from start to end, in constant memory.
//!
//! The `file` of an `input` is decompressed, and decoded as `text`. `delimited`, `json`, `parquet` and `xlsx` each produce a `record` at a time.
//! Those of CSV files and sheets pass through `grid`, which finds the table by the rules of `header`. A `pass` matches the fields of
//! all files by name, adds the columns that their `folders` name, and hands the rows to its caller. `archive` opens the ZIP file of a workbook.
//! A server reads workbooks and Parquet files in a `child` process.

mod archive;
mod child;
mod delimited;
mod file;
mod folders;
mod grid;
mod header;
mod input;
mod json;
mod parquet;
mod pass;
mod record;
mod text;
mod xlsx;

pub use child::decode_for_parent;
pub use input::Input;
pub use pass::Skipped;
pub(crate) use pass::{Event, Field, Findings, Pass, Row, snake_case};
pub(crate) use record::Kind;
