//! Work goes on during a fault. Each node has a probe: a client that writes and reads several ranges, and changes the catalog.
//!
//! All probes update the same rows, so a sick node that keeps a range, a lock or a session stops the probes of the healthy ones.

use std::time::{Duration, Instant};

use super::clients::Client;
use super::faults::RANGE_HAS_CHANGED;
use super::operator::Operator;
use super::session::{Attempt, POLL, Session, require};
use super::workloads::DUPLICATE_TABLE;

/// Each row has a range of its own.
const ROWS: usize = 4;

pub(super) fn set_up(session: &mut Session) -> Result<(), String> {
    let schema = format!(
        "CREATE TABLE probe (id int PRIMARY KEY, n int); INSERT INTO probe SELECT generate_series(1, {ROWS}), 0"
    );
    session.apply(&schema, &[DUPLICATE_TABLE])?;
    (2..=ROWS).try_for_each(|id| session.apply(&format!("SELECT pg_split_range('probe', {id})"), &[]))
}

pub(super) fn probe<'a>(at: usize) -> Client<'a> {
    Client::new("probe", move |session| step(session, at)).every(4).probing(at)
}

fn step(session: &mut Session, at: usize) -> Attempt {
    session.execute("UPDATE probe SET n = n + 1")?;
    let is_whole = session.is_true(&format!("SELECT count(*) = {ROWS} AND min(n) = max(n) FROM probe"))?;
    require(is_whole, || "a part of an update is missing".into())?;
    session.execute(&format!("CREATE OR REPLACE VIEW probe_{at} AS SELECT 1 AS n"))
}

impl Operator<'_> {
    /// Lets a fault last for at least this long. Meanwhile the probes of all nodes but the `affected` ones must succeed again and
    /// again, each time within the run's bound. The fault lasts until they have, so no hang ends by itself.
    pub(super) fn hold(&mut self, affected: &[usize], length: Duration) -> Result<(), String> {
        if self.cluster.nodes().all(|at| affected.contains(&at)) {
            std::thread::sleep(length);
            return Ok(());
        }
        let until = Instant::now() + length;
        loop {
            let began = Instant::now();
            self.clients.demand(|client| client.probes.is_some_and(|at| !affected.contains(&at)));
            self.wait_within(self.progress_bound, |operator| operator.clients.overdue())
                .map_err(|why| format!("the healthy nodes make no progress {why}"))?;
            self.longest_pause = self.longest_pause.max(began.elapsed());
            if until <= Instant::now() {
                return Ok(());
            }
            std::thread::sleep(POLL);
        }
    }

    /// Makes a node the leader of the probes' ranges in which it votes, so that its fault cannot miss them.
    pub(super) fn lead_probes(&mut self, at: usize) -> Result<(), String> {
        let id = self.node_id(at)?;
        let sql = format!(
            "SELECT id FROM pg_ranges WHERE placement <> 'global' AND {id} = ANY (voters) \
             AND id IN (SELECT range_id FROM pg_range_spans WHERE table_name = 'probe'::regclass)"
        );
        let ranges: Vec<u64> = self.session.retry(|session| session.column(&sql))?;
        ranges.iter().try_for_each(|range| {
            self.session.apply(&format!("SELECT pg_move_leader({range}, {id})"), &RANGE_HAS_CHANGED)
        })
    }
}
