//! Two applications, with the reads, locks and writes that their SQL makes. Each transaction reads a row, inserts one and updates one.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cluster::driver::Change;
use cluster::placement::Target;
use cluster::{NodeId, ProposeError};
use rand::RngExt;
use rand::rngs::StdRng;
use simulator::tasks::Runtime;
use simulator::world::{MS, SECOND};
use storage::engine::Span;
use storage::key::{prefix_span, table_prefix};
use storage::log::LogOptions;

use super::cluster::{Cluster, TIMEOUT, holds, split};
use super::{TABLE_SID, WAIT};
use crate::reserved::span_of;
use crate::{Key, LockMode, Placements, Result, Transaction, TxnDb, TxnOptions};

/// Of all tables of one kind together. Every size of cluster that is simulated divides it.
const RANGES: u32 = 24;
const RANGE_ROWS: u32 = 400;
const ROW: Bytes = Bytes::from_static(&[b'x'; 40]);
const BODY: Bytes = Bytes::from_static(&[b'x'; 120]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Application {
    /// Every key begins with the tenant, and a session runs where its tenant's range is led.
    Tenant,
    /// An ORM's schema, so many times over: serial keys, a unique index and two indexed foreign keys. Rows are drawn at random.
    Orm { schemas: u32 },
}

#[derive(Clone, Copy)]
enum Table {
    /// Or the tenants, with all their rows.
    Author,
    Post,
    /// Its keys rise, so it has one range.
    Reply,
    /// The unique index of the authors.
    Login,
}

impl Table {
    fn prefix(self, schema: u32) -> Vec<u8> {
        table_prefix(TABLE_SID + u64::from(schema) * 4 + self as u64, 0)
    }

    fn row(self, schema: u32, id: u32) -> Key {
        Key::from([self.prefix(schema), id.to_be_bytes().to_vec(), vec![0]].concat())
    }
}

/// A key that lies with a row: one of its tenant, or an index entry that refers to it. No key is a prefix of another one.
fn beside(row: &Key, kind: u8, serial: u32) -> Key {
    Key::from([&row[..row.len() - 1], &[kind], &serial.to_be_bytes()].concat())
}

/// A transaction whose statements are charged to its node.
struct Script(Arc<TxnDb>, Transaction);

impl Script {
    fn begin(db: &Arc<TxnDb>, serial: u32) -> Script {
        let mut script = Script(db.clone(), db.begin(TxnOptions::default()));
        script.1.set_tag(u64::from(serial) | 1 << 32);
        script.statement();
        script
    }

    fn statement(&mut self) -> &mut Transaction {
        Runtime::current().expect("a task runs in a process").note_statement();
        self.1.start_statement();
        &mut self.1
    }

    async fn select(&mut self, within: Span, keys: &[Key]) -> Result<()> {
        self.0.refresh_for(&[within]).await?;
        let view = self.statement().view();
        for key in keys {
            assert!(view.get(key).await?.is_some(), "a row is missing");
        }
        Ok(())
    }

    async fn insert(&mut self, row: Key, entries: &[Key]) -> Result<()> {
        let txn = self.statement();
        assert_eq!(txn.lock_if_absent(&row, None).await?, None);
        txn.insert(row, BODY, 0);
        entries.iter().for_each(|entry| txn.put_own(entry.clone(), Bytes::new()));
        Ok(())
    }

    async fn update(&mut self, row: &Key) -> Result<()> {
        let is_fresh = self.0.is_fresh(&span_of(row));
        if !is_fresh && !self.1.lock_ahead(row, LockMode::NoKeyUpdate).await? {
            self.0.refresh_for(&[span_of(row)]).await?;
        }
        let txn = self.statement();
        txn.lock_row(row, LockMode::NoKeyUpdate, WAIT).await?;
        txn.put(row.clone(), ROW);
        Ok(())
    }

    /// With the checks of deferred foreign keys.
    async fn commit(mut self, referenced: &[Key]) -> Result<()> {
        self.statement().lock(referenced, LockMode::KeyShare, WAIT).await?;
        self.1.commit().await.map(drop)
    }
}

impl Application {
    fn schemas(self) -> u32 {
        if let Application::Orm { schemas } = self { schemas } else { 1 }
    }

    /// Of each table that is split.
    fn rows(self) -> u32 {
        RANGES / self.schemas() * RANGE_ROWS
    }

    /// The first key of each range, and how many rows it begins with. Nodes lead them in turn.
    fn ranges(self) -> Vec<(Table, u32, u32, u32)> {
        let parts = |table| {
            let firsts =
                move |schema| (0..self.rows()).step_by(RANGE_ROWS as usize).map(move |id| (schema, id));
            (0..self.schemas()).flat_map(firsts).map(move |(schema, id)| (table, schema, id, RANGE_ROWS))
        };
        let whole = |table, rows| (0..self.schemas()).map(move |schema| (table, schema, 0, rows));
        match self {
            Application::Tenant => parts(Table::Author).collect(),
            Application::Orm { .. } => (parts(Table::Author).chain(parts(Table::Post)))
                .chain(whole(Table::Reply, 0).chain(whole(Table::Login, self.rows())))
                .collect(),
        }
    }

    /// Creates the tables, with their replicas and leaders spread evenly. Returns the nodes, the meta leader last.
    pub(super) fn install(self, cluster: &mut Cluster) -> Vec<NodeId> {
        (cluster.world.log, cluster.world.task_delays) = (LogOptions::default(), 0);
        cluster.await_gateways();
        cluster.world.hosts.values_mut().for_each(|host| host.sync_micros = 200);
        let (leader, mut nodes) = (cluster.meta_leader(), cluster.world.nodes());
        nodes.sort_by_key(|node| *node == leader);
        let (db, ranges) = (cluster.db(leader), self.ranges());
        // Downwards, so that all splits are in one log: a follower learns of a chain of new ranges one at a time.
        let firsts =
            BTreeSet::from_iter(ranges.iter().map(|(table, schema, first, _)| table.row(*schema, *first)));
        for first in firsts.iter().rev() {
            cluster.on(leader, split(&db, first)).expect("a split without faults");
        }
        let live = cluster::keys::user_tables().into();
        let placements = Placements { policies: vec![], live, max_bytes: u64::MAX, ..Placements::default() };
        while db.ranges().global().values().any(|range| !range.stays_global()) {
            cluster.on(leader, db.place_ranges(&placements)).expect("a round without faults");
            cluster.run_for(50 * MS);
        }
        cluster.run_for(SECOND);
        for (at, (table, schema, first, rows)) in ranges.into_iter().enumerate() {
            let (key, voters) =
                (table.row(schema, first), [0, 1, 2].map(|next| nodes[(at + next) % nodes.len()]));
            cluster.set_voters(&key, voters.into());
            cluster.move_leader(&key, voters[0]);
            let mut load = cluster.begin(voters[0]);
            (first..first + rows).for_each(|id| load.put(table.row(schema, id), ROW));
            cluster.on(voters[0], load.commit()).expect("a commit without faults");
        }
        cluster.run_for(2 * SECOND);
        nodes
    }

    /// `node` is the position of the session's node among so many. No two transactions have the same `serial`.
    pub(super) async fn run(self, db: &Arc<TxnDb>, (node, nodes): (u32, u32), serial: u32, rng: &mut StdRng) {
        let mut script = Script::begin(db, serial);
        let statements = async {
            if self == Application::Tenant {
                let range = node + nodes * rng.random_range(0..RANGES / nodes);
                let tenant = Table::Author.row(0, range * RANGE_ROWS + rng.random_range(0..RANGE_ROWS));
                script.select(span_of(&tenant), std::slice::from_ref(&tenant)).await?;
                script.insert(beside(&tenant, 1, serial), &[beside(&tenant, 2, serial)]).await?;
                script.update(&tenant).await?;
                return script.commit(&[]).await;
            }
            let schema = rng.random_range(0..self.schemas());
            let [author, post] = [(); 2].map(|()| rng.random_range(0..self.rows()));
            let (login, authors) =
                (Table::Login.row(schema, author), prefix_span(&Table::Author.prefix(schema)));
            let (author, post) = (Table::Author.row(schema, author), Table::Post.row(schema, post));
            script.select(authors, &[login, author.clone()]).await?;
            // `nextval` is one call to the meta leader, as this is.
            db.refresh().await?;
            let entries = [&author, &post].map(|row| beside(row, 1, serial));
            script.insert(Table::Reply.row(schema, serial), &entries).await?;
            script.update(&post).await?;
            script.commit(&[author, post]).await
        };
        statements.await.expect("a transaction without faults");
    }
}

impl Cluster {
    /// Without the placer.
    pub(super) fn set_voters(&mut self, key: &Key, voters: BTreeSet<NodeId>) {
        let (db, target) = (self.db(self.meta_leader()), Target { voters, ..Target::default() });
        let (leader, until) = (db.backend.leader().expect("it has the lease"), self.world.now + TIMEOUT);
        while let Some(range) = db.ranges().find(key).filter(|range| !target.is_reached_by(range)) {
            assert!(self.world.now < until, "{range:?} does not move");
            match self.on(leader.id(), leader.change(&range, Change::Replicas(target.clone()))) {
                Ok(_) => {}
                Err(ProposeError::NotLeader | ProposeError::Behind) => holds(self.world.run_for(5 * MS)),
                Err(error) => panic!("{range:?} cannot move: {error}"),
            }
        }
    }
}
