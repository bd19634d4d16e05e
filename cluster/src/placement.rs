//! Which nodes store a range: pure functions from a picture of the cluster.
//!
//! `voters` chooses the voters of the global ranges, which every node stores. A placed range has a `policy`.

mod policy;
mod voters;

pub use policy::{DEFAULT_REPLICAS, MAX_VOTERS, Policy, Replicas, Survive};
pub(crate) use voters::{Candidate, Health, voters};
