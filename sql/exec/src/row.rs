//! The row executor: queries that start within microseconds and work one row at a time.
//!
//! - `select`: one table, read in the order in which its rows go out. `partition_tree`: the same over partitions.
//!   `select_list`: what both compute of a row.
//! - `nested`: joins, groups and sorts. When they cost far more than estimated, the batch executor starts over.

pub mod nested;
pub mod partition_tree;
pub mod select;
mod select_list;
