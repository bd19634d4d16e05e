//! An engine under test, and the model of its contents.

use crate::RANGES;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use storage::engine::btree::{BtreeEngine, BtreeOptions};
use storage::engine::hybrid::{DIRECTORIES, HybridEngine, HybridOptions};
use storage::engine::lsm::{LsmEngine, LsmOptions};
use storage::engine::mem::MemEngine;
use storage::engine::{ApplyState, Engine, Iter, RangeId, ReadMode, Snapshot, Space, Span, WriteBatch};
use storage::vfs::SimVfs;

/// An engine with the means to crash it.
pub(crate) struct Subject<E> {
    pub(crate) engine: E,
    /// Makes of the engine what is left of it after a crash.
    crash: Box<dyn FnMut(&mut E) + Send + Sync>,
}

impl<E> Subject<E> {
    pub(crate) fn crash(&mut self) {
        (self.crash)(&mut self.engine);
    }
}

impl Subject<MemEngine> {
    pub(crate) fn mem() -> Self {
        Subject { engine: MemEngine::new(), crash: Box::new(|engine| engine.crash()) }
    }
}

impl Subject<LsmEngine> {
    /// A small database: memtables of 64 KiB put flush boundaries everywhere. Its crash is a copy of its files taken
    /// while it runs, opened in its place.
    pub(crate) fn lsm(write_buffer_bytes: usize) -> Self {
        let options = LsmOptions {
            cache_bytes: 8 << 20,
            write_buffer_bytes,
            background_jobs: 2,
            open_files: usize::MAX,
        };
        let (dir, mut generation) = (tempfile::tempdir().unwrap(), 0);
        let engine = LsmEngine::open(&dir.path().join("0"), &options).unwrap();
        let crash = move |engine: &mut LsmEngine| {
            let from = dir.path().join(generation.to_string());
            generation += 1;
            let to = dir.path().join(generation.to_string());
            copy_consistently(&from, &to);
            *engine = LsmEngine::open(&to, &options).unwrap();
        };
        Subject { engine, crash: Box::new(crash) }
    }
}

impl Subject<BtreeEngine> {
    /// On a simulated disk, with memory for 256 pages. Its crash is a power cut.
    pub(crate) fn btree(page_bytes: usize) -> Self {
        let options = BtreeOptions { page_bytes, ..BtreeOptions::within(256 * page_bytes) };
        let open = move |vfs: &SimVfs| {
            BtreeEngine::open(Arc::new(vfs.clone()), Path::new("/tree"), &options).unwrap()
        };
        let mut vfs = SimVfs::new(page_bytes as u64);
        let engine = open(&vfs);
        let crash = move |engine: &mut BtreeEngine| {
            vfs = vfs.power_cut();
            *engine = open(&vfs);
        };
        Subject { engine, crash: Box::new(crash) }
    }
}

impl Subject<HybridEngine> {
    /// Its crash is a copy, as the LSM's: that store flushes by itself, the tree only at checkpoints.
    pub(crate) fn hybrid(write_buffer_bytes: usize) -> Self {
        let lsm = LsmOptions { write_buffer_bytes, ..LsmOptions::within(12 << 20) };
        let options =
            HybridOptions { lsm, btree: BtreeOptions { page_bytes: 512, ..BtreeOptions::within(64 << 10) } };
        let (dir, mut generation) = (tempfile::tempdir().unwrap(), 0);
        let engine = HybridEngine::open(&dir.path().join("0"), &options).unwrap();
        let crash = move |engine: &mut HybridEngine| {
            let [from, to] = [generation, generation + 1].map(|n: u32| dir.path().join(n.to_string()));
            generation += 1;
            DIRECTORIES.into_iter().for_each(|store| copy_consistently(&from.join(store), &to.join(store)));
            *engine = HybridEngine::open(&to, &options).unwrap();
        };
        Subject { engine, crash: Box::new(crash) }
    }
}

/// Copies a database at one point in time: again from the start when a file came or went meanwhile, as a flush or compaction in
/// the background does it.
pub(crate) fn copy_consistently(from: &Path, to: &Path) {
    let names = || {
        let mut names: Vec<_> = std::fs::read_dir(from).unwrap().map(|e| e.unwrap().file_name()).collect();
        names.sort();
        let manifest = names.iter().find(|n| n.to_string_lossy().starts_with("MANIFEST")).cloned();
        let len = manifest.and_then(|n| std::fs::metadata(from.join(n)).ok()).map(|m| m.len());
        (names, len)
    };
    for _ in 0..100 {
        let before = names();
        let _ = std::fs::remove_dir_all(to);
        std::fs::create_dir_all(to).unwrap();
        let copied = before.0.iter().all(|name| std::fs::copy(from.join(name), to.join(name)).is_ok());
        if copied && names() == before {
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    panic!("the database never quiesced");
}

/// What an engine must hold.
#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct Model {
    pub(crate) spaces: [BTreeMap<Vec<u8>, Vec<u8>>; 2],
    pub(crate) states: BTreeMap<RangeId, ApplyState>,
}

/// One iteration in the form both sides take.
pub(crate) type Iteration = Vec<(RangeId, WriteBatch, ApplyState)>;

impl Model {
    pub(crate) fn apply(&mut self, iteration: &Iteration) {
        use storage::engine::Op;
        for (range, batch, state) in iteration {
            for op in batch.iter() {
                match op {
                    Op::Put { space, key, value } => {
                        self.spaces[space as usize].insert(key.to_vec(), value.to_vec());
                    }
                    Op::Delete { space, key } => {
                        self.spaces[space as usize].remove(key);
                    }
                    Op::DeleteRange { space, lo, hi } => self.spaces[space as usize]
                        .retain(|k, _| &k[..] < lo || !hi.is_empty() && &k[..] >= hi),
                    Op::Load { .. } | Op::Purge { .. } => {
                        unreachable!("iterations have no files and no versions")
                    }
                }
            }
            self.states.insert(*range, *state);
        }
    }
}

pub(crate) fn apply(engine: &impl Engine, iteration: &Iteration) {
    let iteration: Vec<_> = iteration.iter().map(|(range, batch, state)| (*range, batch, *state)).collect();
    engine.apply(&iteration).unwrap();
}

pub(crate) fn whole() -> Span {
    Span { lo: vec![], hi: vec![] }
}

/// Everything a snapshot shows, read forwards and backwards.
pub(crate) fn dump(snapshot: &impl Snapshot) -> Model {
    let mut model = Model::default();
    for space in [Space::Data, Space::Intent] {
        let entries = forwards(snapshot, space, &whole());
        let mut back = backwards(snapshot, space, &whole());
        back.reverse();
        assert!(entries == back, "the two directions differ");
        model.spaces[space as usize] = entries.into_iter().collect();
    }
    for range in RANGES {
        model.states.extend(snapshot.state(range).unwrap().map(|state| (range, state)));
    }
    model
}

pub(crate) fn forwards(snapshot: &impl Snapshot, space: Space, span: &Span) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut iter = snapshot.iter(space, span, ReadMode::Block).unwrap();
    let mut out = vec![];
    let mut more = iter.seek_ge(&span.lo).unwrap();
    while more {
        out.push((iter.key().to_vec(), iter.value().to_vec()));
        more = iter.next().unwrap();
    }
    out
}

pub(crate) fn backwards(snapshot: &impl Snapshot, space: Space, span: &Span) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut iter = snapshot.iter(space, span, ReadMode::Block).unwrap();
    let mut out = vec![];
    // Above every key of the tests.
    let end = if span.hi.is_empty() { vec![0xFF; 70_000] } else { span.hi.clone() };
    let mut more = iter.seek_lt(&end).unwrap();
    while more {
        out.push((iter.key().to_vec(), iter.value().to_vec()));
        more = iter.prev().unwrap();
    }
    out
}
