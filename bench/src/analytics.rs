//! What analytic queries cost: alone, beside writers and after a restart.
//!
//! - [`stage`] is where a harness's servers run. [`comparison`] runs the same queries on several engines, compares their rows,
//!   and reruns them on PhantomDB in other scenarios. [`disk`] compares sizes. `src/commands/tpch.rs` uses these three too.
//! - [`events`] is one wide table and 43 queries, [`mixed`] TPC-C beside a stream of queries over its tables,
//!   [`documents`] containment of `jsonb` through an index. They are the subcommands of the same names.
//! - [`generate`] writes the files that they load.

pub mod comparison;
pub mod disk;
pub mod documents;
pub mod events;
pub mod generate;
pub mod mixed;
pub mod stage;
