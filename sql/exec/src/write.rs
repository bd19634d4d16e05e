//! Statements that change rows.
//!
//! - `modify`: INSERT, UPDATE, DELETE and MERGE; `modifying_cte`: data-modifying CTEs; `source`: values of a new row's columns.
//! - `bulk`: many new rows at once, and `references`: their foreign keys.
//! - `constraint`: what a row has to pass by itself. `shared_key`: deferrable unique keys. `exclusion`: exclusion constraints.
//! - `foreign_key`: lookups on both sides of one; `children`: the rows that refer to a key; `referential`: its actions.
//!   `key_side`: the partitions that its rows are in; `key_value`: its values as the other side's type.
//!   `referenced_locks`: referenced rows that other nodes lead, in batches. `period`: keys with PERIOD.
//! - `route`: the partition that takes a row.
//! - `trigger`: fires triggers; `builtin_trigger`: the built-in ones.
//!   `after`: what waits for the statement's end; `deferred`: for the transaction's.

mod after;
pub mod builtin_trigger;
mod bulk;
mod children;
pub mod constraint;
mod deferred;
pub mod exclusion;
mod foreign_key;
mod key_side;
mod key_value;
pub mod modify;
pub mod modifying_cte;
mod period;
mod referenced_locks;
mod references;
mod referential;
mod route;
mod shared_key;
pub mod source;
pub mod trigger;

pub use bulk::{BulkRows, Taken, first_taken};
pub use deferred::{check_for_prepare, check_waiting};
pub use foreign_key::{check_all_references, reject_leaving};
pub use modify::CopiedRows;
pub(crate) use modify::integer_of;
pub use references::Hold;
pub(crate) use references::References;
pub use route::Router;
