//! The PhantomDB client, over tokio-postgres. It discovers the nodes of a cluster, and runs transactions that commit exactly once
//! across a failover.
//!
//! A [`Client`] borrows connections from a pool, which `cluster` fills from the healthy `nodes`. `transaction` decides whether a
//! failed attempt is retried, resolved or returned. The feature `diesel` applies the same rules to Diesel.
//! [`documents`] has collections, and [`changes`] reads replication slots.

#![warn(missing_docs)]

pub mod changes;
mod client;
mod cluster;
#[cfg(feature = "diesel")]
pub mod diesel;
pub mod documents;
mod error;
mod nodes;
pub mod sagas;
mod transaction;
mod url;

pub use client::{BoxFuture, Client, Manager, Options, Pool};
pub use error::{BoxError, Error};
pub use transaction::{Isolation, OnRetry, Retry, TransactionOptions};
pub use {deadpool_postgres, rustls, serde_json, tokio_postgres};
