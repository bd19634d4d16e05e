//! Queries that a follower runs for the leader, with the leader's result.
//!
//! The session stays on the leader, which plans, checks privileges and locks tables as always. `plan::portable` says which
//! queries may go, `exec::access::route` which do.
//! 1. `ship`: the leader pins the snapshot, closes its timestamp, and sends a `request` over a stream (`wire`).
//! 2. `reader`: the follower waits until its logs have reached the closed timestamp. `answer`: it binds the text again, under the same
//!    catalog entries (`definitions`), role and settings, and runs it on its own engine.
//! 3. Rows come back as fast as the client takes them. Whatever goes wrong with the follower before the first one, the
//!    leader runs the query itself.

mod answer;
mod definitions;
mod reader;
mod request;
mod ship;
mod wire;

pub use reader::{AppliedIndexes, Reader};
pub use ship::Shipped;
pub(crate) use ship::{Shipment, ship};
