//! From a user's vector to a point: padded with zeros to the kernels' width, normalized for the cosine, centred and rotated.

use super::rotation::Rotation;
use crate::kernels::{CHUNK, KERNELS};
use crate::{Error, Result};
use std::iter::zip;

/// Larger numbers are cut to this, so that no sum of squares overflows.
const MAX_MAGNITUDE: f32 = 1e15;
/// The centre is the median of this many rows. Unlike the mean, it ignores outliers.
const CENTRE_ROWS: usize = 255;

/// The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Metric {
    L2 = 0,
    Cosine = 1,
    InnerProduct = 2,
}

impl Metric {
    /// The score of each point for a query: lower is nearer.
    pub(crate) fn scores<'a>(self, query: &[f32], points: impl Iterator<Item = &'a [f32]>) -> Vec<f32> {
        let (kernel, sign) = match self {
            Metric::L2 | Metric::Cosine => (KERNELS.squared_distance, 1.0),
            Metric::InnerProduct => (KERNELS.dot, -1.0),
        };
        points.map(|point| sign * kernel(query, point)).collect()
    }

    /// The value of SQL's operator.
    pub(crate) fn distance(self, score: f32) -> f32 {
        match self {
            Metric::L2 => score.max(0.0).sqrt(),
            Metric::Cosine => score / 2.0,
            Metric::InnerProduct => score,
        }
    }
}

pub(super) struct Space {
    pub(super) metric: Metric,
    pub(super) dimensions: usize,
    pub(super) seed: u64,
    /// Rounding errors grow with a query's distance from here.
    pub(super) centre: Vec<f32>,
    rotation: Rotation,
}

impl Space {
    pub(super) fn new(metric: Metric, seed: u64, centre: Vec<f32>) -> Space {
        let dimensions = centre.len();
        Space { metric, dimensions, seed, centre, rotation: Rotation::new(width(dimensions), seed) }
    }

    pub(super) fn width(&self) -> usize {
        width(self.dimensions)
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(&*self.centre) + self.rotation.memory()
    }

    /// Whether the vector has a distance from others: a zero vector has no cosine.
    pub(super) fn has_distance(&self, vector: &[f32]) -> Result<bool> {
        if vector.len() != self.dimensions {
            return Err(Error::Dimensions { expected: self.dimensions, found: vector.len() });
        }
        Ok(self.metric != Metric::Cosine || vector.iter().any(|number| *number != 0.0))
    }

    /// The steps that need no centre.
    pub(super) fn normalize(&self, vector: &[f32]) -> Vec<f32> {
        let mut point = vec![0.0; self.width()];
        for (bounded, number) in zip(&mut point, vector) {
            *bounded = if number.abs() < MAX_MAGNITUDE { *number } else { MAX_MAGNITUDE.copysign(*number) };
        }
        if self.metric == Metric::Cosine {
            let scale = (KERNELS.dot)(&point, &point).max(f32::MIN_POSITIVE).sqrt().recip();
            point.iter_mut().for_each(|number| *number *= scale);
        }
        point
    }

    /// Takes normalized vectors in random order. An inner product depends on the origin, which therefore stays the centre.
    pub(super) fn choose_centre(&mut self, rows: &[Vec<f32>]) {
        if self.metric == Metric::InnerProduct || rows.is_empty() {
            return;
        }
        for (axis, centre) in self.centre.iter_mut().enumerate() {
            let mut numbers: Vec<f32> = rows.iter().take(CENTRE_ROWS).map(|row| row[axis]).collect();
            let middle = numbers.len() / 2;
            *centre = *numbers.select_nth_unstable_by(middle, f32::total_cmp).1;
        }
    }

    pub(super) fn centre_and_rotate(&self, normalized: &mut [f32]) {
        zip(&mut *normalized, &self.centre).for_each(|(number, centre)| *number -= centre);
        self.rotation.apply(normalized);
    }

    pub(super) fn point(&self, vector: &[f32]) -> Vec<f32> {
        let mut point = self.normalize(vector);
        self.centre_and_rotate(&mut point);
        point
    }
}

fn width(dimensions: usize) -> usize {
    dimensions.max(1).next_multiple_of(CHUNK)
}
