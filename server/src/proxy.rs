//! Sessions run on the leader. The proxy forwards the clients of other nodes to it, and migrates sessions to a new leader.
//!
//! - `visit` routes a client to the current leader, which may be this node.
//! - `relay` copies the client's bytes to a remote leader and back.
//! - `tunnel` defines the handshake and the control messages; `sieve` separates them from the client's messages.
//! - `trunk` multiplexes many clients over one connection between nodes.
//! - `moving` is the leader's side: it checks the lease before each response and hands idle sessions over.

pub(crate) mod moving;
mod relay;
mod sieve;
pub(crate) mod trunk;
pub(crate) mod tunnel;
pub(crate) mod visit;
