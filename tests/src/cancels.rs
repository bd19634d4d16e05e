//! Commits that are cancelled at random times. Whatever becomes of one, a server's memory and its disk have to agree: what it
//! shows before a power cut it still shows after it.
//!
//! A round begins a commit of each of the [`kinds`], each with a schema of its own, and cancels it at a random time of its
//! usual time: by a CancelRequest, by `statement_timeout`, or by a client that hangs up. Then
//! 1. each has left one of the states that are possible, the last one if the server said that it was done;
//! 2. rows are written to what is there;
//! 3. the power is cut, and the next start shows the same [`picture`]: the catalog, and every row;
//! 4. the table can still be changed.

mod kinds;
mod picture;

use std::path::Path;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use launcher::Server;
use launcher::node::Node;
use launcher::wire::{Target, Wire, WireError, frontend};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::powercut::{Harness, Syncs};
use kinds::{KINDS, Kind};

/// Timeout of every step.
const TIMEOUT: Duration = Duration::from_secs(300);
/// What a sync costs: long enough for a cancel to come in the middle of it.
const SYNC_US: u32 = 10_000;
/// Cancels come up to so much later than the commit usually ends.
const BEYOND: f64 = 1.2;
/// Clients at once: more would mostly wait for each other.
const CLIENTS: usize = 4;
/// What a cancelled commit may return, and one that has met another.
const ENDS: [&str; 4] = ["57014", "40001", "40P01", "55P03"];

/// What a run has done.
#[derive(Debug, Default, Clone, Copy)]
pub struct Stats {
    /// Commits that were begun.
    pub commits: usize,
    /// Those that the server did not say to be done.
    pub cancelled: usize,
    /// Of these, how many had happened all the same, wholly or in part.
    pub happened: usize,
}

/// How somebody goes away.
#[derive(Debug, Clone, Copy)]
enum CancelMethod {
    Stays,
    Request,
    Timeout,
    HangsUp,
}

/// Cancels about so many commits; PostgreSQL's if there is no binary.
pub fn run(binary: Option<&Path>, dir: &Path, commits: usize, seed: u64) -> Result<Stats, String> {
    let text = |error: launcher::LaunchError| error.to_string();
    let harness = binary.map(|_| Harness::new(dir, "data")).transpose()?;
    let mut node = Node::new(binary, dir).map_err(text)?;
    if let (Node::Phantomdb(node), Some(harness)) = (&mut node, &harness) {
        node.data_dir.clone_from(&harness.directory);
        node.environment = harness.environment(Syncs::Honest, SYNC_US);
    }
    let mut server = node.start().map_err(text)?;
    let (mut stats, mut usual) = (Stats::default(), vec![Duration::ZERO; KINDS.len()]);
    for round in 0..=commits.div_ceil(KINDS.len()) {
        let mut rng = StdRng::seed_from_u64(seed.wrapping_add(round as u64));
        let failed = |error| format!("round {round}: {error}");
        let mut subjects = prepare(&server, &usual, &mut rng).map_err(failed)?;
        // The first round finds out how long they take.
        let counts = if round == 0 { &mut Stats::default() } else { &mut stats };
        cancel(&server.target, &mut subjects, &mut usual, counts).map_err(failed)?;
        let before = picture::take(&server.target).map_err(failed)?;
        server.kill();
        if let Some(harness) = &harness {
            harness.cut(&mut rng)?;
        }
        server = node.start().map_err(text)?;
        let after = picture::take(&server.target).map_err(failed)?;
        if let Some(difference) = picture::difference(&before, &after) {
            return Err(failed(format!("memory and disk did not agree\n{difference}")));
        }
        side_by_side(&subjects, |subject| subject.go_on(&server.target)).map_err(failed)?;
        clear(&server.target, &subjects).map_err(failed)?;
    }
    Ok(stats)
}

/// A commit that is to be cancelled.
struct Subject {
    kind: &'static Kind,
    schema: String,
    method: CancelMethod,
    /// When it is cancelled.
    after: Duration,
    /// Which of the kind's states it has left.
    state: usize,
}

fn prepare(server: &Server, usual: &[Duration], rng: &mut StdRng) -> Result<Vec<Subject>, String> {
    let subject = |(number, (kind, usual)): (usize, (&'static Kind, &Duration))| Subject {
        kind,
        schema: format!("cancelled_{number}"),
        method: match rng.random_range(0..3) {
            _ if usual.is_zero() => CancelMethod::Stays,
            0 => CancelMethod::Request,
            1 => CancelMethod::Timeout,
            _ => CancelMethod::HangsUp,
        },
        after: usual.mul_f64(rng.random_range(0.0..BEYOND)),
        state: 0,
    };
    let subjects: Vec<Subject> = KINDS.iter().zip(usual).enumerate().map(subject).collect();
    let table = |subject: &Subject| {
        let schema = &subject.schema;
        format!(
            "CREATE SCHEMA {schema}; CREATE TABLE {schema}.t (id int PRIMARY KEY, v int); \
             INSERT INTO {schema}.t SELECT g, g FROM generate_series(1, 1000) g;"
        )
    };
    run_query(&server.target, &subjects.iter().map(table).collect::<String>())?;
    side_by_side(&subjects, |subject| subject.run_query(&server.target, subject.kind.needs))?;
    Ok(subjects)
}

/// Begins the commits, and looks at what they have left.
fn cancel(
    target: &Target,
    subjects: &mut [Subject],
    usual: &mut [Duration],
    stats: &mut Stats,
) -> Result<(), String> {
    let ended = side_by_side(subjects, |subject| subject.commit(target))?;
    picture::await_quiescence(target)?;
    let states = side_by_side(subjects, |subject| subject.look(target))?;
    for (((subject, done), at), usual) in subjects.iter_mut().zip(ended).zip(states).zip(usual) {
        let Kind { name, states, .. } = subject.kind;
        if done.is_some() && at + 1 != states.len() {
            return Err(format!("{name}: was acknowledged, and the state is {:?}", states[at]));
        }
        subject.state = at;
        stats.commits += 1;
        match done {
            Some(time) if usual.is_zero() => *usual = time,
            Some(time) => *usual = (*usual * 7 + time) / 8,
            None => {
                stats.cancelled += 1;
                stats.happened += usize::from(at > 0);
            }
        }
    }
    Ok(())
}

/// Does the same for all subjects, by a few clients at once.
fn side_by_side<T: Send>(
    subjects: &[Subject],
    work: impl Fn(&Subject) -> Result<T, String> + Sync,
) -> Result<Vec<T>, String> {
    let work = |subject: &Subject| work(subject).map_err(|error| format!("{}: {error}", subject.kind.name));
    let some = &|subjects: &[Subject]| subjects.iter().map(work).collect::<Vec<_>>();
    thread::scope(|scope| {
        let parts = subjects.chunks(subjects.len().div_ceil(CLIENTS));
        let threads: Vec<_> = parts.map(|part| scope.spawn(move || some(part))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a client returns its errors")).collect()
    })
}

impl Subject {
    fn connect(&self, target: &Target) -> Result<Wire, WireError> {
        let options = format!("-c search_path={}", self.schema);
        Wire::connect(&Target { options, ..target.clone() }, TIMEOUT)
    }

    fn text(&self, sql: &str) -> String {
        sql.replace("$schema", &self.schema)
    }

    /// Runs statements in the subject's schema; the last one's first value.
    fn run_query(&self, target: &Target, sql: &str) -> Result<String, String> {
        let run = || self.connect(target)?.simple(&self.text(sql));
        let results = run().map_err(|error| format!("{sql}: {error}"))?;
        let last = results.last().and_then(|result| result.single());
        Ok(last.unwrap_or_default().to_owned())
    }

    /// Commits and is cancelled meanwhile; how long it took if the server says that it was done.
    fn commit(&self, target: &Target) -> Result<Option<Duration>, String> {
        let run = || -> Result<Option<Duration>, WireError> {
            let mut wire = self.connect(target)?;
            wire.simple(self.kind.begins)?;
            if let CancelMethod::Timeout = self.method {
                wire.simple(&format!("SET statement_timeout = {}", self.after.as_millis().max(1)))?;
            }
            let mut message = frontend::query(&self.text(self.kind.commits));
            if !self.kind.data.is_empty() {
                message.extend(frontend::copy_data(self.kind.data.as_bytes()));
                message.extend(frontend::copy_done());
            }
            let began = Instant::now();
            wire.send(&message)?;
            match self.method {
                CancelMethod::Stays | CancelMethod::Timeout => {}
                CancelMethod::Request => {
                    sleep(self.after);
                    let (pid, secret) = wire.cancel_key.unwrap_or_default();
                    Wire::open(target, TIMEOUT)?.send(&frontend::cancel(pid, secret))?;
                }
                CancelMethod::HangsUp => {
                    sleep(self.after);
                    return Ok(None);
                }
            }
            wire.results().map(|_| Some(began.elapsed()))
        };
        match run() {
            Err(error) if error.sqlstate().is_some_and(|code| ENDS.contains(&code)) => Ok(None),
            ended => ended.map_err(|error| error.to_string()),
        }
    }

    /// Which of its states it has left; writes to what the last one has.
    fn look(&self, target: &Target) -> Result<usize, String> {
        let Kind { state, states, writes, .. } = self.kind;
        let found = self.run_query(target, state)?;
        let at = states.iter().position(|known| *known == found);
        let at = at.ok_or_else(|| format!("its state is {found:?}"))?;
        if at + 1 == states.len() {
            self.run_query(target, writes)?;
        }
        Ok(at)
    }

    /// What is there can be written and changed as before.
    fn go_on(&self, target: &Target) -> Result<(), String> {
        if self.state + 1 == self.kind.states.len() {
            self.run_query(target, self.kind.writes)?;
        }
        let schema = &self.schema;
        let prepared = format!("SELECT gid FROM pg_prepared_xacts WHERE gid = '{schema}'");
        if !run_query(target, &prepared)?.is_empty() {
            run_query(target, &format!("ROLLBACK PREPARED '{schema}'"))?;
        }
        self.run_query(target, "ALTER TABLE t ADD changed int; UPDATE t SET changed = 1; TRUNCATE t")
            .map(drop)
    }
}

fn clear(target: &Target, subjects: &[Subject]) -> Result<(), String> {
    let goes = |Subject { schema, .. }: &Subject| {
        format!("DROP SCHEMA {schema} CASCADE; DROP ROLE IF EXISTS {schema};")
    };
    run_query(target, &subjects.iter().map(goes).collect::<String>()).map(drop)
}

fn run_query(target: &Target, sql: &str) -> Result<String, String> {
    let results = Wire::connect(target, TIMEOUT).and_then(|mut wire| wire.simple(sql));
    let results = results.map_err(|error| format!("{sql}: {error}"))?;
    Ok(results.last().and_then(|result| result.single()).unwrap_or_default().to_owned())
}
