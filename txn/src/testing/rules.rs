//! Rules of reading and committing that are easy to lose, since everything seems to work without them. Each has a script in
//! `tests/golden` that says what goes wrong then, and must give other results as soon as the rule is broken.

use super::scripts::{CACHES, path, play};
use crate::injected::Bug;

/// The script of each rule, and how it can be broken.
const RULES: [(&str, &[Bug]); 9] = [
    // What a commit relies on holds at its own timestamp, in whatever range it lies.
    ("moved_timestamp.txt", &[Bug::TimestampMoves]),
    // A schema change relies on every row that it has looked at, and waits for transactions that do not know of it.
    ("index_entries.txt", &[Bug::SpansUnchecked, Bug::WritersNotAwaited]),
    // A statement sees all that was acknowledged before it.
    ("newest.txt", &[Bug::SnapshotStepsBack, Bug::ReadsPassCommits]),
    // Every kind of read keeps later commits above itself, and waits for those below.
    ("closed_timestamps.txt", &[Bug::HighWaterIgnored, Bug::ReadsPassCommits, Bug::ScansPassCommits]),
    // Nobody sees or builds upon what may still be lost.
    ("not_durable.txt", &[Bug::SeenBeforeDurable]),
    // What was read counts, also when a savepoint is rolled back.
    ("savepoint_reads.txt", &[Bug::RollbackForgetsReads]),
    // READ COMMITTED waits and goes on; it fails only when a lock was lost, and then it does.
    ("read_committed.txt", &[Bug::ReadCommittedFails, Bug::LocksBelieved]),
    // What has happened is read, whether or not its records and intents are gone.
    ("committed_locks.txt", &[Bug::CommittedLocksBlock]),
    // A parallel commit is seen whole.
    ("ranges.txt", &[Bug::PartsShowEarly]),
];

#[test]
fn every_script_notices_when_its_rule_is_broken() {
    for (name, bugs) in RULES {
        let text = std::fs::read_to_string(path(name)).unwrap();
        for bug in bugs {
            let shown = CACHES.iter().find_map(|cache| first_difference(&text, *cache, *bug));
            eprintln!("{name}, {bug:?}: {}", shown.unwrap_or_else(|| panic!("{name} does not show {bug:?}")));
        }
    }
}

/// What the script returns with the bug, and what it should.
fn first_difference(text: &str, cache_bytes: usize, bug: Bug) -> Option<String> {
    let played = play(text, cache_bytes, Some(bug));
    let (at, (is, should)) = played.lines().zip(text.lines()).enumerate().find(|(_, (a, b))| a != b)?;
    Some(format!("line {}: `{is}` instead of `{should}`", at + 1))
}
