//! Plans a point-in-time restore by choosing its files: a chain of backups, and the segments that follow the last of them.
//!
//! A history is an epoch with its ancestors (`archive`). A backup belongs to it if it was taken in one of these epochs and the
//! next one remembered it, or a later backup. Nothing here reads a file. `times` finds the timestamp that a time means.

mod times;

use storage::Ts;

use crate::archive::read::Changes;
use crate::contents::Written;
use crate::error::wrong;
use crate::{BackupId, ClusterId, Contents, Error, Manifest, Result, time};
pub(crate) use times::LOST_TIMELINE;

/// Spans of time that a message lists.
const MAX_REPORTED: usize = 5;

/// Without `at` and `backup`: the newest state that there is.
#[derive(Clone, Debug, Default)]
pub struct RestoreTarget {
    pub at: Option<Ts>,
    /// The backup to begin with; one that is later than `at` only selects the history. Without `at`: that one alone.
    pub backup: Option<BackupId>,
    /// Backups of only the database with this name serve too.
    pub database: Option<String>,
}

#[derive(Debug)]
pub struct Plan {
    pub ts: Ts,
    /// The wall-clock time of `ts`.
    pub time: Ts,
    /// The full one first; never empty.
    pub backups: Vec<Manifest>,
    pub(crate) changes: Vec<Changes>,
}

impl Plan {
    /// The cluster whose state it gives, if the backups name it.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.backups.last()?.cluster
    }

    /// Whether it lacks the commits of some ranges (`archive::partial`).
    pub(crate) fn is_partial(&self) -> bool {
        self.changes.last().is_some_and(|changes| changes.file.epoch.is_partial)
    }

    pub fn has_archive(&self) -> bool {
        !self.changes.is_empty()
    }
}

/// The oldest epoch first.
struct History<'c>(Vec<&'c Written>);

impl<'c> History<'c> {
    fn last(&self) -> &'c Written {
        self.0.last().expect("a history has an epoch")
    }

    /// Each epoch with the next one.
    fn steps(&self) -> impl Iterator<Item = (&'c Written, Option<&'c Written>)> {
        self.0.iter().enumerate().map(|(at, written)| (*written, self.0.get(at + 1).copied()))
    }

    fn has(&self, backup: &Manifest) -> bool {
        backup.database.is_none()
            && self.steps().any(|(own, next)| {
                let is_remembered = next.is_none_or(|next| Some(backup.ts) <= next.epoch.base);
                own.epoch.base == Some(backup.ts)
                    || (backup.epoch == Some(own.epoch.start.0) && is_remembered)
            })
    }

    /// The epochs that continue from `ts` without a gap, each with the span `(from, to]` to use.
    fn from(&self, mut ts: Ts) -> Vec<(&'c Written, Ts, Ts)> {
        let mut route = vec![];
        for (own, next) in self.steps() {
            let end = next.map_or(Ts::MAX, |next| next.epoch.from);
            if let Some((_, to)) = own.runs.iter().find(|(from, to)| *from <= ts && ts < end.min(*to)) {
                route.push((own, ts, end.min(*to)));
                ts = end.min(*to);
            }
            if ts < end {
                break;
            }
        }
        route
    }

    /// Whether the two are of different clusters at `ts`.
    fn rivals(&self, other: &History<'c>, ts: Ts) -> bool {
        let shared = self.0.iter().zip(&other.0).take_while(|(one, other)| one.epoch == other.epoch).count();
        let apart = |history: &History<'c>| history.0[shared.min(history.0.len() - 1)..].to_vec();
        let (own, theirs) = (apart(self), apart(other));
        own.iter()
            .any(|one| theirs.iter().any(|other| are_rivals(one, other, ts) || are_rivals(other, one, ts)))
    }

    fn reach(&self, backup: &Manifest) -> Ts {
        self.from(backup.ts).last().map_or(backup.ts, |(_, _, to)| *to)
    }

    fn changes(&self, after: Ts, until: Ts) -> Vec<Changes> {
        let mut changes = vec![];
        for (written, from, to) in self.from(after).into_iter().filter(|(_, from, _)| *from < until) {
            let to = to.min(until);
            let segments = written.segments.iter().filter(|(last, _)| last.to > from && last.from < to);
            changes.extend(segments.flat_map(|segment| Changes::of(*segment, from, to)));
        }
        changes
    }
}

/// In one cluster no epoch writes after a later one has started.
fn are_rivals(earlier: &Written, later: &Written, ts: Ts) -> bool {
    let start = later.epoch.start;
    earlier.epoch.start < start && start < earlier.end() && start <= ts
}

impl Contents {
    pub fn plan(&self, restore_target: &RestoreTarget) -> Result<Plan> {
        let serves =
            |backup: &&Manifest| backup.database.is_none() || backup.database == restore_target.database;
        let named = restore_target.backup.as_ref().map(|id| self.named(id, serves)).transpose()?;
        let backups: Vec<&Manifest> = match named {
            Some(named)
                if restore_target.at.is_none_or(|at| named.ts <= at || self.is_same_time(named.ts, at)) =>
            {
                vec![named]
            }
            _ => self.backups.iter().filter(serves).collect(),
        };
        let Some(newest) = backups.last() else {
            return Err(self.nothing(match self.backups.iter().any(Manifest::is_partial) {
                true => "there is no whole backup to begin with, and the partial ones lack some tables",
                false => "there is no backup to begin with",
            }));
        };
        match (restore_target.at, named) {
            (_, None) if self.is_ambiguous() => wrong(
                "two clusters have written here, and the file OWNER is lost: name a backup of the one you want",
            ),
            (Some(at), _) => self.plan_at(&backups, named, at),
            (None, Some(named)) => self.rolled_from(named, named.ts),
            (None, None) => self
                .plan_at(&backups, None, self.end()?.max(newest.ts))
                .or_else(|error| self.before_damage(&backups).ok_or(error)),
        }
    }

    /// For one database: a plan through a partial epoch, to a time that the complete ones do not reach.
    pub(crate) fn plan_partial(&self, target: &RestoreTarget) -> Option<Plan> {
        if target.database.is_none() || target.backup.is_some() || self.is_ambiguous() || self.end().is_err()
        {
            return None;
        }
        let partial = self.epochs.values().filter(|written| written.epoch.is_partial);
        let ts = target.at.unwrap_or(partial.clone().map(Written::end).max()?);
        let is_needed = match self.plan(target) {
            Ok(complete) => target.at.is_none() && complete.ts < ts,
            Err(_) => target.at.is_some(),
        };
        partial.rev().filter(|_| is_needed).find_map(|written| {
            let history = self.history(written);
            let leads =
                |backup: &&Manifest| backup.ts <= ts && history.has(backup) && history.reach(backup) >= ts;
            self.backups.iter().rev().filter(leads).find_map(|backup| {
                Some(Plan {
                    ts,
                    time: self.time_of(ts),
                    backups: self.chain(backup).ok()?,
                    changes: history.changes(backup.ts, ts),
                })
            })
        })
    }

    fn plan_at(&self, backups: &[&Manifest], named: Option<&Manifest>, ts: Ts) -> Result<Plan> {
        let alone = |backup: &Manifest| self.rolled_from(backup, backup.ts);
        if let Some(backup) = backups.iter().rfind(|backup| backup.ts == ts && self.chain(backup).is_ok()) {
            return alone(backup);
        }
        // A time is given in milliseconds: that of a backup means the backup, if nothing else has it.
        match (
            self.rolled(backups, named, ts)?,
            backups.iter().rfind(|backup| self.is_same_time(backup.ts, ts)),
        ) {
            (Some(plan), _) => Ok(plan),
            (None, Some(backup)) => alone(backup),
            (None, None) => {
                Err(self.nothing(&format!("no backup and archive lead to {}", time(self.time_of(ts)))))
            }
        }
    }

    /// If the newest backup is damaged: the newest state reachable from an intact one.
    fn before_damage(&self, backups: &[&Manifest]) -> Option<Plan> {
        if self.unreadable.is_empty() && self.chain(backups.last()?).is_ok() {
            return None;
        }
        let whole = backups.iter().rfind(|backup| self.chain(backup).is_ok())?;
        self.rolled_from(whole, Ts::MAX).ok()
    }

    /// A backup, and the archive as far as it leads from there towards `until`.
    pub(crate) fn rolled_from(&self, backup: &Manifest, until: Ts) -> Result<Plan> {
        let histories = self.histories().into_iter().filter(|history| history.has(backup));
        let (ts, changes) = match histories.max_by_key(|history| history.reach(backup)) {
            Some(history) => (history.reach(backup).min(until), history.changes(backup.ts, until)),
            None => (backup.ts, vec![]),
        };
        Ok(Plan { ts, time: self.time_of(ts), backups: self.chain(backup)?, changes })
    }

    /// The files with all commits from a backup up to `ts`, in the history of an epoch. `None`: it has a gap there.
    pub(crate) fn changes_since(&self, backup: &Manifest, epoch: Ts, ts: Ts) -> Option<Vec<Changes>> {
        let history = self.histories().into_iter().find(|history| history.last().epoch.start == epoch)?;
        (history.has(backup) && history.reach(backup) >= ts).then(|| history.changes(backup.ts, ts))
    }

    /// Whether a backup was taken under an archive that is gone, or that only begins later.
    pub(crate) fn lacks_archive(&self, backup: &Manifest) -> bool {
        let continues = |history: &History<'_>| {
            history.has(backup) && (history.reach(backup) > backup.ts || history.last().end() <= backup.ts)
        };
        backup.epoch.is_some() && !self.histories().iter().any(continues)
    }

    /// The spans of time, both ends included, that a whole cluster can be restored to; ascending.
    pub fn restorable(&self) -> Vec<(Ts, Ts)> {
        let (histories, mut spans) = (self.histories(), Vec::<(Ts, Ts)>::new());
        for backup in
            self.backups.iter().filter(|backup| backup.database.is_none() && self.chain(backup).is_ok())
        {
            let reaches =
                histories.iter().filter(|history| history.has(backup)).map(|history| history.reach(backup));
            let reach = reaches.fold(backup.ts, Ts::max);
            match spans.last_mut() {
                Some((_, end)) if *end >= backup.ts => *end = reach.max(*end),
                _ => spans.push((backup.ts, reach)),
            }
        }
        spans
    }

    /// Of the archive, if that determines which state is the newest.
    fn end(&self) -> Result<Ts> {
        // Such a backup is whole, and probably the newest.
        if let Some(error) = self.unreadable.iter().find(|error| matches!(error, Error::Newer { .. })) {
            return wrong(format!("the newest state is not known: {error}"));
        }
        let epochs = self.complete_epochs();
        if epochs.clone().zip(epochs.clone().skip(1)).any(|(one, next)| are_rivals(one, next, Ts::MAX)) {
            return Err(
                self.nothing("two clusters have written here: give a time, and a backup of the one you want")
            );
        }
        Ok(epochs.map(Written::end).max().unwrap_or_default())
    }

    /// The newest backup from which the archive leads to `ts`, in a history that has the `named` one.
    fn rolled(&self, backups: &[&Manifest], named: Option<&Manifest>, ts: Ts) -> Result<Option<Plan>> {
        let histories = self.histories();
        let wanted = histories.iter().filter(|history| named.is_none_or(|named| history.has(named)));
        let routes = wanted.filter_map(|history| {
            let leads =
                |backup: &&&Manifest| backup.ts <= ts && history.has(backup) && history.reach(backup) >= ts;
            let sound = backups.iter().rev().filter(leads).find(|backup| self.chain(backup).is_ok());
            Some((history, *sound.or_else(|| backups.iter().rfind(leads))?))
        });
        let routes: Vec<_> = routes.collect();
        // The epoch that ran then has commits that a later one has lost, if its directory was set back.
        let ran_then = routes.iter().rfind(|(history, _)| history.last().epoch.start <= ts);
        let Some((history, backup)) = ran_then.or(routes.first()) else { return Ok(None) };
        if routes.iter().any(|(other, _)| history.rivals(other, ts)) {
            return wrong(format!(
                "two clusters have written here about {}: name a backup that the one you want has taken since they parted",
                time(self.time_of(ts))
            ));
        }
        Ok(Some(Plan {
            ts,
            time: self.time_of(ts),
            backups: self.chain(backup)?,
            changes: history.changes(backup.ts, ts),
        }))
    }

    fn complete_epochs(&self) -> impl Iterator<Item = &Written> + Clone {
        self.epochs.values().filter(|written| !written.epoch.is_partial)
    }

    /// One for each complete epoch, by start.
    fn histories(&self) -> Vec<History<'_>> {
        self.complete_epochs().map(|last| self.history(last)).collect()
    }

    fn history<'c>(&'c self, last: &'c Written) -> History<'c> {
        let parent = |child: &&Written| {
            self.epochs.get(&child.epoch.parent.filter(|start| *start < child.epoch.start)?)
        };
        let mut epochs: Vec<&Written> = std::iter::successors(Some(last), parent).collect();
        epochs.reverse();
        History(epochs)
    }

    fn named(&self, id: &BackupId, serves: impl Fn(&&Manifest) -> bool) -> Result<&Manifest> {
        let shown = id.0.escape_debug();
        match self.backup(id) {
            None if self.foreign.iter().any(|backup| backup.id == *id) => {
                wrong(format!("backup {shown} is of a cluster that has never owned this location"))
            }
            None => Err(self.nothing(&format!("there is no backup {shown}"))),
            Some(backup) if serves(&backup) => Ok(backup),
            Some(backup) => wrong(format!(
                "backup {shown} holds only the database \"{}\": RESTORE DATABASE brings that back",
                backup.database.as_deref().unwrap_or_default().escape_debug()
            )),
        }
    }

    /// The error lists what can be restored instead.
    fn nothing(&self, what: &str) -> Error {
        let spans = self.restorable_times();
        let described = spans.iter().rev().take(MAX_REPORTED).map(|(from, to)| match from == to {
            true => format!("; there is {}", time(*from)),
            false => format!("; there is {} to {}", time(*from), time(*to)),
        });
        let unreadable = self.unreadable.first().map(|error| format!("; {error}"));
        Error::Wrong(what.to_owned() + &described.chain(unreadable).collect::<String>())
    }
}

#[cfg(test)]
pub(crate) mod tests;
