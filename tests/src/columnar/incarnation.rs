//! What happens between two starts of the server, step by step: something is done to the table, then queries run.
//!
//! One thread drives all sessions, so none may wait for another: old snapshots end before DDL, and only `main` writes.

use std::fs::File;

use launcher::running::Running;
use rand::RngExt;
use rand::rngs::StdRng;

use super::changes::{self, Change, SHRINK};
use super::check::Stats;
use super::queries::{query, whole_rows};
use super::session::Session;
use super::table::{Table, pick};

/// Begins a transaction and takes its snapshot, without a lock on the table.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1";
/// Queries after each thing that was done.
const QUERIES: usize = 3;
const ZONES: [&str; 3] = ["UTC", "Asia/Kolkata", "America/New_York"];

/// What outlasts a start.
pub(super) struct World {
    pub(super) random: StdRng,
    pub(super) table: Table,
    pub(super) stats: Stats,
}

impl World {
    /// Runs some queries in a session that has a snapshot.
    fn run_queries(&mut self, node: &Running, session: &mut Session<'_>) -> Result<(), String> {
        (0..QUERIES)
            .try_for_each(|_| self.stats.compare(node, session, &query(&self.table, &mut self.random)))
    }

    pub(super) fn change(&mut self) -> Change {
        changes::of_rows(&mut self.table, &mut self.random)
    }
}

pub(super) struct Incarnation<'a> {
    world: &'a mut World,
    node: &'a Running,
    main: Session<'a>,
    /// Reads at a snapshot of the present.
    reader: Session<'a>,
    /// Each holds a snapshot all the time: of the last DDL, or later.
    old: [Session<'a>; 2],
}

impl<'a> Incarnation<'a> {
    pub(super) fn begin(
        world: &'a mut World,
        node: &'a Running,
        script: &'a File,
    ) -> Result<Incarnation<'a>, String> {
        let zone = format!("SET TimeZone = '{}'", pick(&mut world.random, &ZONES));
        let open = |name| {
            let mut session = Session::open(name, node.target(), script)?;
            session.run(&zone).map(|()| session)
        };
        let (main, reader, old) = (open("main")?, open("reader")?, [open("old1")?, open("old2")?]);
        let mut incarnation = Incarnation { world, node, main, reader, old };
        if incarnation.world.table.columns.is_empty() {
            incarnation.create()?;
        }
        incarnation.old.iter_mut().try_for_each(|session| session.run(BEGIN))?;
        // Nothing is in memory yet: this reads every byte that a crash or damage has left.
        let all = whole_rows(&incarnation.world.table, "true");
        incarnation.world.stats.compare(node, &mut incarnation.old[0], &all)?;
        Ok(incarnation)
    }

    /// Takes steps until so many queries have been compared in all.
    pub(super) fn live_until(&mut self, compared: u64) -> Result<(), String> {
        while self.world.stats.compared < compared {
            self.step()?;
            self.query_now()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), String> {
        let old = &mut self.old[self.world.random.random_range(0..2)];
        match self.world.random.random_range(0..200) {
            0..70 => self.main.change(&self.world.change()).map(drop),
            70..100 => self.main.run("ANALYZE t"),
            100..135 => self.world.run_queries(self.node, old),
            135..145 => old.run("COMMIT").and_then(|()| old.run(BEGIN)),
            145..175 => {
                let first = self.world.change();
                self.transaction(&first)
            }
            175..177 => self.large(),
            177..192 => self.without_snapshots(Incarnation::alter),
            192..194 => self.without_snapshots(Incarnation::truncate),
            _ => self.without_snapshots(Incarnation::create),
        }
    }

    fn query_now(&mut self) -> Result<(), String> {
        self.reader.run(BEGIN)?;
        self.world.run_queries(self.node, &mut self.reader)?;
        self.reader.run("COMMIT")
    }

    /// Changes that their own session sees and others do not; some are taken back to a savepoint.
    fn transaction(&mut self, first: &Change) -> Result<(), String> {
        self.main.run(BEGIN)?;
        let mut goes_on = self.main.change(first)?;
        while goes_on {
            self.world.run_queries(self.node, &mut self.main)?;
            self.query_now()?;
            match self.world.random.random_range(0..6) {
                0 => goes_on = self.main.change(&self.world.change())?,
                1 => {
                    self.main.run("SAVEPOINT undone")?;
                    self.main.change(&self.world.change())?;
                    self.main.run("ROLLBACK TO undone")?;
                }
                2 => self.reader.run("ANALYZE t")?,
                _ => break,
            }
        }
        let end = pick(&mut self.world.random, &["COMMIT", "COMMIT", "ROLLBACK"]);
        self.main.change(&Change::Sql(end.into())).map(drop)
    }

    fn large(&mut self) -> Result<(), String> {
        let change = changes::large(&mut self.world.table, &mut self.world.random);
        if self.world.random.random_bool(0.5) {
            self.transaction(&change)?;
        } else {
            self.main.change(&change)?;
        }
        self.query_now()?;
        self.main.run("ANALYZE t")?;
        self.query_now()?;
        self.world.run_queries(self.node, &mut self.old[0])?;
        self.main.change(&Change::Sql(SHRINK.into())).map(drop)
    }

    fn without_snapshots(&mut self, ddl: fn(&mut Self) -> Result<(), String>) -> Result<(), String> {
        self.old.iter_mut().try_for_each(|session| session.run("COMMIT"))?;
        ddl(self)?;
        self.old.iter_mut().try_for_each(|session| session.run(BEGIN))
    }

    fn alter(&mut self) -> Result<(), String> {
        let sql = changes::of_schema(&mut self.world.table, &mut self.world.random);
        // Each is a transaction of its own, as a change of type is made online only then.
        sql.split("; ").try_for_each(|sql| self.insist(&Change::Sql(sql.into())))
    }

    fn truncate(&mut self) -> Result<(), String> {
        self.insist(&Change::Sql("TRUNCATE t".into()))?;
        self.query_now()?;
        self.fill()
    }

    fn create(&mut self) -> Result<(), String> {
        let create = self.world.table.create(&mut self.world.random);
        self.insist(&Change::Sql(format!("DROP TABLE IF EXISTS t; {create}")))?;
        self.fill()
    }

    fn fill(&mut self) -> Result<(), String> {
        let rows = changes::fill(&mut self.world.table, &mut self.world.random);
        self.insist(&rows)?;
        self.main.run("ANALYZE t")
    }

    /// For what the harness's picture of the table counts on.
    fn insist(&mut self, change: &Change) -> Result<(), String> {
        const ATTEMPTS: usize = 20;
        for _ in 0..ATTEMPTS {
            if self.main.change(change)? {
                return Ok(());
            }
        }
        Err(format!("the script's last statement met a conflict {ATTEMPTS} times"))
    }
}
