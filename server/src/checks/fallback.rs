//! Watches the slots through which the old server follows after `phantomdb import --keep-fallback`.
//!
//! PostgreSQL does not tell its publisher of an error. It disconnects, tries again every few seconds, and confirms nothing.

use sql::node::SqlNode;
use sql::node::slots::Slot;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;
use txn::{LockSession, TableMode};

/// A connected fallback may take this long to apply one transaction.
const MAX_WAIT: Duration = Duration::from_mins(5);

/// Why a fallback counts as stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Disconnected,
    /// It has confirmed nothing for this long. A short retry, or one of a large transaction, looks like this.
    Unconfirmed(Duration),
}

/// Each fallback that was behind at the last look, with its position and the time when that was first seen.
#[derive(Default)]
pub(super) struct Waits(HashMap<String, (Option<u64>, Instant)>);

impl Waits {
    /// Returns `None` for a fallback that works, and for any other slot.
    pub(super) fn stop_of(&mut self, node: &SqlNode, slot: &Slot) -> Option<Stop> {
        slot.name.strip_prefix("phantomdb_import_")?.strip_suffix("_fallback")?;
        let is_connected =
            LockSession::new(node.db.clone(), 0).is_held(Slot::lock(&slot.name), TableMode::Exclusive);
        let is_behind = !is_connected || slot.sender.is_none_or(|sender| sender.flushed < sender.sent);
        let waited = self.observe(&slot.name, slot.confirmed, is_behind, Instant::now());
        if is_connected {
            (waited > MAX_WAIT).then_some(Stop::Unconfirmed(waited))
        } else {
            Some(Stop::Disconnected)
        }
    }

    /// Returns how long the slot has been behind at this position.
    fn observe(&mut self, slot: &str, confirmed: Option<u64>, is_behind: bool, now: Instant) -> Duration {
        let earlier = self.0.remove(slot).filter(|(position, _)| *position == confirmed);
        if !is_behind {
            return Duration::ZERO;
        }
        let since = earlier.map_or(now, |(_, since)| since);
        self.0.insert(slot.to_owned(), (confirmed, since));
        now - since
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_ends_with_any_progress() {
        let (mut waits, mut seen, mut now) = (Waits::default(), vec![], Instant::now());
        for (confirmed, is_behind) in
            [(1, true), (1, true), (1, true), (2, true), (2, false), (2, true), (2, true)]
        {
            seen.push(waits.observe("s", Some(confirmed), is_behind, now).as_secs());
            now += Duration::from_secs(1);
        }
        assert_eq!(seen, [0, 1, 2, 0, 0, 0, 1]);
    }
}
