//! How many lists a search must probe.
//!
//! That depends on the share of the rows that it wants: the nearest 10 of a million rows lie about as far out as the nearest one of
//! 100,000. So one curve, measured on a sample, serves every LIMIT, filter and number of rows.

use super::tree::Tree;
use crate::format::{Reader, append_floats};
use crate::rank::{Ranked, lowest};
use crate::{Metric, Result, Workers};
use std::iter::zip;

/// The probed lists hold this share of the true neighbours. The margin above 0.95 is for the errors of the codes and of the sample.
const RECALL: f32 = 0.975;
const QUERIES: usize = 512;
/// These queries share one pass over the points.
const QUERIES_PER_TASK: usize = 16;
/// The curve has a value for 1, 2, 4 … 128 neighbours.
const STEPS: usize = 8;
/// Outside the curve, probes grow with these powers of the neighbours. Both err towards more probes.
const EXPONENT_BELOW: f32 = 0.15;
const EXPONENT_ABOVE: f32 = 0.6;

pub(super) struct Calibration {
    points: u32,
    probes: Vec<f32>,
}

impl Calibration {
    /// Takes points and their lists. The tree must not have been trained on them, since it fits such points better than other rows.
    pub(super) fn measure(
        metric: Metric,
        tree: &Tree,
        points: &[&[f32]],
        lists: &[usize],
        workers: Workers<'_>,
    ) -> Result<Calibration> {
        let queries: Vec<usize> = (0..points.len().min(QUERIES)).collect();
        let tasks: Vec<&[usize]> = queries.chunks(QUERIES_PER_TASK).collect();
        let needed = workers.map(&tasks, 1, |queries| {
            let probes_to_reach = |(&query, neighbours): (&usize, Vec<Ranked>)| -> Vec<usize> {
                let scores = metric.scores(points[query], tree.centroids());
                let mut sorted = Ranked::all(&scores);
                sorted.sort_unstable();
                let probes = |list: usize| sorted.partition_point(|other| other.score() <= scores[list]);
                neighbours.iter().map(|neighbour| probes(lists[neighbour.position()])).collect()
            };
            Ok(zip(*queries, neighbours(metric, points, queries)).map(probes_to_reach).collect::<Vec<_>>())
        })?;
        let probes = (0..STEPS).map(|step| {
            let mut needed: Vec<usize> =
                needed.iter().flatten().flat_map(|query| query.iter().take(1 << step)).copied().collect();
            needed.sort_unstable();
            needed.get((needed.len() as f32 * RECALL) as usize).copied().unwrap_or(tree.lists()) as f32
        });
        Ok(Calibration { points: points.len() as u32, probes: probes.collect() })
    }

    /// The lists to probe for the nearest `share` of the rows.
    pub(super) fn probes(&self, share: f32) -> f32 {
        let step = (share * self.points.max(1) as f32).log2();
        let last = (STEPS - 1) as f32;
        if step <= 0.0 {
            self.probes[0] * (step * EXPONENT_BELOW).exp2()
        } else if step < last {
            let (below, above) = (self.probes[step as usize], self.probes[step as usize + 1]);
            below + (above - below) * step.fract()
        } else {
            self.probes[STEPS - 1] * ((step - last) * EXPONENT_ABOVE).exp2()
        }
    }

    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.points.to_le_bytes());
        append_floats(bytes, &self.probes);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Calibration> {
        Ok(Calibration { points: reader.u32()?, probes: reader.floats(STEPS)? })
    }
}

/// For each of some points, the other points that are nearest, in order.
fn neighbours(metric: Metric, points: &[&[f32]], queries: &[usize]) -> Vec<Vec<Ranked>> {
    const COUNT: usize = 1 << (STEPS - 1);
    let mut found = vec![(f32::INFINITY, vec![]); queries.len()];
    for (position, point) in points.iter().enumerate() {
        let scores = metric.scores(point, queries.iter().map(|&query| points[query]));
        for ((bound, nearest), (&query, score)) in zip(&mut found, zip(queries, scores)) {
            if score < *bound && query != position {
                nearest.push(Ranked::new(score, position));
                if nearest.len() == 2 * COUNT {
                    *bound = nearest.select_nth_unstable(COUNT).1.score();
                    nearest.truncate(COUNT);
                }
            }
        }
    }
    found.iter_mut().map(|(_, nearest)| lowest(nearest, COUNT).to_vec()).collect()
}
