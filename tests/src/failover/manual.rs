//! Rolling restarts as docs/operating/cluster-operations.md describes them: SIGTERM, start, wait for `/ready`, and at once the next node.
//!
//! One node is behind a slow link, and misses two seconds' worth of that link whenever it is down. At every SIGTERM a session on
//! the leader is idle in a transaction.

use std::time::{Duration, Instant};

use launcher::wire::{Wire, WireError};

use super::rounds::{Outage, Stage};
use super::times::longest_gap;

pub(super) const SLOW_NODE: usize = 2;
pub(super) const LINK_BYTES_PER_SECOND: u32 = 1 << 20;
const BACKLOG_BYTES: u32 = 2 * LINK_BYTES_PER_SECOND;
const BACKLOG_ROW_BYTES: u32 = 64 << 10;
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(60);

impl Stage<'_> {
    /// Each round restarts the followers, in changing order, and then the leader.
    pub(super) fn restart_by_the_manual(&mut self) -> Result<Vec<Outage>, String> {
        self.execute(0, "CREATE TABLE backlog (body text)")?;
        let (mut outages, mut measured_until) = (Vec::new(), Instant::now());
        for round in 1..=self.plan.rounds {
            let (leader, _) = self.cluster.wait_leader()?;
            let mut order: Vec<usize> = self.cluster.nodes().filter(|at| *at != leader).collect();
            order.rotate_left(round as usize % 2);
            for at in order.into_iter().chain([leader]) {
                let outage = self.restart(at, &mut measured_until);
                outages.push(outage.map_err(|error| format!("round {round}, node {}: {error}", at + 1))?);
            }
        }
        Ok(outages)
    }

    /// Gaps are measured from `measured_until` on, between commits, so that none is missed or cut in two.
    fn restart(&mut self, at: usize, measured_until: &mut Instant) -> Result<Outage, String> {
        let (leader, term) = self.cluster.wait_leader()?;
        let _idle = self.execute(leader, "BEGIN; INSERT INTO backlog VALUES ('never committed')")?;
        let struck = Instant::now();
        let exit = Some(self.cluster.terminate(at)?);
        let resumed = self.wait_resumed(struck)?;
        let back = self.next_commit()?;
        if at == SLOW_NODE {
            let rows = BACKLOG_BYTES / BACKLOG_ROW_BYTES;
            let select = format!("SELECT repeat('x', {BACKLOG_ROW_BYTES}) FROM generate_series(1, {rows})");
            self.execute(self.cluster.next(at), &format!("INSERT INTO backlog {select}"))?;
        }
        self.cluster.start(at)?;
        self.cluster.wait_ready(at)?;
        let caught_up = back.elapsed();
        self.load.call_home();
        let (end, new_term) = (self.next_commit()?, self.cluster.wait_leader()?.1 != term);
        let (commits, start) = (&self.load.seen().commits, std::mem::replace(measured_until, end));
        let (gap_away, gap_back) = (longest_gap(commits, start, back), longest_gap(commits, back, end));
        Ok(Outage { resumed, gap_away, gap_back, caught_up, new_term, exit })
    }

    /// Waits for a commit that begins from now on, and returns when it was acknowledged.
    pub(super) fn next_commit(&self) -> Result<Instant, String> {
        let now = Instant::now();
        Ok(now + self.wait_resumed(now)?)
    }

    /// Returns the session, still open.
    pub(super) fn execute(&self, at: usize, statements: &str) -> Result<Wire, String> {
        let failed = |error: WireError| format!("{statements}: {error}");
        let mut wire = Wire::connect(&self.cluster.target(at), STATEMENT_TIMEOUT).map_err(failed)?;
        wire.simple(statements).map_err(failed)?;
        Ok(wire)
    }
}
