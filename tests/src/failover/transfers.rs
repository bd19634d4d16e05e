//! Moves the leaders of ranges from node to node under load. No client may notice.

use std::time::{Duration, Instant};

use launcher::wire::Wire;
use rand::seq::IndexedRandom;

use super::rounds::{Outage, Stage};
use super::times::longest_gap;

/// The ranges that may leave the meta leader. One that has just split off has no leader yet.
const MOVABLE: &str =
    "SELECT id, leader FROM pg_ranges WHERE id > 2 AND tables <> '{}' AND leader IS NOT NULL";
/// Right after the splits, all of them may still be without one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Stage<'_> {
    /// Each round moves one range to the next node, and waits for a commit.
    pub(super) fn transfer_leaders(&mut self) -> Result<Vec<Outage>, String> {
        let mut admin =
            self.execute(0, "SELECT pg_split_range('bank_account', n) FROM unnest(ARRAY[15, 30]) n")?;
        let mut outages = Vec::new();
        for round in 1..=self.plan.rounds {
            let outage = self.transfer(&mut admin);
            outages.push(outage.map_err(|error| format!("round {round}: {error}"))?);
        }
        let seen = self.load.seen();
        match seen.unexpected.first().or(seen.failed.first()) {
            None if seen.lost == 0 && seen.retried == 0 => Ok(outages),
            first => Err(format!(
                "{} connections ended and {} transfers were retried; the first error: {first:?}",
                seen.lost, seen.retried
            )),
        }
    }

    fn transfer(&mut self, admin: &mut Wire) -> Result<Outage, String> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let ranges = loop {
            let ranges = admin.extended(MOVABLE, &[]).map_err(|error| error.to_string())?.rows;
            if !ranges.is_empty() || Instant::now() > deadline {
                break ranges;
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        let Some([Some(range), Some(leader)]) = ranges.choose(&mut rand::rng()).map(Vec::as_slice) else {
            return Err("no range can move".into());
        };
        let (statement, began) =
            (format!("SELECT pg_move_leader({range}, {leader} % 3 + 1)"), Instant::now());
        admin.simple(&statement).map_err(|error| format!("{statement}: {error}"))?;
        self.cost_since(began)
    }

    fn cost_since(&self, began: Instant) -> Result<Outage, String> {
        let caught_up = began.elapsed();
        let (end, resumed) = (self.next_commit()?, self.wait_resumed(began)?);
        let gap = longest_gap(&self.load.seen().commits, began, end);
        Ok(Outage { resumed, gap_away: gap, gap_back: gap, caught_up, new_term: false, exit: None })
    }
}
