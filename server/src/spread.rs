//! Spreads range leaders and sessions over the nodes when that adds capacity, and gathers them when it does not.
//!
//! Each follower has a channel to the meta leader (`crate::role`), with the messages of `server.proto`:
//! - The meta leader sends directives: whether to be a gateway, and the `directory` of gateways. The responses report each
//!   node's `cpu` and a sample of its commits.
//! - From these the `balancer` makes a picture of the cluster. `cluster::placement` decides by that and the `settings`, and the
//!   balancer splits ranges and moves their leaders.
//! - It also runs the `placement` of replicas, once a cluster has more nodes than a range needs, or a table asks for it.
//! - A gateway's `client` asks the meta leader's `service` for what only that knows or does.
//!
//! Sessions follow the leaders by themselves (`crate::proxy`).

mod balancer;
mod client;
mod cpu;
mod directory;
mod placement;
mod service;
mod settings;

pub(crate) use balancer::{Balancer, SPREAD_RANGE_BYTES};
pub(crate) use client::MetaLeaderClient;
pub(crate) use cpu::CpuMeter;
pub(crate) use directory::{Directory, SessionHost};
pub(crate) use service::serve_follower;

use bytes::Bytes;

/// See [`cluster::proto::decode`]. Enough for the leaders and loads of 100,000 ranges.
const MAX_FIELDS: usize = 1 << 20;

/// `None`: the message is malformed.
pub(crate) fn decode<M: prost::Message + Default>(bytes: Bytes) -> Option<M> {
    cluster::proto::decode(bytes, MAX_FIELDS)
}
