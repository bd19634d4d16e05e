//! An import, whose steps are in `run`.
//!
//! 1. `table` looks up the destination by its `name`, and the types that the user has named.
//! 2. A scan of the files builds a `profile` of each field. From these, `infer` decides types and spellings, or refuses to guess.
//! 3. The `plan` maps fields to columns, and `statements` has its SQL.
//! 4. `load` reads the files again, has `convert` rewrite each value, and sends the rows by `copy`.

mod convert;
mod copy;
mod infer;
mod load;
mod name;
mod plan;
mod profile;
mod run;
mod statements;
mod table;

use crate::{Result, Skipped};
pub use name::TableName;
pub(crate) use plan::distinct_name;
pub use run::{Import, Imported, Phase, Preview, PreviewColumn, Progress};

/// An observer shows the user how an import goes.
pub trait Observer {
    fn progress(&mut self, progress: Progress);
    /// Each line that is no row of the table is reported once.
    fn skipped(&mut self, line: Skipped);
    /// The load begins. It begins a second time if the start of a large file has misled the inference.
    fn planned(&mut self, _preview: &Preview) {}
    /// A bad row is left out, as `skip_errors` allows. An error ends the import.
    fn rejected(&mut self, row: Skipped) -> Result<()>;
}
