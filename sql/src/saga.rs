//! Sagas: work across several transactions and systems that either completes or is compensated.
//!
//! The path of a saga:
//! 1. CREATE SAGA (`define`) reads and plans the statements of its steps (`definition`) and stores them in the tables of
//!    `store`. Its schema, owner and privileges are in the catalog (`ddl::saga`).
//! 2. `saga_start` (`functions`) adds a row in its caller's transaction; the commit wakes the runner.
//! 3. `saga_runner` claims the due sagas, as far as its `pool` has sessions for them.
//! 4. `machine` decides what comes next, from the saga's `log` alone; `drive` carries it out, step by step.
//! 5. `saga_runner::env` is where that happens: a step in SQL commits together with its line in the log. A `call` of an external system
//!    has a line before and one after it, and the same key at every attempt.
//!
//! `deadline` measures how long a saga has been running. `export` writes definitions as SQL.
//! `values` writes and reads what steps hand to each other. `wait` lets a client wait for the end.

pub mod call;
mod deadline;
mod define;
pub(crate) mod definition;
mod export;
pub(crate) mod functions;
pub(crate) mod log;
pub(crate) mod store;
pub(crate) mod values;
mod wait;

pub(crate) use define::create;
pub(crate) use functions::call as call_function;
pub(crate) use sql_saga::{drive, machine};
