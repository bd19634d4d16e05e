//! Keeps the rows of a table on several leaders, and counts the transactions that use more than one of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use launcher::wire::{Wire, WireError};

use super::Plan;
use super::sessions::numbers;
use super::site::{Site, held};

/// `pg_ranges` estimates the size of each range, which takes CPU time from the workload.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// An older sample says nothing, as when the node that was asked is paused.
const MAX_SAMPLE_AGE: Duration = Duration::from_secs(2);

/// The leader of each span of a table, by the span's first key.
type Spans = BTreeMap<u64, u64>;

/// The latest sample of a table's leaders.
#[derive(Default)]
pub struct Leaders {
    sample: Mutex<Option<(Instant, Spans)>>,
    across_nodes: AtomicUsize,
}

impl Leaders {
    /// Samples the leaders of `table` while `round` runs. Also returns how many of its transactions went across nodes.
    pub fn watch<T>(site: &Site, plan: &Plan, table: &str, round: impl FnOnce(&Leaders) -> T) -> (T, usize) {
        let leaders = Leaders::default();
        let result = std::thread::scope(|scope| {
            let (leaders, (_running, ended)) = (&leaders, mpsc::channel());
            if plan.shards > 1 {
                scope.spawn(move || leaders.poll(site, table, plan.shards, &ended));
            }
            round(leaders)
        });
        (result, leaders.across_nodes.into_inner())
    }

    /// Counts a transaction if the rows with these keys have more than one leader now.
    pub fn note(&self, keys: impl IntoIterator<Item = u64>) {
        let sample = held(&self.sample);
        let Some((_, spans)) = sample.as_ref().filter(|(at, _)| at.elapsed() < MAX_SAMPLE_AGE) else {
            return;
        };
        if has_several_leaders(spans, keys) {
            self.across_nodes.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn poll(&self, site: &Site, table: &str, nodes: u64, ended: &Receiver<()>) {
        let mut wire = site.connect();
        loop {
            let asked = Instant::now();
            match wire.as_mut().ok().and_then(|wire| sample(wire, table, nodes).ok()) {
                Some(spans) => *held(&self.sample) = Some((asked, spans)),
                None => wire = site.connect(),
            }
            if ended.recv_timeout(POLL_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    }
}

/// The balancer counts ranges, so after a failover it may give all of a table's to one node. They then go to the nodes in turn.
fn sample(wire: &mut Wire, table: &str, nodes: u64) -> Result<Spans, WireError> {
    let query = format!(
        "SELECT coalesce(start_value, '0'), id, leader FROM pg_range_spans JOIN pg_ranges ON id = range_id \
         WHERE table_name = '{table}'::regclass AND index_name IS NULL AND id > 2 ORDER BY 1"
    );
    let rows = numbers(wire, &query)?;
    let mut rows: Vec<_> = rows.iter().filter_map(|row| Some([row[0]?, row[1]?, row[2]?])).collect();
    if (rows.iter().map(|[.., leader]| leader).collect::<BTreeSet<_>>().len() as u64) < nodes {
        for ([_, range, leader], node) in rows.iter_mut().zip((1..=nodes).cycle()) {
            // A node that is down is refused.
            if wire.simple(&format!("SELECT pg_move_leader({range}, {node})")).is_ok() {
                *leader = node;
            }
        }
    }
    Ok(rows.into_iter().map(|[start, _, leader]| (start, leader)).collect())
}

fn has_several_leaders(spans: &Spans, keys: impl IntoIterator<Item = u64>) -> bool {
    let leader_of = |key: u64| spans.range(..=key).next_back().map(|(_, leader)| *leader);
    let mut leaders = keys.into_iter().filter_map(leader_of);
    leaders.next().is_some_and(|first| leaders.any(|leader| leader != first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_ranges_of_one_leader_are_not_across_nodes() {
        let spans = Spans::from([(0, 1), (10, 2), (20, 1)]);
        assert!(!has_several_leaders(&spans, [9, 20]));
        assert!(has_several_leaders(&spans, [9, 20, 10]));
        assert!(!has_several_leaders(&spans, []));
    }
}
