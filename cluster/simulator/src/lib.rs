//! The simulator of a cluster: nodes of the shipped machine on simulated disks, in one thread, under one seed with virtual time.
//! `cluster/tests/cluster_sim` runs it alone, and `txn/src/testing/spread.rs` with transactions on top.
//!
//! `world` is true time and what is due. A `host` has a `clock` and runs a process, whose loop takes its `iteration`s and waits
//! for its disk; the `net` carries what it says, snapshots go by `transfer`. The `operator` changes the members, `faults` break
//! things, `ailments` do so while a healthy majority remains, and the `report` counts.
//!
//! The layer above is either a model, in which the `load` proposes and reads and followers keep `epochs`, or a real program: then
//! each process runs its `tasks`, which call other nodes over `channels`. Its `processors` put a price on that work.
//!
//! `ledger`, `checks`, `replicas` and `availability` hold these invariants; those about commands concern the model's.
//!
//! | | |
//! |---|---|
//! | I1 | A group has one leader in a term. |
//! | I2 | Replicas that have applied equally far hold the same. |
//! | I3 | No acknowledged command is lost, no rejected one is applied. |
//! | I4 | Never are two leases valid, nor an epoch beside a later lease, and a read under a lease sees all that was acknowledged. |
//! | I5 | The ranges tile the keys, and take no command that was routed before a split. |
//! | I6 | Nothing of one lease is applied after the next began to serve, whose floor is above all timestamps before. |
//! | I7 | Timestamps strictly increase. |
//! | I8 | During `ailments`, timestamps stay within a few seconds of the majority's clocks. |
//! | I9 | A replica applies a change of a range's spans behind all commands that were routed before it. |
//! | I10 | After a restart, the open groups are the ranges in the engine. Each has a descriptor, and no two share a key. |
//! | I14 | A follower that has reached applied indexes holds all that they name. |
//! | L1 | While a majority of the voters runs and is connected, every range commits within 10 s. |
//! | L2 | During `ailments`, every range commits within 5 s. |

pub mod ailments;
pub mod availability;
pub mod channels;
pub mod checks;
pub mod clock;
pub mod epochs;
pub mod faults;
pub mod host;
pub mod iteration;
pub mod ledger;
pub mod load;
pub mod net;
pub mod operator;
pub mod processors;
pub mod replicas;
pub mod report;
pub mod tasks;
pub mod transfer;
pub mod world;

use std::ops::Range;

/// The seeds of a test that runs one `part` of as many as `PHANTOM_SEEDS` says. `PHANTOM_SEED` is the first, or the only one.
pub fn seeds(default_count: u64, part: u64) -> Range<u64> {
    let number = |variable| std::env::var(variable).ok().map(|value| value.parse::<u64>().expect("a number"));
    let (first, count) = number("PHANTOM_SEED").map_or((0, default_count), |seed| (seed, 1));
    first..first + number("PHANTOM_SEEDS").unwrap_or(count).div_ceil(part)
}
