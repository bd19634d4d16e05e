//! kill -9 of a process that writes through an engine on disk: what is left is a prefix of its iterations, in both spaces and
//! with the apply state of that prefix, and no older than what `persisted` had returned.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use storage::engine::btree::{BtreeEngine, BtreeOptions};
use storage::engine::lsm::{LsmEngine, LsmOptions};
use storage::engine::{ApplyState, Engine, Iter, RangeId, ReadMode, Snapshot, Space, Span, WriteBatch};
use storage::vfs::RealVfs;

const RANGE: RangeId = RangeId(2);
/// Unless `PHANTOM_ROUNDS` requests more.
const ROUNDS: u32 = 8;
/// Tells the child its directory.
const DIRECTORY: &str = "PHANTOMDB_KILL_TEST_DIRECTORY";
const OPTIONS: LsmOptions = LsmOptions {
    cache_bytes: 8 << 20,
    write_buffer_bytes: 256 << 10,
    background_jobs: 2,
    open_files: usize::MAX,
};

fn lsm(dir: &Path) -> LsmEngine {
    LsmEngine::open(dir, &OPTIONS).unwrap()
}

/// With so little memory that pages are written between checkpoints, too.
fn btree(dir: &Path) -> BtreeEngine {
    let options = BtreeOptions { cache_bytes: 1 << 20, dirty_bytes: 16 << 10, page_bytes: 4096 };
    let engine = BtreeEngine::open(Arc::new(RealVfs), dir, &options).unwrap();
    engine.check().unwrap();
    engine
}

/// The effects of iteration `i`.
fn iteration(i: u64) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(Space::Data, &(i % 97).to_be_bytes(), &i.to_be_bytes().repeat(20));
    let intent = (i % 13).to_be_bytes();
    match i % 3 {
        0 => batch.delete(Space::Intent, &intent),
        _ => batch.put(Space::Intent, &intent, &i.to_be_bytes()),
    }
    batch
}

type Contents = BTreeMap<Vec<u8>, Vec<u8>>;

/// Both spaces after iteration `i`.
fn expected(i: u64) -> [Contents; 2] {
    let mut spaces = [Contents::new(), Contents::new()];
    for j in i.saturating_sub(2_000) + 1..=i {
        for op in iteration(j).iter() {
            use storage::engine::Op;
            match op {
                Op::Put { space, key, value } => {
                    spaces[space as usize].insert(key.to_vec(), value.to_vec());
                }
                Op::Delete { space, key } => {
                    spaces[space as usize].remove(key);
                }
                _ => unreachable!("iterations only put and delete"),
            }
        }
    }
    spaces
}

fn contents(engine: &impl Engine, space: Space) -> Contents {
    let snapshot = engine.snapshot();
    let mut iter = snapshot.iter(space, &Span { lo: vec![], hi: vec![] }, ReadMode::Block).unwrap();
    let mut out = Contents::new();
    let mut more = iter.seek_ge(&[]).unwrap();
    while more {
        out.insert(iter.key().to_vec(), iter.value().to_vec());
        more = iter.next().unwrap();
    }
    out
}

fn applied(engine: &impl Engine) -> u64 {
    engine.snapshot().state(RANGE).unwrap().map_or(0, |state| state.applied)
}

/// Not tests of their own: the processes that are killed.
#[test]
fn lsm_child() {
    child(lsm);
}

#[test]
fn btree_child() {
    child(btree);
}

/// Writes until it is killed, and prints what it believes to be durable.
fn child<E: Engine>(open: fn(&Path) -> E) {
    let Some(dir) = std::env::var_os(DIRECTORY) else { return };
    let engine = open(Path::new(&dir));
    let mut out = std::io::stdout();
    for i in applied(&engine) + 1..u64::MAX {
        engine.apply(&[(RANGE, &iteration(i), ApplyState { applied: i, term: 1 })]).unwrap();
        if i % 500 == 0 {
            engine.checkpoint().unwrap();
        }
        if i % 50 == 0 {
            let persisted = engine.persisted(RANGE).unwrap().map_or(0, |state| state.applied);
            writeln!(out, "\npersisted {persisted}").unwrap();
        }
    }
}

#[test]
fn lsm_leaves_a_prefix() {
    a_killed_process_leaves_a_prefix("lsm_child", lsm);
}

#[test]
fn btree_leaves_a_prefix() {
    a_killed_process_leaves_a_prefix("btree_child", btree);
}

fn a_killed_process_leaves_a_prefix<E: Engine>(child: &str, open: fn(&Path) -> E) {
    let rounds = std::env::var("PHANTOM_ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().expect("a number"));
    let dir = tempfile::tempdir().unwrap();
    let mut rng = rand::rngs::SmallRng::seed_from_u64(3);
    for round in 0..rounds {
        let persisted = run_and_kill(child, dir.path(), rng.random_range(1..60));
        let engine = open(dir.path());
        let i = applied(&engine);
        assert!(i >= persisted, "round {round}: iteration {persisted} was durable, {i} is left");
        for space in [Space::Data, Space::Intent] {
            assert!(contents(&engine, space) == expected(i)[space as usize], "round {round}, iteration {i}");
        }
        assert_eq!(engine.persisted(RANGE).unwrap().map_or(0, |state| state.applied), i);
    }
}

/// Kills the child after `lines` lines; returns the last durable iteration it printed.
fn run_and_kill(test: &str, dir: &Path, lines: usize) -> u64 {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", test, "--nocapture"]).env(DIRECTORY, dir).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let printed = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let mut numbers = printed.filter_map(|line| line.strip_prefix("persisted ")?.parse().ok());
    // The pipe stays open until the kill: an error to write would end the child in good order.
    let last = numbers.by_ref().take(lines).last();
    child.kill().unwrap();
    child.wait().unwrap();
    last.expect("the child wrote nothing")
}
