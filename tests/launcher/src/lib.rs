//! Starts and stops servers for tests and benchmarks, each with its own data directory and ports.
//!
//! - [`phantomdb`] and [`postgres`] build the command lines, and [`node`] is either of them. A [`Server`] is the
//!   running process tree; [`running`] adds a node's metrics and files.
//! - [`cluster`] is several PhantomDB nodes, on loopback or in the namespaces of a [`network`].
//! - [`fresh`] runs a function against a temporary server or cluster; `src/bin/with-server.rs` does so for a command.
//! - [`harness`] is the interface for `#[test]` functions, which panics on failure.
//! - [`wire`] is a blocking client of PostgreSQL's protocol, and [`http`] reads readiness and metrics.
//! - [`s3`] is an object store for backups, and [`throttle`] is a slow link.

pub mod cluster;
mod error;
pub mod fresh;
pub mod harness;
pub mod http;
pub mod network;
pub mod node;
pub mod phantomdb;
mod ports;
pub mod postgres;
pub mod running;
pub mod s3;
mod server;
pub mod throttle;
pub mod wire;

pub use error::LaunchError;
use error::io_error;
pub use ports::free_port;
use server::POLL;
pub use server::{Server, last_output, temp_dir};
