//! Every injected bug is caught by the random transactions of `model`, within 500 seeds.

use std::panic::catch_unwind;

use super::model::run;
use crate::injected::Bug;

const SEEDS: u64 = 500;

/// The first seed that shows the bug: a disagreement with the reference, an assertion, an error that cannot be.
fn caught(bug: Bug) -> Option<u64> {
    (0..SEEDS).find(|seed| !matches!(catch_unwind(|| run(*seed, Some(bug))), Ok(Ok(_))))
}

macro_rules! injected_bugs {
    ($($name:ident: $bug:ident),* $(,)?) => {
        $(#[test]
        fn $name() {
            let seed = caught(Bug::$bug);
            assert!(seed.is_some(), "{SEEDS} seeds do not show it");
            eprintln!("{:?}: seed {}", Bug::$bug, seed.unwrap_or_default());
        })*
    };
}

injected_bugs! {
    own_writes_unseen: OwnWritesUnseen,
    snapshot_moves: SnapshotMoves,
    reads_pass_commits: ReadsPassCommits,
    scans_pass_commits: ScansPassCommits,
    stale_rows: StaleRows,
    savepoints_keep_writes: SavepointsKeepWrites,
    one_latch: OneLatch,
    snapshot_unchecked: SnapshotUnchecked,
    taken_keys_unchecked: TakenKeysUnchecked,
    locks_believed: LocksBelieved,
    other_locks_believed: OtherLocksBelieved,
    reads_forgotten: ReadsForgotten,
    validation_hurries: ValidationHurries,
    parts_show_early: PartsShowEarly,
    large_unseen: LargeUnseen,
    large_keeps_cache: LargeKeepsCache,
    large_unfenced: LargeUnfenced,
    large_unchecked: LargeUnchecked,
    large_rolls_nothing_back: LargeRollsNothingBack,
    pins_ignored: PinsIgnored,
    unmoved_ignored: UnmovedIgnored,
}
