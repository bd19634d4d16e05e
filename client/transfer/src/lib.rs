//! Imports files into tables, and exports the results of queries, for both the command line and the console.
//!
//! The crate is a client of the wire protocol and knows nothing of the server's code. Its caller logs in, and hands over a
//! `connection`.
//!
//! - `options`: what a user can choose about an import. All else is detected.
//! - `read`: turns a file of any format into records of text cells.
//! - `value`: the spellings of numbers and dates.
//! - `import`: infers the columns' types, and loads the rows with COPY.
//! - `export`: writes rows as CSV, JSON Lines or Parquet.
//! - `error`: failures, with their place in the file and the option that settles them.

mod connection;
mod error;
pub mod export;
pub mod import;
mod options;
mod read;
mod value;

pub use connection::{Connection, Conninfo, ResultColumn, Rows, Stream, Wire, row_values};
pub use error::{Cause, Diagnostic, Error, Result};
pub use options::{DateOrder, Decimal, Format, Mode, Options};
pub use read::{Input, Skipped, decode_for_parent};
