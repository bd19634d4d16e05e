//! What all executors use.
//!
//! - `context`: what a statement gets from its session; `transaction`: its snapshots, savepoints and commit; `deferred`: the
//!   constraints that wait for that. `sink`: where its rows go; `cursor`: a few at a time. `route`: on which node it runs.
//!   `tally`: how many rows it has changed.
//! - `read`: rows of one table, block by block. `search`: many lookups in key order. `catalog`: rows of system catalogs.
//!   `candidates`: the rows that an inverted index names, from the `postings` of its terms.
//! - `lock`: locks of rows and tables, and the newest version of a row that changed while it was waited for.
//!   `members`: those of the partitions that a query reads. `newest`: catalog entries that have come meanwhile.
//! - `sequence`: the sequence functions inside expressions. `large_object`: bytes without a table.
//! - `inner`: statements inside statements, run by the `runner`; `variables`: what goes into a function's body and comes
//!   out; `security_context`: work with an owner's privileges.

mod security_context;
mod candidates;
mod catalog;
mod context;
pub mod cursor;
pub(super) mod deferred;
pub mod inner;
pub mod large_object;
pub mod lock;
pub mod members;
pub mod newest;
mod postings;
pub mod read;
mod route;
mod runner;
mod scroll;
mod search;
pub mod sequence;
mod sink;
mod tally;
mod transaction;
pub(crate) mod variables;

pub(crate) use catalog::CatalogSource;
pub use context::ExecContext;
pub use context::check_domain;
pub use cursor::Cursor;
pub use deferred::{ConstraintState, Timing};
pub use inner::{Answered, run_inner};
pub use lock::lock_relation;
pub(crate) use lock::shown_writer;
pub use read::TableReader;
pub use route::is_for_follower;
pub use runner::{Runner, Running};
pub(crate) use search::AscendingSearch;
pub use sink::AllRows;
pub use sink::{Progress, RowSink};
pub use tally::RowChange;
pub use transaction::Steps;
pub use transaction::{MayEnd, Savepoint, TxnHandle};
pub use variables::{Caller, Record, Returned, Variables};
