//! The row executor: queries that start within microseconds and work one row at a time.
//!
//! - `select`: one table, read in the order in which its rows go out. `partition_tree`: the same over partitions.
//! - `nested`: joins, groups and sorts of a few rows. When they turn out to be many, the batch executor starts over.

pub mod nested;
pub mod partition_tree;
pub mod select;
