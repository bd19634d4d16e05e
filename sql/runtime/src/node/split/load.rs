//! Splits the busiest table group into parts of about equal load, as a sample of recent commits shows it.

use super::SqlNode;
use crate::Result;
use crate::catalog::{GroupValue, TableGroup};
use std::collections::BTreeMap;
use storage::engine::RangeId;
use txn::CommitSample;

/// With so many samples, a third of the load is known to within about 7 %. They stand for 8 times as many commits.
const MIN_SAMPLES: usize = 400;
/// The percentage of commits that must stay within one part: a commit across ranges costs more than it spreads.
const MIN_LOCAL_PERCENT: usize = 80;
/// The percentage of commits that the busiest part may keep.
const MAX_BUSIEST_PERCENT: usize = 75;
/// A part's load in the older and the newer half of the samples may differ by this factor.
const MAX_DRIFT: usize = 4;
/// Ranges never merge, so the busiest one must have this percentage of the busiest part's load to be split again.
const MIN_GAIN_PERCENT: usize = 125;

/// What `split_by_load` has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadSplit {
    Split {
        /// The range of each part but the lowest, which stays where it was.
        ranges: Vec<RangeId>,
        /// The percentage of sampled commits that write to one part only.
        local_percent: usize,
    },
    Skipped(NoSplit),
}

/// Why a split would not help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSplit {
    FewCommits,
    /// One value, such as that of a hot row, or tables outside the group have most of the load.
    Indivisible,
    /// As with a monotonically rising key.
    MovingLoad,
    SpanningCommits {
        local_percent: usize,
    },
    AlreadyEven,
}

impl std::fmt::Display for NoSplit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            NoSplit::FewCommits => f.write_str("too few commits in the last minute"),
            NoSplit::Indivisible => f.write_str("no value of a table group divides the load"),
            NoSplit::MovingLoad => f.write_str("the load moves from one part to another"),
            NoSplit::SpanningCommits { local_percent } => {
                write!(f, "only {local_percent} % of commits would stay within one part")
            }
            NoSplit::AlreadyEven => f.write_str("the ranges already divide the load"),
        }
    }
}

/// What a sampled commit wrote, as one group sees it.
#[derive(Clone, Debug)]
struct Footprint<V> {
    /// Ascending, one for each key of a member.
    values: Vec<V>,
    /// Whether it wrote keys outside the group. They stay with the lowest part.
    has_others: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Proposal<V> {
    /// The lowest value of each part but the first, ascending.
    values: Vec<V>,
    local_percent: usize,
    /// The commits of the busiest part.
    busiest: usize,
}

impl SqlNode {
    /// Splits so that recent commits divide evenly over at most `parts` ranges, if that keeps them within one range each.
    /// Logs the decision. Repeating it under the same load changes nothing.
    pub async fn split_by_load(&self, parts: usize) -> Result<LoadSplit> {
        let (samples, groups) = (self.db.commit_samples(), self.table_groups());
        let (group, proposal) = match self.choose_by_load(&samples, &groups, parts) {
            Ok(chosen) => chosen,
            Err(reason) => {
                tracing::info!(parts, samples = samples.len(), %reason, "ranges are not split by load");
                return Ok(LoadSplit::Skipped(reason));
            }
        };
        let mut ranges = vec![];
        for value in &proposal.values {
            // The first table may have a narrower type than the one that the value came from.
            let mut members = group.members().iter().filter(|member| member.index.is_none());
            let member = members.find(|member| member.key_of(value).is_some()).unwrap_or(group.first());
            ranges.push(self.split_group(group, member, value).await?);
        }
        let (table, local_percent) = (group.first().table.0, proposal.local_percent);
        tracing::info!(table, parts = ranges.len() + 1, local_percent, "a table group has split by load");
        Ok(LoadSplit::Split { ranges, local_percent })
    }

    fn choose_by_load<'g>(
        &self,
        samples: &[CommitSample],
        groups: &'g [TableGroup],
        parts: usize,
    ) -> Result<(&'g TableGroup, Proposal<GroupValue>), NoSplit> {
        if samples.len() < MIN_SAMPLES {
            return Err(NoSplit::FewCommits);
        }
        let group = busiest_group(samples, groups).ok_or(NoSplit::Indivisible)?;
        let commits = footprints(samples, group);
        let proposal = propose(&commits, parts)?;
        let mut loads: BTreeMap<_, usize> = BTreeMap::new();
        for commit in &commits {
            let key = commit.home().and_then(|value| group.first().key_of(value));
            let range = self.db.ranges().find(&key.unwrap_or_else(|| group.first().span().lo));
            *loads.entry(range.map(|range| range.range)).or_default() += 1;
        }
        match loads.into_values().any(|load| load * 100 >= proposal.busiest * MIN_GAIN_PERCENT) {
            true => Ok((group, proposal)),
            false => Err(NoSplit::AlreadyEven),
        }
    }
}

/// The group that has most of the sampled keys.
fn busiest_group<'g>(samples: &[CommitSample], groups: &'g [TableGroup]) -> Option<&'g TableGroup> {
    let mut keys: Vec<&Vec<u8>> = samples.iter().flat_map(|sample| sample.iter()).collect();
    keys.sort_unstable();
    let below = |bound: &Vec<u8>| keys.partition_point(|key| *key < bound);
    groups
        .iter()
        .max_by_key(|group| group.spans().iter().map(|span| below(&span.hi) - below(&span.lo)).sum::<usize>())
}

fn footprints(samples: &[CommitSample], group: &TableGroup) -> Vec<Footprint<GroupValue>> {
    // These rows follow the ones that they refer to.
    let keyless = group.keyless_spans();
    let footprint = |sample: &CommitSample| {
        let keys: Vec<_> = sample.iter().filter(|key| !keyless.contains(key)).collect();
        let mut values: Vec<_> = keys.iter().filter_map(|key| group.value_of(key)).collect();
        values.sort_unstable();
        Footprint { has_others: values.len() < keys.len(), values }
    };
    samples.iter().map(footprint).collect()
}

impl<V: Ord> Footprint<V> {
    /// The value whose part bears the commit's load. `None` sorts first: the lowest part.
    fn home(&self) -> Option<&V> {
        self.values.get(self.values.len() / 2)
    }

    fn is_local(&self, cuts: &[V]) -> bool {
        let lowest = self.values.first().filter(|_| !self.has_others);
        part_of(cuts, lowest) == part_of(cuts, self.values.last())
    }
}

fn part_of<V: Ord>(cuts: &[V], value: Option<&V>) -> usize {
    cuts.partition_point(|cut| Some(cut) <= value)
}

/// Where to split so that `commits`, oldest first, divide evenly over at most `parts` parts.
fn propose<V: Ord + Clone>(commits: &[Footprint<V>], parts: usize) -> Result<Proposal<V>, NoSplit> {
    let values = quantiles(commits, parts);
    let loads = |commits: &[Footprint<V>]| {
        let mut loads = vec![0; values.len() + 1];
        commits.iter().for_each(|commit| loads[part_of(&values, commit.home())] += 1);
        loads
    };
    let busiest: usize = loads(commits).into_iter().max().unwrap_or(0);
    if values.is_empty() || busiest * 100 > commits.len() * MAX_BUSIEST_PERCENT {
        return Err(NoSplit::Indivisible);
    }
    let (older, newer) = commits.split_at(commits.len() / 2);
    if loads(older).into_iter().zip(loads(newer)).any(|(a, b)| a.max(b) > (a.min(b) + 1) * MAX_DRIFT) {
        return Err(NoSplit::MovingLoad);
    }
    let local_percent =
        commits.iter().filter(|commit| commit.is_local(&values)).count() * 100 / commits.len();
    if local_percent < MIN_LOCAL_PERCENT {
        return Err(NoSplit::SpanningCommits { local_percent });
    }
    Ok(Proposal { values, local_percent, busiest })
}

/// The distinct values nearest to the quantiles of the load.
fn quantiles<V: Ord + Clone>(commits: &[Footprint<V>], parts: usize) -> Vec<V> {
    let mut homes: Vec<Option<&V>> = commits.iter().map(Footprint::home).collect();
    homes.sort_unstable();
    let changes: Vec<usize> = (1..homes.len()).filter(|at| homes[at - 1] != homes[*at]).collect();
    let parts = parts.min(homes.len());
    let nearest = |part: usize| changes.iter().min_by_key(|at| at.abs_diff(part * homes.len() / parts));
    let mut values: Vec<V> = (1..parts).filter_map(|part| homes[*nearest(part)?].cloned()).collect();
    values.dedup();
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1,200 commits, which write the values that `values` makes of their number.
    fn proposed(
        parts: usize,
        has_others: bool,
        values: fn(u32) -> Vec<u32>,
    ) -> Result<(Vec<u32>, usize), NoSplit> {
        let commits: Vec<_> = (0..1200).map(|n| Footprint { values: values(n), has_others }).collect();
        propose(&commits, parts).map(|proposal| (proposal.values, proposal.local_percent))
    }

    #[test]
    fn tenants_divide_by_their_load() {
        assert_eq!(proposed(3, false, |n| vec![n % 12]), Ok((vec![4, 8], 100)));
        assert_eq!(proposed(2, false, |n| vec![(n % 12).min(6)]), Ok((vec![6], 100)), "one has half of it");
        assert_eq!(proposed(usize::MAX, false, |n| vec![n % 3]), Ok((vec![1, 2], 100)));
        let some_remote = |n| if n % 10 == 0 { vec![0, 0, 9] } else { vec![n % 10] };
        assert_eq!(proposed(2, false, some_remote), Ok((vec![5], 90)));
    }

    #[test]
    fn no_split_is_proposed_that_would_not_help() {
        assert_eq!(proposed(3, false, |_| vec![7]), Err(NoSplit::Indivisible));
        assert_eq!(
            proposed(3, false, |n| vec![if n % 10 == 0 { n % 100 } else { 55 }]),
            Err(NoSplit::Indivisible)
        );
        assert_eq!(proposed(3, true, |_| vec![]), Err(NoSplit::Indivisible));
        for parts in [0, 1] {
            assert_eq!(proposed(parts, false, |n| vec![n % 12]), Err(NoSplit::Indivisible));
        }
        for parts in [2, 3, 32] {
            assert_eq!(proposed(parts, false, |n| vec![n]), Err(NoSplit::MovingLoad));
        }
        let spanning = |local_percent| Err(NoSplit::SpanningCommits { local_percent });
        assert_eq!(proposed(2, true, |n| vec![n % 12]), spanning(50));
        assert_eq!(proposed(2, false, |n| vec![0, n % 12]), spanning(50));
    }
}
