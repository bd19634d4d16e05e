//! The simulator: the machine of a shipped node, on a simulated disk and an engine in memory, under
//! one seed with virtual time.
//!
//! A run proposes batches, splits ranges (`splits`), takes timestamps, moves the clocks, checkpoints, fills the disk, fails
//! single operations and cuts the power, also in the middle of an operation and of a recovery.
//! `world` is the run and `model` what must hold. What must hold:
//! 1. No acknowledged command is lost; what the engine holds after a crash is exactly the effect of a
//!    prefix of the accepted commands, and no rejected command is in it.
//! 2. Timestamps strictly increase, across crashes and clocks that jump.
//! 3. A reply comes after the handler has been notified of the batch, and a lease begins above every
//!    timestamp issued before.
//! 4. Acknowledged ranges stay, and all together tile the keys.
//! 5. Nothing follows a load in its iteration: a full disk there would have it repeated when its files may be gone.
//!
//! `PHANTOM_SEEDS=500 cargo test --release --workspace --test sim -- --nocapture` prints a line a
//! seed; `PHANTOM_SEED=n` runs one. `PHANTOM_CASES` sets how many crash points are tried at least, each in a
//! run of its own.

mod model;
mod splits;
mod world;

use cluster::driver::InjectedBug;
use world::{Report, run, run_to_crash};

const DEFAULT_SEEDS: u64 = 25;
const DEFAULT_CASES: u64 = 2000;
/// Seeds in which each injected bug must be seen.
const BUG_SEEDS: u64 = 100;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|v| v.parse().expect("a number"))
}

fn passes(seed: u64) -> Report {
    match run(seed, None) {
        Ok(report) => report,
        Err(violation) => panic!("seed {seed}: {violation}"),
    }
}

#[test]
fn seeds_hold_the_invariants() {
    let seeds = match number("PHANTOM_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("PHANTOM_SEEDS").unwrap_or(DEFAULT_SEEDS),
    };
    let mut total = Report::default();
    for seed in seeds.clone() {
        let report = passes(seed);
        eprintln!("{report}");
        total.add(&report);
    }
    eprintln!("{} seeds: {total}", seeds.end - seeds.start);
    if seeds.end - seeds.start >= DEFAULT_SEEDS {
        total.assert_covers();
    }
}

/// Log and engine together come back from a power cut at every operation of the disk.
#[test]
fn every_crash_point_recovers() {
    let wanted = number("PHANTOM_CASES").unwrap_or(DEFAULT_CASES);
    let (mut cases, mut runs) = (0, 0);
    while cases < wanted {
        let outcome = |point| match run_to_crash(runs, point) {
            Ok(ops) => ops.unwrap_or_else(|| panic!("run {runs}: the power did not fail at {point:?}")),
            Err(violation) => panic!("run {runs}, power cut at {point:?}: {violation}"),
        };
        let points = outcome(None);
        for point in 0..points {
            outcome(Some(point));
        }
        cases += points;
        runs += 1;
    }
    eprintln!("log and engine: {cases} power cuts, at every disk operation of {runs} runs");
}

#[test]
fn a_seed_replays_with_the_same_trace() {
    for seed in [3, 11, 17] {
        assert_eq!(passes(seed).trace, passes(seed).trace, "seed {seed}");
    }
    assert_ne!(passes(3).trace, passes(4).trace, "the trace tells runs apart");
}

fn caught(bug: InjectedBug) {
    let found = (0..BUG_SEEDS).find_map(|seed| run(seed, Some(bug)).err().map(|v| (seed, v)));
    let (seed, violation) = found.unwrap_or_else(|| panic!("{bug:?} was not seen in {BUG_SEEDS} seeds"));
    eprintln!("{bug:?}: seed {seed}: {violation}");
}

#[test]
fn an_index_applied_apart_from_its_data_is_caught() {
    caught(InjectedBug::IndexApartFromData);
}

#[test]
fn a_log_cut_to_applied_is_caught() {
    caught(InjectedBug::CutToApplied);
}

#[test]
fn a_reply_before_the_sync_is_caught() {
    caught(InjectedBug::ReplyBeforeSync);
}
