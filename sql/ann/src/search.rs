//! The search for the nearest rows.
//!
//! `scan` reads lists, nearest centroid first, until the calibration says that it has read enough. `query` estimates scores from
//! codes, and `nearest` keeps the rows that may be among the nearest.

mod nearest;
mod query;
mod scan;

pub use scan::{Candidate, Effort, Search, Stats};
