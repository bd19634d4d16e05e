//! Queries that a follower runs for the leader, with the leader's answer.
//!
//! The session stays on the leader, which plans, asks for privileges and locks tables as always. `plan::portable` says
//! which queries may go, `exec::access::route` which do.
//! 1. `ship`: the leader pins and fences the snapshot, and sends a `request` over a stream (`wire`).
//! 2. `reader`: the follower waits until its logs have reached the fence. `answer`: it binds the text again, under the same
//!    definitions (`definitions`), role and settings, and runs it on its own engine.
//! 3. Rows come back as fast as the client takes them. Whatever goes wrong with the follower before the first one, the
//!    leader runs the query itself.

mod answer;
mod definitions;
mod reader;
mod request;
mod ship;
mod wire;

pub use reader::{Marks, Reader};
pub use ship::Shipped;
pub(crate) use ship::{Shipment, ship};
