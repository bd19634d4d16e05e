//! How often clients were sent each SQLSTATE, since the process began.

use parking_lot::Mutex;
use sql::SqlState;
use std::collections::BTreeMap;

/// The label for custom codes of RAISE, each of which would otherwise be a time series.
const OTHER: &str = "other";

static COUNTS: Mutex<BTreeMap<&str, u64>> = Mutex::new(BTreeMap::new());

pub(crate) fn count(state: SqlState) {
    let is_known = SqlState::ALL.iter().any(|(_, known)| *known == state);
    *COUNTS.lock().entry(if is_known { state.code() } else { OTHER }).or_default() += 1;
}

/// Internal errors are there from the start, so that an alert sees the first one as a rise.
pub(crate) fn counts() -> BTreeMap<&'static str, u64> {
    let mut counts = COUNTS.lock().clone();
    counts.entry(SqlState::INTERNAL_ERROR.code()).or_default();
    counts
}
