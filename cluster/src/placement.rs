//! Which nodes store a range, and which one leads it: decisions from a picture of the cluster, without a clock or I/O.
//!
//! `voters` chooses the voters of the global ranges, which every node stores. `replicas` chooses those of each placed range by its
//! `policy`, and a `target` leads to them one change at a time. `leaders` chooses among them, by the `capacity` that it predicts.

mod capacity;
pub mod leaders;
mod policy;
mod replicas;
mod target;
mod voters;

pub use capacity::{MIN_GAIN, capacity};
pub use policy::{MAX_DEFAULT_VOTERS, MAX_VOTERS, MIN_DEFAULT_VOTERS, Policy, Replicas, Survive};
pub use replicas::{Condition, Move, NodeView, Plan, RangeView, Reason, plan};
pub use target::Target;
pub(crate) use voters::{Candidate, Health, voters};
