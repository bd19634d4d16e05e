//! What a node remembers of its rows, so that reads need not ask the engine. The participant of `txn` keeps it exact.
//!
//! `cache` has the newest versions of single keys, and `scan_cache` those of key intervals. `changes` reports which indexes have
//! changed at all, `tombstones` which spans hold only tombstones, and `ends` how far temporary tables reach.

pub mod cache;
pub mod changes;
pub mod ends;
pub mod scan_cache;
pub mod tombstones;
