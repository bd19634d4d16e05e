//! Which nodes store a range: pure functions from a picture of the cluster.
//!
//! `voters` chooses the voters of the global ranges, which every node stores. The `planner` chooses the replicas of each placed
//! range by its `policy`. A `target` leads to them one change at a time. `capacity` predicts what a choice of leaders gains.

mod capacity;
mod leaders;
mod planner;
mod policy;
mod target;
mod voters;

pub use capacity::{MIN_GAIN, capacity};
pub use leaders::{Led, leader_transfers};
pub use planner::{Condition, Move, NodeView, Plan, RangeView, Reason, plan};
pub use policy::{DEFAULT_REPLICAS, MAX_VOTERS, Policy, Replicas, Survive};
pub use target::Target;
pub(crate) use voters::{Candidate, Health, voters};

/// The format feature that a cluster needs before it places a range.
pub const PARTIAL_REPLICAS: &str = "partial-replicas";
