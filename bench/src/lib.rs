//! Measuring and breaking servers from the outside: everything here is a client or an operator, never a part of one.
//!
//! - [`launch`] starts PhantomDB or PostgreSQL with a data directory of its own, or a cluster, and stops or kills it.
//! - [`cpu`] reads what a process tree has used, [`pgbench`] runs one measurement, [`turns`] alternates two
//!   servers, [`report`] makes medians, the table and the JSON: together they are `make bench` (`src/main.rs`).
//! - [`load`] is a bank and a counter whose every acknowledged commit is remembered and checked again after a crash;
//!   `src/bin/crash-loop.rs` (kill -9) and `src/bin/powercut.rs` (lost page cache, see [`powercut`] and [`shim`])
//!   run it.
//! - [`failover`] strikes the nodes of a cluster under that bank; `src/bin/failover.rs` runs it.
//! - [`backups`] restores what was backed up under load and kill -9; `src/bin/backups.rs` runs it.
//! - [`speed`] measures what a cluster costs; `src/bin/cluster-speed.rs` runs it.
//! - [`cancels`] ends commits of every kind at random moments; `crash-loop` runs it after its rounds.
//! - [`histories`] checks what isolation levels promise, under kill -9 and partitions too; `src/bin/histories.rs` runs it.
//! - [`tpcc`] runs the transactions of TPC-C; `src/bin/tpcc.rs` compares servers.
//! - [`refusal`] tells what a client may conclude from an error.
//! - [`dialog`] sends scripted protocol messages and shows the answers; `src/bin/protocol-diff.rs` compares two servers.
//! - [`tpch`] runs TPC-H's queries on several engines; `src/bin/tpch.rs` is its program.
//! - [`analytics`] times queries over a wide table, beside TPC-C and over documents; `src/bin/analytics.rs` runs it.
//! - [`columnar`] compares the columnar path with the row path; `src/bin/columnar-diff.rs` runs it.
//! - [`differential`] compares generated statements with PostgreSQL's; `src/bin/sql-diff.rs` runs it.
//! - `src/bin/online-ddl.rs` builds indexes beside writers, `src/bin/ddl-speed.rs` times small definitions.
//! - `src/bin/partitions.rs` times a table of many partitions, and PL/pgSQL in queries.
//! - `src/bin/cliffs.rs` repeats work that leaves garbage behind, or runs a [`queue`] at a steady rate.
//! - `src/bin/with-server.rs` runs any command beside a fresh server or cluster.

pub mod analytics;
pub mod backups;
pub mod cancels;
pub mod columnar;
pub mod cpu;
pub mod dialog;
pub mod differential;
pub mod failover;
pub mod histories;
pub mod launch;
pub mod load;
pub mod pgbench;
pub mod powercut;
pub mod queue;
pub mod refusal;
pub mod report;
pub mod shim;
pub mod speed;
pub mod tpcc;
pub mod tpch;
pub mod turns;
