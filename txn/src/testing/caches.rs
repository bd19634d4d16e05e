//! Reads through the caches find the rows of their snapshot, whatever has been written since those were filled.

use std::sync::Arc;

use futures::executor::block_on;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{TestNode, key, table};
use crate::injected::Bug;
use crate::{Direction, Key, KvBlock, Limits, ReadView, Span, Transaction, TxnDb, TxnOptions};

const KEYS: u32 = 300;
const SEEDS: u64 = 30;

type Rows = Vec<(Key, Vec<u8>)>;

/// Writes or deletes some neighbouring keys.
fn change(txn: &mut Transaction, rng: &mut SmallRng, max_keys: u32) {
    let (from, deletes) = (rng.random_range(0..KEYS), rng.random_bool(0.3));
    for n in from..KEYS.min(from + rng.random_range(1..=max_keys)) {
        match deletes {
            true => txn.delete(key(n)),
            false => txn.put(key(n), vec![rng.random(); rng.random_range(0..90)].into()),
        }
    }
}

fn commit_change(db: &Arc<TxnDb>, rng: &mut SmallRng, max_keys: u32) {
    let mut txn = db.begin(TxnOptions::default());
    change(&mut txn, rng, max_keys);
    block_on(txn.commit()).unwrap();
}

/// Whether a scan of a random span, in blocks of a random size, agrees with single reads.
fn agrees(view: &ReadView, rng: &mut SmallRng) -> bool {
    let (from, length) = (rng.random_range(0..KEYS), rng.random_range(1..KEYS));
    let (span, keys) = match rng.random_bool(0.2) {
        true => (table(), 0..KEYS),
        false => (Span { lo: key(from).to_vec(), hi: key(from + length).to_vec() }, from..from + length),
    };
    let row = |n| block_on(view.get(&key(n))).unwrap().map(|row| (key(n), row.to_vec()));
    let (mut expected, mut direction): (Rows, _) = (keys.filter_map(row).collect(), Direction::Forward);
    if rng.random() {
        expected.reverse();
        direction = Direction::Reverse;
    }
    let (mut scan, mut block, mut found) =
        (view.scan(span, direction).caching(), KvBlock::new(), Rows::new());
    let wanted = if rng.random() { usize::MAX } else { rng.random_range(1..40) };
    while found.len() < wanted && !scan.is_at_end() {
        block_on(scan.next_block(rng.random_range(1..120), 1 << 20, &mut block)).unwrap();
        found.extend(block.iter().map(|(key, row)| (Key::copy_from_slice(key), row.to_vec())));
    }
    found.iter().take(wanted).eq(expected.iter().take(wanted))
}

/// Small, large and parallel commits between scans at new and old snapshots. Returns the cache's hits, or `None` after a wrong scan.
fn run(seed: u64, bug: Option<Bug>) -> Option<u64> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let scan_cache_bytes = [20_000, 1 << 20][rng.random_range(0..2)];
    let (node, db) = TestNode::start(&Limits { scan_cache_bytes, buffer_bytes: 8000, ..Limits::default() });
    node.participant.injected.inject(bug);
    let mut old = db.view(db.snapshot_ts()).pinned();
    for _ in 0..300 {
        let view = db.view(db.snapshot_ts()).pinned();
        match rng.random_range(0..100) {
            0..25 => commit_change(&db, &mut rng, 4),
            25..29 => commit_change(&db, &mut rng, 150),
            29..39 => _ = node.run_jobs(),
            39 => node.split(&key(rng.random_range(0..KEYS))),
            40..46 => old = view,
            46..60 => agrees(&old, &mut rng).then_some(())?,
            60..65 => {
                let mut txn = db.begin(TxnOptions::default());
                change(&mut txn, &mut rng, 9);
                txn.start_statement();
                agrees(&txn.view(), &mut rng).then_some(())?;
            }
            _ => agrees(&view, &mut rng).then_some(())?,
        }
    }
    Some(db.metrics().scan_cache_hits)
}

#[test]
fn scans_find_what_single_reads_find() {
    let hits: u64 = (0..SEEDS).map(|seed| run(seed, None).unwrap_or_else(|| panic!("seed {seed}"))).sum();
    assert!(hits > 20 * SEEDS, "{hits}");
}

#[test]
fn injected_bugs_are_caught() {
    for bug in [Bug::OldRowsCached, Bug::UnresolvedRowsUncached, Bug::LargeKeepsCache] {
        assert!((0..SEEDS).any(|seed| run(seed, Some(bug)).is_none()), "{bug:?}");
    }
}

#[test]
fn a_commit_changes_a_cached_page_in_place() {
    let (_, db) = TestNode::start(&Limits::default());
    let scan = || {
        let (mut scan, mut block) =
            (db.view(db.snapshot_ts()).scan(table(), Direction::Forward).caching(), KvBlock::new());
        block_on(scan.next_block(100, 1 << 20, &mut block)).unwrap();
        (block.len(), db.metrics().scan_cache_hits)
    };
    assert_eq!(scan(), (0, 0));
    for n in 1..10 {
        let mut txn = db.begin(TxnOptions::default());
        txn.put(key(n), vec![1].into());
        block_on(txn.commit()).unwrap();
        assert_eq!(scan(), (n as usize, n.into()));
    }
}

#[test]
fn no_commit_beside_a_fill_is_missed() {
    let (_, db) = TestNode::start(&Limits { scan_cache_bytes: 20_000, ..Limits::default() });
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| {
            let mut rng = SmallRng::seed_from_u64(1);
            for _ in 0..5000 {
                commit_change(&db, &mut rng, 4);
                std::thread::yield_now();
            }
        });
        let mut rng = SmallRng::seed_from_u64(2);
        while !writer.is_finished() {
            assert!(agrees(&db.view(db.snapshot_ts()).pinned(), &mut rng));
        }
    });
}

#[test]
fn rows_that_were_loaded_together_are_read_from_the_cache_at_their_snapshot() {
    let (node, db) = TestNode::start(&Limits::default());
    let write = |db: &Arc<TxnDb>, n: u32, row: &'static [u8]| {
        let mut txn = db.begin(TxnOptions::default());
        txn.put(key(n), row.into());
        block_on(txn.commit()).unwrap();
    };
    (0..50).for_each(|n| write(&db, n, b"old"));
    let (_, db) = TestNode::restart(node.engine.clone(), &Limits::default(), db.snapshot_ts());
    let (view, keys) = (db.view(db.snapshot_ts()).pinned(), Vec::from_iter((0..60).map(key)));
    write(&db, 7, b"new");
    block_on(view.load_into_cache(keys.clone()));
    let misses = db.metrics().cache_misses;
    let rows = block_on(view.get_many(&keys)).unwrap();
    assert!(
        rows[..50].iter().all(|row| row.as_deref() == Some(b"old")) && rows[50..].iter().all(Option::is_none)
    );
    assert_eq!(db.metrics().cache_misses, misses + 1, "only the row with a newer version is read again");
}
