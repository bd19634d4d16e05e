//! Converts between wall-clock times and the timestamps in a repository. They differ once a clock has stepped.
//!
//! The file `OWNER` has the timeline of each cluster that has written here. A timestamp belongs to the cluster of the last backup
//! before it.

use std::time::Duration;

use cluster::Timeline;
use storage::Ts;

use crate::contents::Written;
use crate::error::wrong;
use crate::{BackupId, ClusterId, Contents, Manifest, Result, time};

impl Contents {
    /// The time at which a timestamp was issued.
    pub fn time_of(&self, ts: Ts) -> Ts {
        self.timeline(self.cluster_at(ts)).time_of(ts)
    }

    /// Whether two timestamps have the same time, in the milliseconds in which users give times.
    pub(crate) fn is_same_time(&self, one: Ts, other: Ts) -> bool {
        one.millis().abs_diff(other.millis()) <= 1
            && self.time_of(one).millis() == self.time_of(other).millis()
    }

    /// The spans of `restorable` as times. A step of the clock divides a span.
    pub fn restorable_times(&self) -> Vec<(Ts, Ts)> {
        self.restorable()
            .into_iter()
            .flat_map(|(first, last)| self.timeline(self.cluster_at(first)).times_of(first, last))
            .collect()
    }

    /// The timestamp before which `prune` may remove what is there. It counts from the last write if that is earlier than `now`, so it
    /// takes two clocks to expire anything.
    pub(crate) fn horizon(&self, now: Ts, keep: Duration) -> Ts {
        let ends = self.epochs.values().map(Written::end).chain(self.backups.iter().map(|backup| backup.ts));
        let last = ends.max().unwrap_or_default();
        let timeline = self.timeline(self.cluster_at(last));
        timeline.before(timeline.relative_timestamp(now).min(Ts::from_millis(last.millis() + 1)), keep)
    }

    /// The timestamp that a time means. If the clock has shown it more than once, that is the first one after the `named` backup.
    pub(crate) fn timestamp_at(&self, at: Ts, named: Option<&BackupId>) -> Result<Ts> {
        let Some(oldest) = self.backups.first() else { return Ok(at) };
        if self.owner().is_none() && self.backups.iter().any(|backup| !backup.id.has_time(backup.ts)) {
            return wrong(
                "the clock has been set, and the file OWNER, which tells when, is lost: name a backup instead of a time",
            );
        }
        let mut clusters = Vec::from_iter(self.backups.iter().map(|backup| backup.cluster));
        clusters.dedup();
        let of_cluster = |cluster: Option<ClusterId>| {
            let shown = self.timeline(cluster).timestamps_at(at);
            shown.into_iter().filter(move |ts| self.cluster_at(*ts) == cluster)
        };
        let mut all = Vec::from_iter(clusters.into_iter().flat_map(of_cluster));
        all.sort_unstable();
        all.dedup();
        let after = |backup: &Manifest| &all[all.partition_point(|ts| ts.millis() < backup.ts.millis())..];
        let chosen = named.and_then(|id| after(self.backup(id)?).first());
        match (chosen, after(oldest), all.last()) {
            (Some(ts), ..) | (None, [ts], _) | (None, [], Some(ts)) => Ok(*ts),
            (None, [], None) => Err(self.nothing(&format!("the clock has skipped {}", time(at)))),
            (None, several, _) => {
                let last_before =
                    |ts: &Ts| self.backups.iter().rfind(|backup| backup.ts.millis() <= ts.millis());
                let mut ids =
                    Vec::from_iter(several.iter().filter_map(last_before).map(|backup| &backup.id.0[..]));
                ids.dedup();
                wrong(format!(
                    "the clock was set back, so it shows {} more than once: name the last backup before the one you mean ({})",
                    time(at),
                    ids.join(" or ")
                ))
            }
        }
    }

    fn cluster_at(&self, ts: Ts) -> Option<ClusterId> {
        self.backups
            .iter()
            .rfind(|backup| backup.ts.millis() <= ts.millis())
            .or(self.backups.first())?
            .cluster
    }

    fn timeline(&self, cluster: Option<ClusterId>) -> Timeline {
        let owner = self.owner.as_ref().and_then(|owner| owner.as_ref().ok());
        owner.zip(cluster).and_then(|(owner, cluster)| owner.timeline(cluster)).cloned().unwrap_or_default()
    }
}
