//! Transactions on three nodes of the `simulator`: the shipped code from `TxnDb` down to the log, under one seed.
//!
//! Each process plays its `role` as the server does, so it is the meta leader or a gateway. A test holds the `cluster` from
//! outside. It runs single statements there (`commits`, `races`, `recalls`, `marks`, `locks`, `leases`, `direct`, `moves`, `large`,
//! `failovers`, `sweeps`, `cost`),
//! or the random `workload` under faults (`storms`), whose `history` and `change_log` are checked.
//! During `ailments`, which leave a healthy majority, its `probes` must go on.
//! With five nodes the ranges are `placed`, follow their `policies` and meet `disasters`
//! and crashes during `replica_moves`. With more nodes they `scale`, and two `applications` show their `capacity`.
//! Each of the `injected_bugs` must fail one of these.
//!
//! Tasks interleave only where they wait, so races between threads are left to `recalls` and `txn/schedules`. Calls that block
//! their thread for a round trip, such as `LockSession::try_lock`, cannot be simulated.
//!
//! `make long T=sim` runs many seeds. `PHANTOM_SEED=n` runs one, and with `PHANTOM_TRACE=1` prints every fault and message.

mod ailments;
mod applications;
mod capacity;
mod change_log;
mod cluster;
mod commits;
mod cost;
mod direct;
mod disasters;
mod failovers;
mod health;
mod history;
mod injected_bugs;
mod large;
mod leases;
mod locks;
mod marks;
mod moves;
mod outages;
mod placed;
mod policies;
mod probes;
mod races;
mod recalls;
mod replica_moves;
mod role;
mod scale;
mod storms;
mod sweeps;
mod workload;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use simulator::tasks::Runtime;
use simulator::world::SECOND;
use storage::engine::Span;

use crate::injected::Bug;
use crate::{Key, LockObject, WaitPolicy};
use cluster::Cluster;

const DEFAULT_SEEDS: u64 = 12;
/// Above the system's tables, which a low disk still takes.
const TABLE_SID: u64 = 100;
const TABLE: LockObject = LockObject::Table { database: 1, table: 100 };
const ADVISORY: LockObject = LockObject::Advisory { database: 1, high: 0, low: 1, pair: false };
const WAIT: WaitPolicy = WaitPolicy::Wait { timeout: None };
/// After so long without a commit, the readers of an index get read leases.
const LEASE_DELAY: u64 = 6 * SECOND;
/// The table begins with three ranges of so many keys.
const RANGE_KEYS: u32 = 10_000;

/// The `n`th key of one of those ranges.
fn key(range: u32, n: u32) -> Key {
    let mut key = storage::key::table_prefix(TABLE_SID, 0);
    key.extend_from_slice(&(range * RANGE_KEYS + n).to_be_bytes());
    Key::from(key)
}

fn table() -> Span {
    storage::key::prefix_span(&storage::key::table_prefix(TABLE_SID, 0))
}

/// A row of another table, which the meta leader always leads.
fn cold_key() -> Key {
    Key::from([&storage::key::table_prefix(TABLE_SID - 1, 0)[..], b"row"].concat())
}

/// In a simulated process.
async fn sleep(micros: u64) {
    let runtime = Runtime::current().expect("a task runs in a process");
    runtime.sleep(Duration::from_micros(micros)).await;
}

fn seeds(part: u64) -> Range<u64> {
    simulator::seeds(DEFAULT_SEEDS, part)
}

/// Runs a scenario on a new cluster. A panic, of a check or of the product, becomes the error.
fn run<T>(
    seed: u64,
    nodes: usize,
    bug: Option<Bug>,
    scenario: impl FnOnce(&mut Cluster) -> T,
) -> Result<T, String> {
    let mut cluster = Cluster::new(seed, nodes, bug);
    catch_unwind(AssertUnwindSafe(|| scenario(&mut cluster))).map_err(|panic| {
        let text =
            panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
        format!("seed {seed}, at {} ms: {}", cluster.world.now / 1000, text.unwrap_or("a panic"))
    })
}

/// Runs all of the seeds on three nodes, and then fails for those that have.
fn passes<T>(seeds: impl Iterator<Item = u64>, scenario: impl Fn(&mut Cluster) -> T) -> Vec<T> {
    passes_on(3, seeds, scenario)
}

fn passes_on<T>(
    nodes: usize,
    seeds: impl Iterator<Item = u64>,
    scenario: impl Fn(&mut Cluster) -> T,
) -> Vec<T> {
    let (good, bad): (Vec<_>, Vec<_>) =
        seeds.map(|seed| run(seed, nodes, None, &scenario)).partition(Result::is_ok);
    let bad: Vec<String> = bad.into_iter().filter_map(Result::err).collect();
    assert!(bad.is_empty(), "{} seeds failed:\n{}", bad.len(), bad.join("\n"));
    good.into_iter().flatten().collect()
}
