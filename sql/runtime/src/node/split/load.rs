//! Splits the busiest table groups and indexes into parts of about equal load, if a sample of recent commits predicts a gain.

use super::SqlNode;
use sql_catalog::catalog::{GroupValue, TableGroup};
use sql_types::Result;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use txn::placement::{MIN_GAIN, capacity};
use txn::{CommitSample, SpanSet};

/// With so many samples, a third of the load is known to within about 7 %. They stand for 8 times as many commits.
const MIN_SAMPLES: usize = 400;
/// Only the busiest groups split.
const MAX_GROUPS: usize = 16;
/// The percentage of a group's commits that its busiest part may keep.
const MAX_BUSIEST_PERCENT: usize = 75;
/// A part's load in the older and the newer half of the samples may differ by this factor.
const MAX_DRIFT: usize = 4;
/// These ranges do not merge, so a group's busiest one must have this percentage of the busiest part's load to be split again.
const MIN_UNEVEN_PERCENT: usize = 125;
/// For the same reason, further groups split only if they raise the capacity by this factor.
const MIN_FURTHER_GAIN: f64 = 1.05;

/// What `split_by_load` has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadSplit {
    Split { groups: usize },
    Skipped(NoSplit),
}

/// Why a split would not help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSplit {
    FewCommits,
    /// One value, such as that of a hot row, or tables outside all groups have most of the load.
    Indivisible,
    /// As with a monotonically rising key.
    MovingLoad,
    /// Commits across nodes would cost more than the nodes add.
    NoGain,
    AlreadyEven,
}

impl std::fmt::Display for NoSplit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            NoSplit::FewCommits => "too few commits in the last minute",
            NoSplit::Indivisible => "no value of a table group divides the load",
            NoSplit::MovingLoad => "the load moves from one part to another",
            NoSplit::NoGain => "the parts would not add capacity",
            NoSplit::AlreadyEven => "the ranges already divide the load",
        })
    }
}

/// For each key of a sampled commit, in ascending order: the position of its group and its value. `None`: it is in no group.
type Footprint<V> = Vec<Option<(usize, V)>>;

/// By group, the lowest value of each part but the first, ascending.
type Cuts<V> = BTreeMap<usize, Vec<V>>;

impl SqlNode {
    /// Splits so that the sampled commits, oldest first, divide evenly over so many nodes. Logs the decision. Repeating it under
    /// the same load changes nothing.
    pub async fn split_by_load(&self, samples: &[CommitSample], nodes: usize) -> Result<LoadSplit> {
        let groups = self.busiest_groups(samples);
        let cuts = match self.choose_by_load(samples, &groups, nodes) {
            Ok(cuts) => cuts,
            Err(reason) => {
                tracing::info!(nodes, samples = samples.len(), %reason, "ranges are not split by load");
                return Ok(LoadSplit::Skipped(reason));
            }
        };
        for (at, values) in &cuts {
            let group = &self.with_values(groups[*at].clone(), &txn::lasting().into()).await?;
            for value in values {
                // The first table may have a narrower type than the one that the value came from.
                let member = group.members().iter().find(|member| member.key_of(value).is_some());
                self.split_group(group, member.unwrap_or(group.first()), value).await?;
            }
            let (table, index) = (group.first().table.0, group.first().index.map(|index| index.0));
            tracing::info!(table, index, parts = values.len() + 1, "a table group has split by load");
        }
        Ok(LoadSplit::Split { groups: cuts.len() })
    }

    /// The groups that have most of the sampled keys, the busiest first.
    fn busiest_groups(&self, samples: &[CommitSample]) -> Vec<TableGroup> {
        let mut keys: Vec<&Vec<u8>> = samples.iter().flat_map(|sample| sample.iter()).collect();
        keys.sort_unstable();
        let below = |bound: &Vec<u8>| keys.partition_point(|key| *key < bound);
        let mut groups = self.table_groups();
        groups.extend(self.catalog.all().iter().flat_map(|catalog| TableGroup::of_lone_indexes(catalog)));
        groups.sort_by_cached_key(|group| {
            Reverse(group.spans().iter().map(|span| below(&span.hi) - below(&span.lo)).sum::<usize>())
        });
        groups.truncate(MAX_GROUPS);
        groups
    }

    fn choose_by_load(
        &self,
        samples: &[CommitSample],
        groups: &[TableGroup],
        nodes: usize,
    ) -> Result<Cuts<GroupValue>, NoSplit> {
        if samples.len() < MIN_SAMPLES {
            return Err(NoSplit::FewCommits);
        }
        let commits = footprints(samples, groups);
        let mut cuts = propose(&commits, groups.len(), nodes)?;
        cuts.retain(|at, values| self.is_uneven(&groups[*at], &homes(&commits, *at), values));
        if cuts.is_empty() { Err(NoSplit::AlreadyEven) } else { Ok(cuts) }
    }

    /// Whether a group's present ranges divide its commits much worse than the cuts would.
    fn is_uneven(&self, group: &TableGroup, homes: &[&GroupValue], cuts: &[GroupValue]) -> bool {
        let mut by_range: BTreeMap<_, usize> = BTreeMap::new();
        for home in homes {
            *by_range
                .entry(group.first().key_of(home).and_then(|key| self.db.ranges().id_of(&key)))
                .or_default() += 1;
        }
        let busiest = loads(homes, cuts).into_iter().max().unwrap_or(0);
        by_range.into_values().any(|load| load * 100 >= busiest * MIN_UNEVEN_PERCENT)
    }
}

fn footprints(samples: &[CommitSample], groups: &[TableGroup]) -> Vec<Footprint<GroupValue>> {
    // These rows follow the ones that they refer to.
    let keyless: SpanSet = groups.iter().flat_map(|group| group.keyless_spans().to_vec()).collect();
    let locate =
        |key: &Vec<u8>| groups.iter().enumerate().find_map(|(at, group)| Some((at, group.value_of(key)?)));
    let footprint = |sample: &CommitSample| {
        let mut keys = Vec::from_iter(sample.iter().filter(|key| !keyless.contains(key)).map(locate));
        keys.sort_unstable();
        keys
    };
    samples.iter().map(footprint).collect()
}

/// Divides as many of the busiest groups as give the highest capacity.
fn propose<V: Ord + Clone>(
    commits: &[Footprint<V>],
    groups: usize,
    nodes: usize,
) -> Result<Cuts<V>, NoSplit> {
    let (mut cuts, mut best, mut needed, mut refusal) = (Cuts::new(), None, MIN_GAIN, None);
    for group in 0..groups {
        match divide(&homes(commits, group), nodes) {
            Ok(values) => {
                cuts.insert(group, values);
                let gain = capacity(commits.iter().map(|commit| leaders(commit, &cuts)), nodes);
                if gain >= needed {
                    (best, needed) = (Some(cuts.clone()), gain * MIN_FURTHER_GAIN);
                }
                refusal = Some(NoSplit::NoGain);
            }
            Err(reason) => refusal = refusal.or(Some(reason)),
        }
    }
    best.ok_or(refusal.unwrap_or(NoSplit::Indivisible))
}

/// The leader of each range of a commit, if node n leads part n of each group. The lowest parts stay in one range with all else.
fn leaders<V: Ord>(commit: &Footprint<V>, cuts: &Cuts<V>) -> Vec<usize> {
    let range_of = |key: &Option<(usize, V)>| {
        let (group, value) = key.as_ref()?;
        Some((*group, part_of(cuts.get(group)?, value))).filter(|(_, part)| *part > 0)
    };
    let ranges = BTreeSet::from_iter(commit.iter().map(range_of));
    ranges.into_iter().map(|range| range.map_or(0, |(_, part)| part)).collect()
}

/// For each commit that writes to a group, the value whose part bears its load.
fn homes<V>(commits: &[Footprint<V>], group: usize) -> Vec<&V> {
    let of_group =
        commits.iter().map(|commit| Vec::from_iter(commit.iter().flatten().filter(|(of, _)| *of == group)));
    of_group.filter_map(|keys| keys.get(keys.len() / 2).copied()).map(|(_, value)| value).collect()
}

fn part_of<V: Ord>(cuts: &[V], value: &V) -> usize {
    cuts.partition_point(|cut| cut <= value)
}

/// The number of commits in each part.
fn loads<V: Ord>(homes: &[&V], cuts: &[V]) -> Vec<usize> {
    let mut loads = vec![0; cuts.len() + 1];
    homes.iter().for_each(|home| loads[part_of(cuts, *home)] += 1);
    loads
}

/// Where to split so that a group's commits, oldest first, divide evenly over at most `parts` parts.
fn divide<V: Ord + Clone>(homes: &[&V], parts: usize) -> Result<Vec<V>, NoSplit> {
    let cuts = quantiles(homes.to_vec(), parts);
    if cuts.is_empty()
        || loads(homes, &cuts).into_iter().any(|load| load * 100 > homes.len() * MAX_BUSIEST_PERCENT)
    {
        return Err(NoSplit::Indivisible);
    }
    let (older, newer) = homes.split_at(homes.len() / 2);
    if loads(older, &cuts)
        .into_iter()
        .zip(loads(newer, &cuts))
        .any(|(a, b)| a.max(b) > (a.min(b) + 1) * MAX_DRIFT)
    {
        return Err(NoSplit::MovingLoad);
    }
    Ok(cuts)
}

/// The distinct values nearest to the quantiles of the load.
fn quantiles<V: Ord + Clone>(mut homes: Vec<&V>, parts: usize) -> Vec<V> {
    homes.sort_unstable();
    let changes: Vec<usize> = (1..homes.len()).filter(|at| homes[at - 1] != homes[*at]).collect();
    let parts = parts.min(homes.len());
    let nearest = |part: usize| changes.iter().min_by_key(|at| at.abs_diff(part * homes.len() / parts));
    let mut values: Vec<V> = (1..parts).filter_map(nearest).map(|at| homes[*at].clone()).collect();
    values.dedup();
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1,200 commits, which write the values of one group that `values` makes of their number.
    fn proposed(nodes: usize, has_others: bool, values: fn(u32) -> Vec<u32>) -> Result<Vec<u32>, NoSplit> {
        let keys =
            |n| has_others.then_some(None).into_iter().chain(values(n).into_iter().map(|it| Some((0, it))));
        let commits: Vec<Footprint<u32>> = (0..1200).map(|n| keys(n).collect()).collect();
        propose(&commits, 1, nodes).map(|cuts| cuts[&0].clone())
    }

    #[test]
    fn tenants_divide_by_their_load() {
        assert_eq!(proposed(3, false, |n| vec![n % 12]), Ok(vec![4, 8]));
        assert_eq!(proposed(2, false, |n| vec![(n % 12).min(6)]), Ok(vec![6]), "one has half of it");
        assert_eq!(proposed(usize::MAX, false, |n| vec![n % 3]), Ok(vec![1, 2]));
        let some_remote = |n| if n % 12 == 0 { vec![0, 0, 9] } else { vec![n % 12] };
        assert_eq!(proposed(3, false, some_remote), Ok(vec![4, 8]));
    }

    #[test]
    fn no_split_is_proposed_that_would_not_help() {
        assert_eq!(proposed(3, false, |_| vec![7]), Err(NoSplit::Indivisible));
        assert_eq!(
            proposed(3, false, |n| vec![if n % 10 == 0 { n % 100 } else { 55 }]),
            Err(NoSplit::Indivisible)
        );
        assert_eq!(proposed(3, true, |_| vec![]), Err(NoSplit::Indivisible));
        for nodes in [0, 1] {
            assert_eq!(proposed(nodes, false, |n| vec![n % 12]), Err(NoSplit::Indivisible));
        }
        for nodes in [2, 3, 32] {
            assert_eq!(proposed(nodes, false, |n| vec![n]), Err(NoSplit::MovingLoad));
            assert_eq!(proposed(nodes, true, |n| vec![n % 12]), Err(NoSplit::NoGain));
            assert_eq!(proposed(nodes, false, |n| vec![0, n % 12]), Err(NoSplit::NoGain));
        }
    }
}
