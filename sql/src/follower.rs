//! Queries that a follower runs for the leader, with the leader's result.
//!
//! The session stays on the leader, which plans, checks privileges and locks tables as always. `plan::follower_safe` decides
//! which queries are eligible, and `access::route` which are sent.
//! 1. `ship`: the leader pins the snapshot, closes its timestamp, and sends a `request` over a stream (`wire`).
//! 2. `reader`: the follower waits until its logs have reached the closed timestamp. `execute`: it binds the text again, under the same
//!    catalog entries (`catalog_cache`), role and settings, and runs it on its own engine.
//! 3. Rows come back as fast as the client takes them. Whatever goes wrong with the follower before the first one, the
//!    leader runs the query itself.

mod catalog_cache;
mod execute;
mod reader;
mod request;
mod ship;
mod wire;

pub use reader::{AppliedIndexes, QueryServer};
pub use ship::RunningRemoteQuery;
pub(crate) use ship::{RemoteQuery, method_of, oldest_snapshot, ship};
