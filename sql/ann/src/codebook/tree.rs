//! A k-means tree of two levels: branches, and below each the centroids of some lists. It finds a row's list in about `√lists` steps.

use super::kmeans;
use crate::format::{Reader, append_floats};
use crate::rank::{Ranked, lowest};
use crate::workers::ROWS_PER_TASK;
use crate::{Error, Metric, Result, Workers};
use std::iter::zip;
use std::slice::ChunksExact;

/// A row looks for its list below this many branches.
const BEAM: usize = 6;
/// The branches are trained on this many points each.
const POINTS_PER_BRANCH: usize = 256;
/// Iterations over the whole tree, which let lists cross the borders of their branches.
const JOINT_ITERATIONS: usize = 2;

pub(super) struct Tree {
    width: usize,
    branches: Vec<f32>,
    /// The first list of each branch, and then the number of lists. Strictly ascending from 0.
    starts: Vec<usize>,
    centroids: Vec<f32>,
}

impl Tree {
    /// A tree with about `lists` lists, and at least one, for points in random order.
    pub(super) fn train(points: &[&[f32]], width: usize, lists: usize, workers: Workers<'_>) -> Result<Tree> {
        if points.is_empty() {
            return Ok(Tree {
                width,
                branches: vec![0.0; width],
                starts: vec![0, 1],
                centroids: vec![0.0; width],
            });
        }
        let count = lists.isqrt();
        let branches =
            kmeans::cluster(&points[..points.len().min(count * POINTS_PER_BRANCH)], count, workers)?;
        let mut members: Vec<_> = branches.chunks(width).map(|branch| (branch, vec![])).collect();
        for (point, branch) in zip(points, kmeans::assign(points, &branches, workers)?) {
            members[branch].1.push(*point);
        }
        members.retain(|(_, members)| !members.is_empty());
        let leaves = workers.map(&members, 1, |(_, members)| {
            kmeans::cluster(
                members,
                (lists * members.len()).div_ceil(points.len()),
                Workers { threads: 1, ..workers },
            )
        })?;

        let mut tree = Tree { width, branches: vec![], starts: vec![0], centroids: leaves.concat() };
        for ((branch, _), centroids) in zip(members, leaves) {
            tree.branches.extend(branch);
            tree.starts.push(tree.lists() + centroids.len() / width);
        }
        for _ in 0..JOINT_ITERATIONS {
            let lists = tree.assign(points, workers)?;
            kmeans::move_to_means(&mut tree.centroids, points, &lists);
        }
        Ok(tree)
    }

    pub(super) fn lists(&self) -> usize {
        self.starts[self.starts.len() - 1]
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(&*self.branches) + size_of_val(&*self.starts) + size_of_val(&*self.centroids)
    }

    pub(super) fn centroid(&self, list: usize) -> &[f32] {
        &self.centroids[list * self.width..][..self.width]
    }

    pub(super) fn centroids(&self) -> ChunksExact<'_, f32> {
        self.centroids.chunks_exact(self.width)
    }

    pub(super) fn list_of(&self, point: &[f32]) -> usize {
        let mut branches = Ranked::all(&Metric::L2.scores(point, self.branches.chunks_exact(self.width)));
        let nearest_below = |branch: &Ranked| {
            let (start, end) = (self.starts[branch.position()], self.starts[branch.position() + 1]);
            let nearest = kmeans::nearest(point, &self.centroids[start * self.width..end * self.width]);
            Ranked::new(nearest.score(), start + nearest.position())
        };
        lowest(&mut branches, BEAM).iter().map(nearest_below).min().expect("there is a branch").position()
    }

    pub(super) fn assign(&self, points: &[&[f32]], workers: Workers<'_>) -> Result<Vec<usize>> {
        workers.map(points, ROWS_PER_TASK, |point| Ok(self.list_of(point)))
    }

    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        let ends = &self.starts[1..];
        bytes.extend([ends.len()].iter().chain(ends).flat_map(|&number| (number as u32).to_le_bytes()));
        append_floats(bytes, &self.branches);
        append_floats(bytes, &self.centroids);
    }

    pub(super) fn read(reader: &mut Reader<'_>, width: usize) -> Result<Tree> {
        let (count, mut starts) = (reader.u32()? as usize, vec![0]);
        for _ in 0..count {
            starts.push(reader.u32()? as usize);
        }
        if count == 0 || !starts.is_sorted_by(|start, end| start < end) {
            return Err(Error::Corrupt("a branch has no list"));
        }
        let (branches, centroids) = (reader.floats(count * width)?, reader.floats(starts[count] * width)?);
        Ok(Tree { width, branches, starts, centroids })
    }
}
