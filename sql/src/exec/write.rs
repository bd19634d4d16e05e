//! Statements that change rows.
//!
//! - `modify`: INSERT, UPDATE, DELETE and MERGE; `modifying_cte`: data-modifying CTEs; `source`: values of a new row's columns.
//! - `bulk`: many new rows at once, and `references`: their foreign keys.
//! - `constraint`: what a row has to pass by itself. `shared_key`: deferrable unique keys. `exclusion`: exclusion constraints.
//! - `foreign_key`: look-ups on both sides of one; `children`: the rows that refer to a key; `referential`: its actions.
//!   `key_side`: the partitions that its rows are in; `key_value`: its values as the other side's type.
//! - `route`: the partition that takes a row.
//! - `trigger`: fires triggers. `after`: what waits for the statement's end; `deferred`: for the transaction's.

mod after;
mod bulk;
mod children;
pub(crate) mod constraint;
mod deferred;
pub(crate) mod exclusion;
mod foreign_key;
mod key_side;
mod key_value;
pub(crate) mod modify;
pub(crate) mod modifying_cte;
mod references;
mod referential;
mod route;
mod shared_key;
pub(crate) mod source;
pub(crate) mod trigger;

pub(crate) use bulk::{BulkRows, Taken, first_taken};
pub(crate) use deferred::check_waiting;
pub(crate) use foreign_key::{check_all_references, refuse_leaving};
pub(crate) use modify::{CopiedRows, integer_of};
pub(crate) use references::{Hold, References};
pub(crate) use route::Router;
