//! Tests of the crate from outside, one program: it is linked once.

mod clocks;
mod cluster_views;
mod commit_marks;
mod copy;
mod dropped_commits;
mod follower;
mod format;
mod full_disk;
mod latencies;
mod layers;
mod loads;
mod lost_notifications;
mod node_memory;
mod out_of_line;
mod reference;
mod session_migration;
mod snapshots;
mod splits;
mod support;
mod terms;
mod unused_copies;
