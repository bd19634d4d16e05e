//! Converts between wall-clock times and the timestamps in a repository. They differ once a clock has stepped.
//!
//! The file `OWNER` has the timeline of each cluster that has written here. A timestamp belongs to the cluster of the last backup
//! before it. If a timeline is lost, nothing shows whether its clock has stepped, so no time of that cluster is accepted.

use std::time::Duration;

use cluster::Timeline;
use storage::Ts;

use crate::contents::Written;
use crate::error::wrong;
use crate::{BackupId, ClusterId, Contents, Manifest, Result, time};

/// Why no time can be converted.
pub(crate) const LOST_TIMELINE: &str = "the file OWNER has lost its record of when the clock was set";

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
        let last = self.last_write();
        let timeline = self.timeline(self.cluster_at(last));
        timeline.before(timeline.relative_timestamp(now).min(Ts::from_millis(last.millis() + 1)), keep)
    }

    /// The timestamp that a time means. If the clock has shown it more than once, that is the first one after the `named` backup.
    pub(crate) fn timestamp_at(&self, at: Ts, named: Option<&BackupId>) -> Result<Ts> {
        let Some(oldest) = self.backups.first() else { return Ok(at) };
        let mut clusters = Vec::from_iter(self.backups.iter().map(|backup| backup.cluster));
        clusters.dedup();
        let lost = Vec::from_iter(clusters.extract_if(.., |cluster| self.lacks_timeline(*cluster)));
        let of_cluster = |cluster: Option<ClusterId>| {
            let shown = self.timeline(cluster).timestamps_at(at);
            shown.into_iter().filter(move |ts| self.cluster_at(*ts) == cluster)
        };
        let mut all = Vec::from_iter(clusters.into_iter().flat_map(of_cluster));
        all.sort_unstable();
        all.dedup();
        let names_lost = named.and_then(|id| self.backup(id)).is_some_and(|it| lost.contains(&it.cluster));
        if names_lost || all.is_empty() && !lost.is_empty() {
            return wrong(format!(
                "{LOST_TIMELINE}: restore the newest state, or name a backup instead of a time"
            ));
        }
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

    /// Whether the cluster that has written a timestamp had a timeline here, which is gone.
    pub(crate) fn lacks_timeline_at(&self, ts: Ts) -> bool {
        self.lacks_timeline(self.cluster_at(ts))
    }

    /// The timestamp of the last write.
    pub(crate) fn last_write(&self) -> Ts {
        let ends = self.epochs.values().map(Written::end).chain(self.backups.iter().map(|backup| backup.ts));
        ends.max().unwrap_or_default()
    }

    fn lacks_timeline(&self, cluster: Option<ClusterId>) -> bool {
        // A cluster that was upgraded has had only its archive here until its next backup. Earlier releases recorded no ends.
        let has_had_one = self.backups.iter().any(|backup| backup.cluster == cluster && backup.has_timeline)
            || self.owner().is_none() && !self.bounds.ends.is_empty();
        has_had_one && self.stored_timeline(cluster).is_none()
    }

    fn cluster_at(&self, ts: Ts) -> Option<ClusterId> {
        self.backups
            .iter()
            .rfind(|backup| backup.ts.millis() <= ts.millis())
            .or(self.backups.first())?
            .cluster
    }

    fn timeline(&self, cluster: Option<ClusterId>) -> Timeline {
        self.stored_timeline(cluster).cloned().unwrap_or_default()
    }

    fn stored_timeline(&self, cluster: Option<ClusterId>) -> Option<&Timeline> {
        self.owner.as_ref()?.as_ref().ok()?.timeline(cluster?)
    }
}
