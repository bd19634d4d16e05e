//! A queue at a steady rate: one client adds jobs, others take and delete them, and each minute is measured by itself. A
//! server that steps over the jobs that are done gets slower from minute to minute.

use std::time::{Duration, Instant};

use launcher::wire::{Target, Wire, WireError};

/// Takes the oldest job that nobody else has.
pub const TAKE: &str =
    "DELETE FROM jobs WHERE id = (SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)";
/// Jobs that wait.
const BACKLOG: u32 = 1_000;
/// Jobs that are added at once.
const ADDED: u32 = 10;
const MINUTE: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(120);

/// The table `jobs` on a server, and how it is used.
pub struct Queue<'t> {
    pub target: &'t Target,
    /// Jobs a second.
    pub rate: u32,
    /// Clients that take them.
    pub workers: u32,
}

/// What one minute has shown.
#[derive(Clone, Copy, Debug)]
pub struct Minute {
    /// Jobs taken a second: the queue's rate, unless the server falls behind.
    pub taken: f64,
    /// Jobs a second of the time that the workers waited for the server: what one of them could take.
    pub speed: f64,
    pub median: Duration,
    pub p99: Duration,
    /// Of the table, in the end.
    pub bytes: u64,
}

impl Queue<'_> {
    /// Makes the table with an access method, and fills it.
    pub fn create(&self, method: &str) -> Result<(), WireError> {
        let mut client = Wire::connect(self.target, TIMEOUT)?;
        client.simple(&format!(
            "CREATE TABLE jobs (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, payload text) USING {method}"
        ))?;
        client.simple(&add(BACKLOG)).map(drop)
    }

    /// Runs it for a minute.
    pub fn minute(&self) -> Result<Minute, Box<dyn std::error::Error>> {
        let (began, one) = (Instant::now(), Duration::from_secs(1) / self.rate);
        let mut waits = std::thread::scope(|threads| {
            let producer = threads.spawn(move || self.repeat(&add(ADDED), began, began, one * ADDED));
            let worker =
                |at| threads.spawn(move || self.repeat(TAKE, began, began + one * at, one * self.workers));
            let (workers, mut waits): (Vec<_>, _) = ((0..self.workers).map(worker).collect(), vec![]);
            for worker in workers {
                waits.extend(worker.join().expect("a client does not panic")?);
            }
            producer.join().expect("a client does not panic").map(|_| waits)
        })?;
        waits.sort();
        let part = |percent: usize| waits.get(waits.len() * percent / 100).copied().ok_or("no job was taken");
        let size = Wire::connect(self.target, TIMEOUT)?.simple("SELECT pg_total_relation_size('jobs')")?;
        let size = size.first().and_then(|result| result.rows.first()?.first()?.clone());
        Ok(Minute {
            taken: waits.len() as f64 / MINUTE.as_secs_f64(),
            speed: waits.len() as f64 / waits.iter().sum::<Duration>().as_secs_f64(),
            median: part(50)?,
            p99: part(99)?,
            bytes: size.ok_or("the table has no size")?.parse()?,
        })
    }

    /// Sends a statement at fixed times of the minute; how long those took that found a row to change.
    fn repeat(
        &self,
        statement: &str,
        began: Instant,
        mut due: Instant,
        every: Duration,
    ) -> Result<Vec<Duration>, WireError> {
        let (mut client, mut waits) = (Wire::connect(self.target, TIMEOUT)?, vec![]);
        while due.max(Instant::now()) < began + MINUTE {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let sent = Instant::now();
            if client.simple(statement)?.last().is_some_and(|result| result.tag != "DELETE 0") {
                waits.push(sent.elapsed());
            }
            due += every;
        }
        Ok(waits)
    }
}

fn add(jobs: u32) -> String {
    format!("INSERT INTO jobs (payload) SELECT repeat('x', 100) FROM generate_series(1, {jobs})")
}
