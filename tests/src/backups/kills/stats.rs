//! Where the kills landed, and what lost machines took with them.

use std::collections::BTreeMap;
use std::time::Duration;

use bench::report::median;

use crate::backups::say;

#[derive(Debug, Default)]
pub(super) struct Stats {
    /// By who was killed during what: kills before the end of that work, and all.
    kills: BTreeMap<String, (u32, u32)>,
    /// For each loss of all nodes, the time from the first acknowledged commit that is missing to the kill.
    pub missing: Vec<Duration>,
}

impl Stats {
    pub(super) fn count(&mut self, what: String, is_inside: bool) {
        let (inside, all) = self.kills.entry(what).or_default();
        *inside += u32::from(is_inside);
        *all += 1;
    }

    pub(super) fn report(&self, missing_limit: Option<Duration>) -> Result<(), String> {
        for (what, (inside, all)) in &self.kills {
            say(&format!("  {what}: {inside} of {all} kills landed inside"));
        }
        let Some(worst) = self.missing.iter().max() else { return Ok(()) };
        say(&format!(
            "  {} losses of all nodes: commits of {:.2} s are missing at worst, {:.2} s in the median",
            self.missing.len(),
            worst.as_secs_f64(),
            median(&self.missing, Duration::as_secs_f64)
        ));
        match missing_limit {
            Some(limit) if *worst > limit => Err(format!("commits of more than {limit:?} are missing")),
            _ => Ok(()),
        }
    }
}
