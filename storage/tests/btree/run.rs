//! Seeded operations on an engine with tiny pages on a simulated disk, and on a model of it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use storage::engine::btree::{BtreeEngine, BtreeOptions, BtreeSnapshot};
use storage::engine::{ApplyState, Engine, Iter, Op, RangeId, ReadMode, Snapshot, Space, Span, WriteBatch};
use storage::mvcc::{self, TxnTag, Version};
use storage::vfs::SimVfs;
use storage::{Result, Ts};

pub(crate) const DIR: &str = "/tree";
pub(crate) const FILE: &str = "/tree/pages";
pub(crate) const RANGE: RangeId = RangeId(7);
pub(crate) const SPACES: [Space; 2] = [Space::Data, Space::Intent];
pub(crate) const WHOLE: Span = Span { lo: vec![], hi: vec![] };

pub(crate) fn open(vfs: &SimVfs, options: &BtreeOptions) -> Result<BtreeEngine> {
    BtreeEngine::open(Arc::new(vfs.clone()), Path::new(DIR), options)
}

/// Applies a batch as the next entry of `RANGE`.
pub(crate) fn apply(engine: &BtreeEngine, batch: &WriteBatch) -> Result<()> {
    let applied = engine.snapshot().state(RANGE)?.map_or(0, |state| state.applied) + 1;
    engine.apply(&[(RANGE, batch, ApplyState { applied, term: 1 })])
}

pub(crate) fn row_key(row: u32) -> Vec<u8> {
    [&[3][..], &row.to_be_bytes()].concat()
}

pub(crate) fn version_key(row: u32, ts: u64) -> Vec<u8> {
    let mut key = row_key(row);
    mvcc::push_suffix(&mut key, Ts(ts));
    key
}

pub(crate) fn version(row: Option<&[u8]>) -> Vec<u8> {
    let mut value = vec![];
    mvcc::push_version(&mut value, Version { tag: TxnTag(1), row });
    value
}

#[derive(Clone, Default, PartialEq)]
pub(crate) struct Model {
    pub(crate) spaces: [BTreeMap<Vec<u8>, Vec<u8>>; 2],
    pub(crate) applied: u64,
}

impl Model {
    pub(crate) fn of(snapshot: &BtreeSnapshot) -> Result<Model> {
        let applied = snapshot.state(RANGE)?.map_or(0, |state| state.applied);
        let mut model = Model { applied, ..Model::default() };
        for space in SPACES {
            let mut iter = snapshot.iter(space, &WHOLE, ReadMode::Block)?;
            let mut more = iter.seek_ge(&[])?;
            while more {
                model.spaces[space as usize].insert(iter.key().to_vec(), iter.value().to_vec());
                more = iter.next()?;
            }
        }
        Ok(model)
    }

    /// Without all that may be collected at the safe point.
    pub(crate) fn collected(mut self, safe_point: u64) -> Model {
        let mut settled = vec![];
        self.spaces[0].retain(|key, value| {
            if key.first() != Some(&3) {
                return true;
            }
            let (row, ts) = mvcc::split(key).unwrap();
            ts.0 > safe_point
                || std::mem::replace(&mut settled, row.to_vec()) != row && *value != version(None)
        });
        self
    }

    fn apply(&mut self, batch: &WriteBatch) {
        for op in batch.iter() {
            match op {
                Op::Put { space, key, value } => {
                    drop(self.spaces[space as usize].insert(key.into(), value.into()))
                }
                Op::Delete { space, key } => drop(self.spaces[space as usize].remove(key)),
                Op::DeleteRange { space, lo, hi } => self.remove(space, lo, hi),
                Op::Purge { key } => self.remove(Space::Data, key, &mvcc::this_and_older(key).unwrap().hi),
                Op::Load { .. } => unreachable!("the model gets the entries of a file as a batch"),
            }
        }
        self.applied += 1;
    }

    fn remove(&mut self, space: Space, lo: &[u8], hi: &[u8]) {
        let entries = &mut self.spaces[space as usize];
        let inside =
            entries.range(lo.to_vec()..).map(|(key, _)| key).take_while(|key| hi.is_empty() || key[..] < *hi);
        for key in inside.cloned().collect::<Vec<_>>() {
            entries.remove(&key);
        }
    }
}

pub(crate) struct Run {
    pub(crate) vfs: SimVfs,
    pub(crate) engine: BtreeEngine,
    pub(crate) options: BtreeOptions,
    pub(crate) rng: SmallRng,
    pub(crate) model: Model,
    /// What a crash may leave: the last checkpoint, and those that have failed since.
    durable: Vec<Model>,
    /// The last timestamp that was written.
    now: u64,
    pub(crate) safe_point: u64,
    rows: u32,
    /// For messages.
    pub(crate) seed: u64,
}

impl Run {
    /// The seed also chooses the sizes: from no cache and no room for changes to room for all.
    pub(crate) fn on(vfs: SimVfs, seed: u64) -> Result<Run> {
        let mut rng = SmallRng::seed_from_u64(seed);
        let options = BtreeOptions {
            cache_bytes: [0, 64 << 10, 1 << 20][rng.random_range(0..3)],
            dirty_bytes: [2 << 10, 16 << 10, 1 << 20][rng.random_range(0..3)],
            page_bytes: [256, 256, 512, 4096][rng.random_range(0..4)],
        };
        let (engine, rows) = (open(&vfs, &options)?, [5, 100, 2000][rng.random_range(0..3)]);
        let (model, durable) = (Model::default(), vec![Model::default()]);
        Ok(Run { vfs, engine, options, rng, model, durable, now: 0, safe_point: 0, rows, seed })
    }

    pub(crate) fn new(seed: u64) -> Run {
        Run::on(SimVfs::new(seed), seed).unwrap()
    }

    /// One operation. The model follows only if it succeeds.
    pub(crate) fn step(&mut self) -> Result<()> {
        match self.rng.random_range(0..100) {
            0..4 => self.checkpoint(),
            4..7 => {
                self.safe_point = self.rng.random_range(self.safe_point..=self.now);
                self.engine.set_gc_safe_point(Ts(self.safe_point));
                Ok(())
            }
            7 => self.engine.compact(&Span { lo: row_key(self.rng.random_range(0..self.rows)), hi: vec![] }),
            8 => self.load(),
            _ => {
                let mut batch = WriteBatch::new();
                (0..self.rng.random_range(1..6)).for_each(|_| self.add_effect(&mut batch));
                apply(&self.engine, &batch)?;
                self.model.apply(&batch);
                Ok(())
            }
        }
    }

    pub(crate) fn steps(&mut self, count: u64) -> Result<()> {
        (0..count).try_for_each(|_| self.step())
    }

    pub(crate) fn checkpoint(&mut self) -> Result<()> {
        self.durable.push(self.model.clone());
        self.engine.checkpoint()?;
        self.durable.drain(..self.durable.len() - 1);
        let persisted = self.engine.persisted(RANGE)?.map_or(0, |state| state.applied);
        assert_eq!(persisted, self.model.applied, "seed {}", self.seed);
        Ok(())
    }

    /// Cuts the power, and goes on with what the disk has kept, which has to be a checkpoint that was not outdated.
    pub(crate) fn crash(&mut self) {
        let (seed, persisted) = (self.seed, self.engine.persisted(RANGE).unwrap());
        self.vfs = self.vfs.power_cut();
        self.engine = open(&self.vfs, &self.options).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let applied = self.engine.persisted(RANGE).unwrap().map_or(0, |state| state.applied);
        assert!(
            applied >= persisted.map_or(0, |state| state.applied),
            "seed {seed}: less than was persisted"
        );
        let found = self.durable.iter().find(|model| model.applied == applied);
        self.model =
            found.unwrap_or_else(|| panic!("seed {seed}: iteration {applied} is no checkpoint")).clone();
        self.durable = vec![self.model.clone()];
        self.compare();
    }

    /// The engine is sound, and is the model but for garbage.
    pub(crate) fn compare(&self) {
        let seed = self.seed;
        self.engine.check().unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let found = Model::of(&self.engine.snapshot()).unwrap();
        let is_known = |(key, value)| self.model.spaces[0].get::<Vec<u8>>(key) == Some(value);
        assert!(found.spaces[0].iter().all(is_known), "seed {seed}: an entry that nobody wrote");
        let expected = self.model.clone().collected(self.safe_point);
        assert!(found.collected(self.safe_point) == expected, "seed {seed}: engine and model differ");
    }

    /// Not of a table, so without versions: empty, prefixes of one another, with long common beginnings, longer than a page.
    pub(crate) fn plain_key(&mut self) -> Vec<u8> {
        let shared = match self.rng.random_range(0..100) {
            0 => 700,
            1..10 => 40,
            _ => 0,
        };
        let mut key = vec![1; shared];
        key.extend((0..self.rng.random_range(0..9)).map(|_| self.rng.random_range(0..3u8)));
        key
    }

    fn value(&mut self) -> Vec<u8> {
        let max = if self.rng.random_bool(0.05) { 3 * self.options.page_bytes } else { 40 };
        let (len, first) = (self.rng.random_range(0..max), self.rng.random::<u8>());
        (0..len).map(|at| first.wrapping_add(at as u8)).collect()
    }

    /// Rows only lose versions from the oldest on, or what was collected would make a difference.
    fn add_effect(&mut self, batch: &mut WriteBatch) {
        let (space, row) = (SPACES[self.rng.random_range(0..2)], self.rng.random_range(0..self.rows));
        self.now += 1;
        match self.rng.random_range(0..1000) {
            0..350 => batch.put(Space::Data, &version_key(row, self.now), &version(Some(&self.value()))),
            350..450 => batch.put(Space::Data, &version_key(row, self.now), &version(None)),
            450..470 => batch.purge(&version_key(row, self.rng.random_range(0..self.now))),
            470..475 => batch.delete_range(Space::Data, &row_key(row), &row_key(row + self.rows / 4)),
            475..850 => batch.put(space, &self.plain_key(), &self.value()),
            850..994 => batch.delete(space, &self.plain_key()),
            994..999 => batch.delete_range(space, &self.plain_key(), &self.plain_key()),
            _ => batch.delete_range(space, &self.plain_key(), &[]),
        }
    }

    fn load(&mut self) -> Result<()> {
        self.now += 1;
        let first = self.rng.random_range(0..self.rows);
        let entries: Vec<_> = (first..first + 40)
            .map(|row| (version_key(row, self.now), version(Some(&self.value()))))
            .collect();
        let mut fill = |file: &mut dyn storage::engine::Sorted| {
            entries.iter().try_for_each(|(key, value)| file.add(key, value))
        };
        let name = self.engine.stage(Space::Data, &mut fill)?.expect("it has entries");
        let (mut load, mut puts) = (WriteBatch::new(), WriteBatch::new());
        load.load(Space::Data, &name);
        apply(&self.engine, &load)?;
        entries.iter().for_each(|(key, value)| puts.put(Space::Data, key, value));
        self.model.apply(&puts);
        Ok(())
    }
}
