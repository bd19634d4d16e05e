//! System tests: they act as clients and operators of real server processes, which [`launcher`] starts.
//! `src/commands.rs` lists the subcommands of the `system-tests` program.
//!
//! - [`load`] is a bank and a counter workload that records every acknowledged commit and verifies it after a crash.
//! - [`powercut`] discards unsynced writes by means of a preloaded [`shim`]; [`cancels`] cancels commits at random times.
//! - [`failover`] injects faults into a cluster; [`backups`] restores backups taken under load and kill -9.
//! - [`mixed`] runs many kinds of client at once under all kinds of fault; [`disk`] makes disks hang or fill up, and [`clock`] sets clocks.
//! - [`histories`] checks the guarantees of the isolation levels, also under kill -9 and network partitions.
//! - [`dialog`] compares protocol messages with PostgreSQL's, [`differential`] the results of generated statements.
//! - [`columnar`] compares the columnar path with the row path, [`plans`] the rows that queries read with PostgreSQL's.
//! - [`classify`] decides whether an error is retryable, a lost connection or a fault.

pub mod backups;
pub mod cancels;
pub mod classify;
pub mod clock;
pub mod columnar;
pub mod dialog;
pub mod differential;
pub mod disk;
pub mod failover;
pub mod histories;
pub mod load;
pub mod mixed;
pub mod plans;
pub mod powercut;
pub mod shim;
