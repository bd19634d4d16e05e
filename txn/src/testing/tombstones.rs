//! Deleted keys are crossed once, and no row is ever hidden by what is remembered of them.

use std::sync::Arc;

use futures::executor::block_on;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{TestNode, key, table};
use crate::{Direction, KvBlock, Limits, ReadView, Span, TxnDb, TxnOptions};

const KEYS: u32 = 600;

fn number(key: &[u8]) -> u32 {
    u32::from_be_bytes(key[key.len() - 4..].try_into().unwrap())
}

/// Puts or deletes keys in one transaction.
fn write(db: &Arc<TxnDb>, keys: impl IntoIterator<Item = u32>, delete: bool) {
    let mut txn = db.begin(TxnOptions::default());
    for n in keys {
        match delete {
            true => txn.delete(key(n)),
            false => txn.put(key(n), n.to_be_bytes().to_vec().into()),
        }
    }
    block_on(txn.commit()).unwrap();
}

/// The first `max` keys of a span.
fn scan(view: &ReadView, span: Span, direction: Direction, max: usize) -> Vec<u32> {
    let mut scan = view.scan(span, direction);
    let (mut block, mut found) = (KvBlock::new(), vec![]);
    while found.len() < max && block_on(scan.next_block(7, 1 << 20, &mut block)).unwrap() {
        found.extend(block.iter().map(|(key, _)| number(key)));
    }
    found.truncate(max);
    found
}

/// The same by single reads, which know nothing of tombstone spans.
fn look_up(view: &ReadView, from: u32, to: u32, direction: Direction, max: usize) -> Vec<u32> {
    let mut keys: Vec<u32> = (from..to).collect();
    if direction == Direction::Reverse {
        keys.reverse();
    }
    keys.into_iter().filter(|n| block_on(view.get(&key(*n))).unwrap().is_some()).take(max).collect()
}

/// What readers have stepped over since `before`.
fn stepped(db: &TxnDb, before: u64) -> u64 {
    db.metrics().tombstones_skipped - before
}

#[test]
fn the_head_of_a_queue_is_found_without_crossing_what_was_taken() {
    for direction in [Direction::Forward, Direction::Reverse] {
        let (_, db) = TestNode::start(&Limits::default());
        let jobs = 1_000;
        write(&db, 0..jobs, false);
        for _ in 0..jobs {
            let next = scan(&db.view(db.snapshot_ts()), table(), direction, 1)[0];
            write(&db, [next], true);
        }
        assert!(scan(&db.view(db.snapshot_ts()), table(), direction, 1).is_empty());
        let stepped = stepped(&db, 0);
        assert!(stepped < 100 * u64::from(jobs), "{stepped} deleted keys for {jobs} jobs");
    }
}

#[test]
fn readers_after_a_large_delete_do_not_cross_it_again() {
    let (_, db) = TestNode::start(&Limits::default());
    write(&db, 0..5_000, false);
    let before_it = db.view(db.snapshot_ts()).pinned();
    write(&db, 100..4_900, true);
    let all = |view: &ReadView| scan(view, table(), Direction::Forward, usize::MAX).len();
    let view = db.view(db.snapshot_ts());
    assert_eq!(all(&view), 200);
    let first = stepped(&db, 0);
    for _ in 0..100 {
        assert_eq!(all(&view), 200);
        assert_eq!(scan(&view, table(), Direction::Reverse, 101).last(), Some(&99));
        assert_eq!(
            scan(&view, Span { lo: key(500).to_vec(), hi: table().hi }, Direction::Forward, 1),
            [4_900]
        );
    }
    assert!(stepped(&db, first) < 300 * 40, "{} after {first}", stepped(&db, first));
    assert_eq!(all(&before_it), 5_000, "an older snapshot sees what was there");
}

#[test]
fn scans_find_what_single_reads_find() {
    for seed in 0..12 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let (_, db) = TestNode::start(&Limits::default());
        let mut views = vec![];
        for step in 0..120 {
            let from = rng.random_range(0..KEYS);
            let to = rng.random_range(from..KEYS) + 1;
            match rng.random_range(0..10) {
                0 => write(&db, from..to, false),
                1..4 => write(&db, from..to, true),
                4..6 => write(&db, [from], rng.random()),
                _ => {}
            }
            if views.len() < 6 {
                views.push(db.view(db.snapshot_ts()).pinned());
            } else if rng.random_range(0..4) == 0 {
                let at = rng.random_range(0..views.len());
                views[at] = db.view(db.snapshot_ts()).pinned();
            }
            let view = &views[rng.random_range(0..views.len())];
            let (from, to) = if rng.random() { (0, KEYS) } else { (from, to) };
            let span = Span { lo: key(from).to_vec(), hi: key(to).to_vec() };
            let direction = if rng.random() { Direction::Forward } else { Direction::Reverse };
            let max = if rng.random() { usize::MAX } else { 1 };
            let expected = look_up(view, from, to, direction, max);
            assert_eq!(scan(view, span, direction, max), expected, "seed {seed}, step {step}: {from}..{to}");
        }
    }
}

/// Puts and deletes a half of the keys repeatedly.
fn disturb(db: &Arc<TxnDb>, odd: u32) {
    let mut rng = SmallRng::seed_from_u64(u64::from(odd));
    for _ in 0..300 {
        let from = rng.random_range(0..KEYS);
        let delete = rng.random_range(0..3) > 0;
        let to = if delete { (from + 200).min(KEYS) } else { from + 1 };
        write(db, (from..to).filter(|n| n % 2 == odd), delete);
    }
}

/// Rows come and go while others read: whatever moment a reader comes to know of deleted keys, the rows of its
/// snapshot are there.
#[test]
fn no_commit_beside_a_reader_is_missed() {
    let (_, db) = TestNode::start(&Limits::default());
    let db = &db;
    std::thread::scope(|threads| {
        // Each has keys of its own: the test is of readers.
        let writers = [threads.spawn(move || disturb(db, 0)), threads.spawn(move || disturb(db, 1))];
        let mut direction = Direction::Forward;
        while !writers.iter().all(|writer| writer.is_finished()) {
            let view = db.view(db.snapshot_ts()).pinned();
            let found = scan(&view, table(), direction, usize::MAX);
            assert_eq!(found, look_up(&view, 0, KEYS, direction, usize::MAX));
            direction = if direction == Direction::Forward { Direction::Reverse } else { Direction::Forward };
        }
    });
}
