//! Many kinds of client work at once on a spread, placed cluster, each with its invariants, while faults strike the nodes.
//!
//! 1. [`run()`] starts the cluster, and creates the tables of the [`workloads`] and a backup schedule.
//! 2. Each workload has `clients`, which repeat a step on a `session` and note the `outcomes` of their commits. One more client
//!    checks the invariants of all workloads, and another records checksums for `restores`.
//! 3. The `operator` injects [`faults`] one after the other. During each, the healthy nodes must make `progress`. After each,
//!    all nodes must become ready and all clients must go on.
//! 4. At the end the tables must match what the clients were told, on every node and in the restores. No log may have a panic.
//!
//! A new feature adds a file to `workloads`. `src/commands/mixed_workload.rs` is the command.

mod clients;
pub mod faults;
mod operator;
mod outcomes;
mod progress;
mod restores;
mod run;
mod session;
pub mod workloads;

pub use run::{Plan, run};
