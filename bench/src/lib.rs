//! Benchmark workloads and their measurement. Everything here is a client of servers that [`launcher`] starts.
//! `src/commands.rs` lists the subcommands of the `bench` program; the system tests in `tests/` reuse the workloads.
//!
//! - [`pgbench`] runs one measurement, [`cpu`] reads the CPU time of a process tree, [`paired`] alternates two servers,
//!   and [`report`] computes medians and writes the table and the JSON.
//! - [`tpcc`] runs the TPC-C transactions at an [`isolation`] level; [`tpch`] runs the TPC-H queries on several engines.
//! - [`analytics`] times queries over a wide table, concurrently with TPC-C, and over documents.
//! - [`speed`] measures the overhead of a cluster; [`queue`] runs a job queue at a steady rate.
//! - [`idle`] measures the memory of idle connections; [`pgbouncer`] starts the peer's pooler.

pub mod analytics;
pub mod cpu;
pub mod idle;
pub mod isolation;
pub mod paired;
pub mod pgbench;
pub mod pgbouncer;
pub mod queue;
pub mod report;
pub mod speed;
pub mod tpcc;
pub mod tpch;
