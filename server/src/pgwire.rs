//! PostgreSQL's wire protocol, version 3 (PostgreSQL 15, chapter 55): one task per connection, on the
//! `threads` of the network.
//!
//! The way of a connection: `listener` accepts if there is a place (`cluster::net::ConnectionLimit`), `startup` negotiates TLS and reads the
//! startup packet, `login` has `admit` find the rule and `auth` ask for the password (`scram`, `mock`, `md5`),
//! `connection` runs the session loop with the messages of the
//! protocols (`simple`, `extended`, `call` for single functions; `run` gets the rows of a portal for
//! `sql::session::retry`, `copy` has the rows of COPY, `replication` change streams), and waits for the next one in `idle`.
//! Bytes come in through `input` (framing, limits), `charset`
//! (the client's encoding) and `decode` (checked reading of a message), and go out through `encode` into one buffer that is sent before anything is waited for, or above
//! 64 KiB; `row` is the sink of result rows, `socket` and `keepalive` the connection itself, `local` the Unix socket,
//! `pipe` a connection from the HTTP API.
//! `connection_log` and `statements` write to the log.
//!
//! In a cluster, `crate::proxy` forwards clients to the nodes that run their sessions, and `cancel` finds the statement that a cancel request names.
//!
//! The `pgwire` crate supplies the type bytes (`kind`) and encodes the infrequent messages.
//! `docs/internals/decisions/027-what-pgwire-provides.md` says why the rest is our own.

mod admit;
pub(crate) mod auth;
mod call;
pub(crate) mod cancel;
mod charset;
pub(crate) mod connection;
pub(crate) mod connection_log;
mod copy;
mod decode;
pub(crate) mod encode;
mod extended;
mod idle;
pub(crate) mod input;
pub(crate) mod keepalive;
pub(crate) mod kind;
mod listener;
mod local;
pub(crate) mod login;
pub(crate) mod md5;
mod mock;
pub(crate) mod pipe;
mod replication;
mod row;
mod run;
mod scram;
pub(crate) mod sign_on;
mod simple;
pub(crate) mod socket;
pub(crate) mod startup;
mod statements;
mod threads;

pub(crate) use cancel::Cancels;
pub(crate) use extended::PREVIEW_PORTAL;
pub(crate) use listener::{Listener, LoginConfig, Shared};
pub(crate) use local::{SocketFile, user_name};
pub(crate) use mock::MockVerifiers;
pub use threads::NetworkThreads;
