//! Every read sees the commits below it, whoever is faster; and it is the order of their steps that makes it so.

use schedules::{Variant, run};
use std::panic::catch_unwind;

/// Schedules of each kind, a few seconds of them.
const SCHEDULES: usize = 5_000;
/// Changes of thread that `check_pct` places differently each time.
const CHANGES: usize = 3;

#[test]
fn a_read_sees_every_commit_below_it() {
    shuttle::check_random(|| run(Variant::AsWritten), SCHEDULES);
    shuttle::check_pct(|| run(Variant::AsWritten), SCHEDULES, CHANGES);
}

#[test]
fn another_order_of_steps_loses_one() {
    for variant in [Variant::LooksFirst, Variant::IgnoresReads] {
        let found = catch_unwind(|| shuttle::check_random(move || run(variant), SCHEDULES));
        assert!(found.is_err(), "{variant:?} was not noticed");
    }
}
