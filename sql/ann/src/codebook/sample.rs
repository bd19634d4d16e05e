//! A uniform sample of the rows, and the training of a codebook on it.

use super::calibration::Calibration;
use super::space::Space;
use super::tree::Tree;
use crate::random::Random;
use crate::workers::ROWS_PER_TASK;
use crate::{Codebook, Metric, Result, Workers};
use std::fmt;

const MIN_ROWS_PER_LIST: usize = 128;
/// A query scores every centroid. This many lists for each square root of the rows balance that with scanning them.
const LISTS_PER_ROOT: usize = 3;
/// With fewer sampled rows for each list, there are fewer lists. More than the maximum hardly improve the centroids.
const MIN_POINTS_PER_LIST: usize = 16;
const MAX_POINTS_PER_LIST: usize = 80;
/// The sample has room for this many rows under any memory limit.
const MIN_CAPACITY: usize = 16;
/// The bytes that training needs for a sampled row beside its numbers.
const ROW_OVERHEAD: usize = 96;

/// A reservoir of vectors.
pub struct Sample {
    space: Space,
    random: Random,
    capacity: usize,
    offered: usize,
    /// Normalized, and in random order.
    rows: Vec<Vec<f32>>,
}

impl Sample {
    /// The sample and its training take about `max_bytes` at most. The same seed and rows give the same codebook on one processor.
    pub fn new(metric: Metric, dimensions: usize, max_bytes: usize, seed: u64) -> Sample {
        let space = Space::new(metric, seed, vec![0.0; dimensions]);
        // An eighth is left for the centroids.
        let capacity = (max_bytes / 8 * 7 / (4 * space.width() + ROW_OVERHEAD)).max(MIN_CAPACITY);
        Sample { space, random: Random::new(!seed), capacity, offered: 0, rows: vec![] }
    }

    pub fn offer(&mut self, vector: &[f32]) -> Result<()> {
        if !self.space.has_distance(vector)? {
            return Ok(());
        }
        self.offered += 1;
        let slot = self.random.below(self.offered);
        if self.offered <= self.capacity {
            self.rows.push(self.space.normalize(vector));
            self.rows.swap(slot, self.offered - 1);
        } else if let Some(row) = self.rows.get_mut(slot) {
            *row = self.space.normalize(vector);
        }
        Ok(())
    }

    /// A codebook for an index with `rows` rows that are not NULL. An empty sample gives one with a single centroid.
    pub fn train(self, rows: u64, workers: Workers<'_>) -> Result<Codebook> {
        let Sample { mut space, rows: mut sample, .. } = self;
        let wanted = (rows as usize / MIN_ROWS_PER_LIST).min(LISTS_PER_ROOT * rows.isqrt() as usize);
        let lists = wanted.min(sample.len() / MIN_POINTS_PER_LIST).max(1);
        sample.truncate(lists * MAX_POINTS_PER_LIST);
        space.choose_centre(&sample);
        for task in sample.chunks_mut(ROWS_PER_TASK) {
            workers.check()?;
            task.iter_mut().for_each(|row| space.centre_and_rotate(row));
        }

        let points: Vec<&[f32]> = sample.iter().map(Vec::as_slice).collect();
        let (held_out, training) = points.split_at(points.len() / 4);
        let tree = Tree::train(training, space.width(), lists, workers)?;
        let assigned = tree.assign(held_out, workers)?;
        let calibration = Calibration::measure(space.metric, &tree, held_out, &assigned, workers)?;
        Ok(Codebook::new(space, tree, calibration, rows))
    }
}

impl fmt::Debug for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sample").field("offered", &self.offered).finish_non_exhaustive()
    }
}
