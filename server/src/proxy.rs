//! Sessions run on the leader. The proxy forwards the clients of other nodes to it, and migrates sessions to a new leader.
//!
//! - `client_connection` routes a client to the current leader, which may be this node.
//! - `relay` copies the client's bytes to a remote leader and back.
//! - `tunnel` defines the handshake and the control messages; `demultiplexer` separates them from the client's messages.
//! - `wire` converts them to protobuf. `legacy` has the encodings for a node of release 0.1.0.
//! - `multiplexer` multiplexes many clients over one connection between nodes.
//! - `session_migration` is the leader's side: it checks the lease before each response and hands idle sessions over.

pub(crate) mod client_connection;
mod demultiplexer;
mod legacy;
pub(crate) mod multiplexer;
mod relay;
pub(crate) mod session_migration;
pub(crate) mod tunnel;
mod wire;
