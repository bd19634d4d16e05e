//! The external interfaces of PhantomDB: the PostgreSQL wire protocol, HTTP, the command line, configuration.
//!
//! - `access`: client access rules.
//! - `backups`: connects SQL and the command line to the crate `backup`.
//! - `checks`: the health checks behind `pg_checks`, `doctor`, the console's Overview and the alerts.
//! - `history`: the node's past metrics, statements, sessions and log. `bundle`: the command that archives them, as an `sql_client`.
//! - `http_client`: calls from saga steps to external systems.
//! - `cli`: the command line, `manual`: its completions and man pages.
//! - `program`: runs a command; `main` calls it. Those that need only a SQL session are in the crate `shell`.
//! - `config`: flags over environment over a TOML file over defaults, as one checked value.
//! - `demo`: the sample data of `phantomdb demo`. `internal_sql`: statements that the server runs for itself.
//! - `machine`: what the operating system gives to the process, `descriptors`: how its open files are shared.
//!   `huge_pages`: how its code is mapped. `os`: the calls that differ between operating systems.
//! - `node`: a data directory (`private`), its storage and its place in a cluster. `role`: txn and sql on top of it, for as long
//!   as it is the meta leader or a gateway. `password`: the one of `postgres` on the first start, and its reset.
//! - `admin`: the admin commands that query a cluster or change its members. `recover`: the one for when most of them are lost.
//! - `store`: which builds may open a data directory. `encryption`: its keys.
//! - `pgwire`: one task per connection: startup, authentication, the session loop, rows to bytes.
//! - `proxy`: forwards clients to the nodes that run their sessions, and migrates these.
//! - `spread`: decides which nodes run sessions and lead ranges.
//! - `tls`: certificates made or read, the acceptor; `http`: health, readiness, the page of `metrics`, the console and its API.
//! - `decoder`: the child process that reads uploaded Parquet files and workbooks.
//! - `start`: startup, the status block, shutdown. `reload`: configuration reloads.

mod access;
pub mod admin;
mod allocator;
pub mod backups;
mod bundle;
pub mod checks;
pub mod cli;
pub mod config;
mod decoder;
pub mod demo;
mod descriptors;
mod encryption;
mod history;
mod http;
mod http_client;
mod huge_pages;
mod internal_sql;
pub mod machine;
pub mod manual;
mod metrics;
mod node;
mod os;
mod password;
pub mod pgwire;
mod private;
pub mod program;
mod proxy;
pub mod recover;
mod reload;
mod role;
mod spread;
mod sql_client;
pub mod start;
mod store;
pub mod telemetry;
pub mod tls;

pub use http::embed_console;
