//! A role loses each kind of right while it has a transaction open, and gains nothing from the transaction's snapshot.
//!
//! Each right of `revocation/rights.txt` meets each kind of snapshot. A seed chooses the use, the way in which it is sent, and
//! what else happens in between. `SEED` is the first seed, and `SEEDS` their number.

use crate::support::{connect, one, options, query_rows, start};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio_postgres::Client;

/// One paragraph of `rights.txt`.
#[derive(Default)]
struct Right {
    give: &'static str,
    take: &'static str,
    /// Each has its kind and its text.
    uses: Vec<(&'static str, &'static str)>,
    is_restored: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Snapshot {
    Own(&'static str),
    Imported,
    Historical,
}

const SNAPSHOTS: [Snapshot; 5] = [
    Snapshot::Own("read committed"),
    Snapshot::Own("repeatable read"),
    Snapshot::Own("serializable"),
    Snapshot::Imported,
    Snapshot::Historical,
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Direct,
    /// The statement is prepared while the role has the right.
    Prepared,
    InFunction,
    /// The function has begun before the role loses the right.
    InRunningFunction,
}

#[derive(Debug)]
struct Trial {
    snapshot: Snapshot,
    way: Way,
    kind: &'static str,
    sql: &'static str,
    /// The transaction itself has used the right, and has cached its plans.
    is_warm: bool,
    /// The transaction has a schema change of its own.
    has_ddl: bool,
    /// The transaction returns to a savepoint from before the loss.
    rolls_back: bool,
}

struct Sessions {
    admin: Client,
    exporter: Client,
    holder: Client,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_right_ends_in_every_open_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let (admin, exporter, holder) = (connect(&server).await, connect(&server).await, connect(&server).await);
    run(&admin, include_str!("revocation/schema.sql")).await;
    run(&holder, "set session authorization holder").await;
    let sessions = Sessions { admin, exporter, holder };
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse::<u64>().unwrap());
    let first = setting("SEED", 1);
    for seed in first..first + setting("SEEDS", 1) {
        let mut random = StdRng::seed_from_u64(seed);
        for right in rights() {
            for trial in SNAPSHOTS.into_iter().filter_map(|it| Trial::choose(&right, it, &mut random)) {
                let outcome = sessions.use_after_loss(&right, &trial).await;
                assert!(
                    is_refusal(&outcome, &trial),
                    "SEED={seed}: {}: {trial:?} gave {outcome:?}",
                    right.take
                );
            }
            if right.is_restored {
                run(&sessions.admin, right.give).await;
            }
        }
    }
    drop(sessions);
    server.shutdown().await.unwrap();
}

fn rights() -> Vec<Right> {
    let paragraphs = include_str!("revocation/rights.txt").split("\n\n").skip(1);
    let right = |paragraph: &'static str| {
        let mut right = Right::default();
        for line in paragraph.lines() {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("give", sql) => right.give = sql,
                ("take", sql) => right.take = sql,
                ("restore", _) => right.is_restored = true,
                used => right.uses.push(used),
            }
        }
        right
    };
    paragraphs.map(right).collect()
}

/// A write in a lasting snapshot may also fail because its object has changed since.
fn is_refusal(outcome: &Result<String, String>, trial: &Trial) -> bool {
    let may_conflict = trial.kind == "write" && trial.snapshot != Snapshot::Own("read committed");
    match outcome {
        Ok(result) => is_false(result),
        Err(error) => error.starts_with("42501") || (may_conflict && error.starts_with("40001")),
    }
}

fn is_false(result: &str) -> bool {
    matches!(result, "f" | "false")
}

impl Trial {
    /// `None`: the snapshot allows no use of the right.
    fn choose(right: &Right, snapshot: Snapshot, random: &mut StdRng) -> Option<Trial> {
        let may_write = snapshot != Snapshot::Historical;
        let uses: Vec<_> = right.uses.iter().filter(|(kind, _)| may_write || *kind != "write").collect();
        let (kind, sql) = **uses.choose(random)?;
        let ways = [Way::Direct, Way::Prepared, Way::InFunction, Way::InRunningFunction];
        let way = *ways[..if kind == "statement" { 2 } else { 4 }].choose(random)?;
        let has_ddl = may_write && random.random_bool(0.3);
        Some(Trial {
            snapshot,
            way,
            kind,
            sql,
            is_warm: random.random(),
            has_ddl,
            rolls_back: random.random_bool(0.3),
        })
    }

    fn text(&self) -> String {
        match self.way {
            Way::Direct | Way::Prepared => self.sql.to_owned(),
            Way::InFunction | Way::InRunningFunction => {
                let has_result = self.sql.starts_with("select");
                format!("select attempt($use${}$use$, {has_result})", self.sql)
            }
        }
    }
}

impl Sessions {
    /// The first value of the use's result, or its error.
    async fn use_after_loss(&self, right: &Right, trial: &Trial) -> Result<String, String> {
        let Sessions { admin, exporter, holder } = self;
        run(admin, right.give).await;
        self.begin(trial).await;
        run(holder, "savepoint before").await;
        let held = attempt(holder, &trial.text()).await;
        assert!(held.as_ref().is_ok_and(|it| !is_false(it)), "{}: {trial:?} gave {held:?}", right.give);
        run(holder, "rollback to before").await;
        let prepared = holder.prepare(&trial.text()).await.unwrap();
        // This releases the locks for which the loss would wait.
        run(holder, "rollback to before").await;
        if !trial.is_warm {
            run(holder, "rollback").await;
            self.begin(trial).await;
            run(holder, "savepoint before").await;
        }
        let outcome = if trial.way == Way::InRunningFunction {
            run(admin, "select pg_advisory_lock(1)").await;
            let text = trial.text();
            tokio::join!(attempt(holder, &text), self.take_from_waiter(right)).0
        } else {
            run(admin, right.take).await;
            if trial.rolls_back {
                run(holder, "select 1; rollback to before").await;
            }
            match trial.way {
                Way::Prepared => attempt_prepared(holder, &prepared).await,
                _ => attempt(holder, &trial.text()).await,
            }
        };
        run(holder, "rollback").await;
        run(exporter, "rollback").await;
        outcome
    }

    async fn begin(&self, trial: &Trial) {
        let begin = match trial.snapshot {
            Snapshot::Own(level) => format!("begin isolation level {level}"),
            Snapshot::Imported => {
                let export = "rollback; begin isolation level repeatable read; select pg_export_snapshot()";
                let id = one(&self.exporter, export).await;
                format!("begin isolation level repeatable read; set transaction snapshot '{id}'")
            }
            Snapshot::Historical => {
                // Timestamps are of milliseconds.
                let now = one(&self.admin, "select clock_timestamp() from pg_sleep(0.01)").await;
                format!("begin as of system time '{now}'")
            }
        };
        run(&self.holder, &begin).await;
        run(&self.holder, if trial.has_ddl { "create table own.scratch ()" } else { "select 1" }).await;
    }

    async fn take_from_waiter(&self, right: &Right) {
        while one(&self.admin, "select count(*) from pg_locks where not granted").await == "0" {
            tokio::task::yield_now().await;
        }
        run(&self.admin, right.take).await;
        run(&self.admin, "select pg_advisory_unlock(1)").await;
    }
}

async fn run(client: &Client, sql: &str) {
    query_rows(client, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

async fn attempt(client: &Client, sql: &str) -> Result<String, String> {
    query_rows(client, sql).await.map(|mut rows| rows.pop().unwrap_or_default())
}

async fn attempt_prepared(client: &Client, statement: &tokio_postgres::Statement) -> Result<String, String> {
    let rows = client.query(statement, &[]).await.map_err(|error| {
        let error = error.as_db_error().expect("the server responds");
        format!("{} {}", error.code().code(), error.message())
    })?;
    Ok(rows
        .first()
        .and_then(|row| row.try_get::<_, bool>(0).ok())
        .map(|it| it.to_string())
        .unwrap_or_default())
}
