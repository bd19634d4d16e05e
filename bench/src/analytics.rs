//! What analytic queries cost: alone, beside writers and after a restart.
//!
//! - [`stage`] is where a rig's servers run. [`contest`] asks several engines the same queries, compares their rows,
//!   and asks PhantomDB again under other conditions. [`disk`] compares sizes. `src/commands/tpch.rs` uses these three too.
//! - [`events`] is one wide table and 43 queries, [`mixed`] TPC-C beside a stream of queries over its tables,
//!   [`documents`] containment of `jsonb` through an index. They are the subcommands of the same names.
//! - [`generate`] writes the files that they load.

pub mod contest;
pub mod disk;
pub mod documents;
pub mod events;
pub mod generate;
pub mod mixed;
pub mod stage;
