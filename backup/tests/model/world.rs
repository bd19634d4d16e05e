//! A running node with its backups, a directory for them, and what the store has held after each commit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::time::Duration;

use backup::{
    DroppedSpans, Manifest, OwnershipPolicy, Repository, RepositoryConfig, Restore, RestoreSnapshot,
    RestoreTarget, Schedule, Service, TakeRequest, Work,
};
use bytes::Bytes;
use cluster::{Env, Node, NodeOptions, SystemEnv};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use storage::Ts;
use storage::engine::mem::MemEngine;
use storage::engine::{AnyEngine, Engine as _};
use storage::key::{prefix_span, table_prefix};
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use txn::{Limits, Span, TxnDb, TxnOptions};

pub(crate) type Rows = BTreeMap<Vec<u8>, Bytes>;

/// The table whose rows give spans up: the key's number is a table, the row empty.
pub(crate) const DROPPED_SPANS: u64 = 4;
pub(crate) const TABLES: [u64; 3] = [100, 101, 102];
const HOUR: Duration = Duration::from_secs(3600);

/// The machine's clocks, with a wall clock that a test can set.
#[derive(Default)]
pub(crate) struct WallClock {
    system: SystemEnv,
    offset_millis: AtomicI64,
}

impl WallClock {
    pub(crate) fn set(&self, offset_millis: i64) {
        self.offset_millis.store(offset_millis, SeqCst);
    }
}

impl Env for WallClock {
    fn mono(&self) -> Duration {
        self.system.mono()
    }

    fn wall_millis(&self) -> u64 {
        self.system.wall_millis().saturating_add_signed(self.offset_millis.load(SeqCst))
    }
}

pub(crate) struct World {
    pub(crate) wall: Arc<WallClock>,
    disk: (SimVfs, MemEngine),
    pub(crate) node: Arc<Node>,
    pub(crate) db: Arc<TxnDb>,
    pub(crate) service: Arc<Service>,
    pub(crate) dir: tempfile::TempDir,
    pub(crate) place: RepositoryConfig,
    pub(crate) rows: Rows,
    pub(crate) history: Vec<(Ts, Rows)>,
    pub(crate) random: StdRng,
    clock: Duration,
}

fn dropped_spans() -> DroppedSpans {
    let read = |key: &[u8], _: &[u8]| Ok(table(u32::from_be_bytes(*key.last_chunk().unwrap()).into()));
    DroppedSpans { records: table(DROPPED_SPANS), read }
}

pub(crate) fn key(table: u64, number: u32) -> Vec<u8> {
    [table_prefix(table, 0), number.to_be_bytes().to_vec()].concat()
}

pub(crate) fn table(table: u64) -> Span {
    prefix_span(&table_prefix(table, 0))
}

async fn start(
    (vfs, engine): &(SimVfs, MemEngine),
    wall: &Arc<WallClock>,
) -> (Arc<Node>, Arc<TxnDb>, Arc<Service>) {
    let log = RaftLog::open(Arc::new(vfs.clone()), Path::new("log"), LogOptions::default()).unwrap();
    let engine = Arc::new(AnyEngine::from(engine.clone()));
    let node = Node::start(NodeOptions::default(), engine, log, wall.clone()).unwrap();
    // Commits of some thousand rows are large ones.
    let limits = Limits { gc_ttl: Duration::ZERO, gc_bytes: 1, buffer_bytes: 256 << 10, ..Limits::default() };
    let db = TxnDb::new(node.leader().unwrap(), limits).unwrap();
    let service = Service::open(db.clone(), dropped_spans()).await.unwrap();
    service.start();
    (node, db, service)
}

impl World {
    pub(crate) async fn new(seed: u64) -> World {
        let (disk, dir) = ((SimVfs::new(seed), MemEngine::new()), tempfile::tempdir().unwrap());
        let wall = Arc::default();
        let (node, db, service) = start(&disk, &wall).await;
        let place = RepositoryConfig {
            location: dir.path().join("backups").display().to_string(),
            passphrase_file: None,
        };
        let (random, clock) = (StdRng::seed_from_u64(seed), Duration::ZERO);
        World { wall, disk, node, db, service, dir, place, rows: Rows::new(), history: vec![], random, clock }
    }

    pub(crate) fn directory(&self) -> PathBuf {
        PathBuf::from(&self.place.location)
    }

    /// The node first: the archive gets no last round.
    pub(crate) async fn restart(&mut self) {
        self.restart_with_clock(0).await;
    }

    /// The wall clock is set while the node is down.
    pub(crate) async fn restart_with_clock(&mut self, offset_millis: i64) {
        self.node.shutdown().unwrap();
        self.service.stop().await;
        self.wall.set(offset_millis);
        (self.node, self.db, self.service) = start(&self.disk, &self.wall).await;
    }

    pub(crate) async fn commit(&mut self, writes: impl IntoIterator<Item = (Vec<u8>, Option<Bytes>)>) {
        let mut txn = self.db.begin(TxnOptions::default());
        txn.start_statement();
        for (key, row) in writes {
            match row {
                Some(row) => {
                    txn.put(key.clone().into(), row.clone());
                    self.rows.insert(key, row);
                }
                None => {
                    txn.delete(key.clone().into());
                    self.rows.remove(&key);
                }
            }
            txn.spill_if_needed().await.unwrap();
        }
        let ts = txn.commit().await.unwrap().ts;
        self.history.extend(ts.map(|ts| (ts, self.rows.clone())));
    }

    pub(crate) fn row(&mut self, bytes: usize) -> Option<Bytes> {
        let mut row = vec![0; bytes];
        self.random.fill(&mut row[..]);
        Some(row.into())
    }

    /// Single keys of all tables, or a run of keys of one; written or deleted.
    pub(crate) async fn change_something(&mut self) {
        let (first, deletes) = (self.random.random_range(0..3000), self.random.random_bool(0.4));
        let keys: Vec<_> = match self.random.random_range(0..6) {
            table @ 0..3 => {
                (first..first + self.random.random_range(1..2000)).map(|n| key(TABLES[table], n)).collect()
            }
            _ => TABLES.map(|table| key(table, self.random.random_range(0..5000))).into(),
        };
        let writes: Vec<_> =
            keys.into_iter().map(|key| (key, if deletes { None } else { self.row(200) })).collect();
        self.commit(writes).await;
    }

    /// All that nobody holds.
    pub(crate) async fn collect_garbage(&mut self) {
        self.clock += HOUR;
        self.db.advance_gc(self.clock).await.unwrap();
        self.db.collect_garbage().await.unwrap();
        self.node.engine().compact(&txn::lasting()).unwrap();
    }

    pub(crate) async fn back_up(&self, incremental: bool) -> Manifest {
        let request = TakeRequest {
            place: self.place.clone(),
            ownership: OwnershipPolicy::IfFree,
            incremental,
            database: None,
            pid: None,
            schedule: None,
        };
        self.service.take(request).await.unwrap()
    }

    /// Returns when its first backup is there.
    pub(crate) async fn schedule(&self) {
        let (name, place) = ("hourly".to_owned(), self.place.clone());
        let schedule =
            Schedule { id: 1, name, place, every: HOUR, full_every: HOUR, keep: HOUR, archive: true };
        self.service.add_schedule(schedule, OwnershipPolicy::IfFree).await.unwrap();
        until(|| self.service.schedules()[0].last_backup.is_some()).await;
    }

    pub(crate) async fn archived(&self) {
        let last = self.history.last().map(|(ts, _)| *ts);
        until(|| self.service.schedules()[0].archived_until >= last).await;
    }

    pub(crate) async fn with<T: Send + 'static>(
        &self,
        then: impl FnOnce(&Work, Repository) -> backup::Result<T> + Send + 'static,
    ) -> backup::Result<T> {
        let place = self.place.clone();
        Work::run(move |work| then(work, Repository::open(work, &place)?)).await
    }

    /// What `verify` finds.
    pub(crate) async fn faults(&self) -> Vec<String> {
        let scratch = self.dir.path().to_owned();
        match self
            .with(move |work, repository| backup::verify(work, repository, &dropped_spans(), &scratch))
            .await
        {
            Ok(found) => found.faults.iter().map(ToString::to_string).collect(),
            Err(error) => vec![error.to_string()],
        }
    }

    pub(crate) async fn plan(&self, at: Option<Ts>) -> backup::Result<Restore> {
        self.with(move |work, repository| {
            Restore::new(work, repository, RestoreTarget { at, ..RestoreTarget::default() })
        })
        .await
    }

    async fn open(&self, mut restore: Restore) -> backup::Result<RestoreSnapshot> {
        let scratch = self.dir.path().to_owned();
        Work::run(move |work| restore.open(work, &dropped_spans(), &scratch)).await
    }

    pub(crate) async fn snapshot(&self, at: Option<Ts>) -> backup::Result<RestoreSnapshot> {
        self.open(self.plan(at).await?).await
    }

    pub(crate) async fn restored(&self, at: Option<Ts>, span: Span) -> backup::Result<Rows> {
        self.rows_of(self.plan(at).await?, span).await
    }

    pub(crate) async fn rows_of(&self, restore: Restore, span: Span) -> backup::Result<Rows> {
        let mut rows = self.open(restore).await?.rows(span);
        Work::run(move |work| {
            let mut found = Rows::new();
            while rows.advance(work)? {
                let (key, row) = rows.current()?;
                assert!(found.last_key_value().is_none_or(|(last, _)| &last[..] < key), "keys ascend");
                found.insert(key.to_vec(), Bytes::copy_from_slice(row));
            }
            Ok(found)
        })
        .await
    }

    /// The state after each commit from this one on is what the files give for its time.
    pub(crate) async fn check_history(&self, first: usize) {
        for (number, (ts, rows)) in self.history.iter().enumerate().skip(first) {
            assert!(
                self.restored(Some(self.db.timeline().time_of(*ts)), txn::lasting()).await.unwrap() == *rows,
                "after commit {number}"
            );
        }
    }
}

pub(crate) async fn until(is_true: impl Fn() -> bool) {
    while !is_true() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
