//! Sessions run on the meta leader and on gateways. The proxy forwards a client to the node that runs its session, and migrates
//! idle sessions: to their data, and away from a node whose lease ends.
//!
//! - `client_connection` routes a client to such a node, which may be this one. `placement` chooses it.
//! - `relay` copies the client's bytes to a remote node and back. Below, "the leader" is that node, a gateway included.
//! - `tunnel` defines the handshake and the control messages; `demultiplexer` separates them from the client's messages.
//! - `wire` converts the handshake to protobuf.
//! - `multiplexer` multiplexes many clients over one connection between nodes.
//! - `session_migration` is the leader's side: it checks the lease before each response and hands idle sessions over.

pub(crate) mod client_connection;
mod demultiplexer;
pub(crate) mod multiplexer;
mod placement;
mod relay;
pub(crate) mod session_migration;
pub(crate) mod tunnel;
pub(crate) mod wire;
