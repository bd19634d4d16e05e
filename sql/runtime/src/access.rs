//! The data access layer that all executors share.
//!
//! - `context`: what a statement gets from its session; `transaction`: its snapshots, savepoints and commit; `deferred`: the
//!   constraints that wait for that. `sink`: where its rows go; `cursor`: a few at a time. `route`: on which node it runs.
//!   `counters`: how many rows it has changed. `instrument`: what it notes for EXPLAIN ANALYZE.
//! - `read`: rows of one table, block by block. `search`: many lookups in key order. `catalog`: rows of system catalogs.
//!   `candidates`: the rows that an inverted index names, from the `postings` of its terms and from `term_spans`.
//!   `by_distance`: its rows nearest first. `multikey`: those of a path index.
//!   `orphan`: index entries that have outlived their rows. `out_of_line`: large values, which lie beside their rows.
//! - `lock`: locks of rows and tables, and the newest version of a row that changed while it was waited for.
//!   `child_tables`: those of the partitions that a query reads. `newest`: catalog entries that have come meanwhile.
//! - `sequence`: the sequence functions inside expressions. `large_object`: bytes without a table.
//! - `inner`: statements inside statements, run by the `runner`; `variables`: what goes into a function's body and comes
//!   out; `security_context`: work with an owner's privileges.
//! - `subscription`: the progress of subscriptions, and the commands that they send to a publisher.
//! - `slot_views`: the views of replication slots. `drops`: the record of dropped and truncated tables.
//! - `freshness`: snapshots that see the commits of other nodes. `sequence_batches`: many `nextval` on a gateway.

mod by_distance;
mod candidates;
mod catalog;
pub mod child_tables;
mod context;
mod counters;
pub mod cursor;
pub mod deferred;
pub mod drops;
pub mod freshness;
pub mod inner;
pub mod instrument;
pub mod large_object;
pub mod lock;
mod multikey;
pub mod newest;
pub mod orphan;
pub mod out_of_line;
mod postings;
pub mod read;
mod route;
mod runner;
mod scroll;
mod search;
mod security_context;
pub mod sequence;
mod sequence_batches;
mod sink;
mod slot_views;
pub mod subscription;
mod term_spans;
mod transaction;
pub mod variables;

pub use catalog::{CatalogReads, CatalogSource};
pub use context::ExecContext;
pub use counters::RowChange;
pub use cursor::Cursor;
pub use deferred::{ConstraintState, Timing};
pub use inner::{StatementResult, run_inner};
pub use lock::lock_relation;
pub use lock::shown_writer;
pub use read::TableReader;
pub use route::is_for_follower;
pub use runner::{Runner, Running};
pub use search::AscendingSearch;
pub use sink::{AllRows, Discard, StoreSink, send_stored};
pub use sink::{Progress, RowSink};
pub use transaction::Steps;
pub use transaction::{MayEnd, Origin, Savepoint, TxnHandle};
pub use variables::{Caller, Record, Returned, Variables};
