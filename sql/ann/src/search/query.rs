//! A query's estimates of scores, by the formula in `code`.

use crate::Metric;
use crate::code::{Factors, MIDDLE_LEVEL, round_to_byte};
use crate::kernels::{BLOCK_ROWS, KERNELS};
use crate::list::Block;
use std::array::from_fn;

/// The rounding of floats adds as much error as if the query were this share of its length farther from the centroid.
const FLOAT_ERROR: f32 = 1e-4;
/// A centroid with a smaller squared length has no direction.
const MIN_SQUARE: f32 = 1e-20;

/// The bit of each row of a block. A table, because a loop with shifts is not vectorized without AVX2.
static SLOT_BITS: [u32; BLOCK_ROWS] = {
    let (mut bits, mut slot) = ([0; BLOCK_ROWS], 0);
    while slot < BLOCK_ROWS {
        bits[slot] = 1 << slot;
        slot += 1;
    }
    bits
};

#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    pub(super) score: f32,
    /// The standard deviation.
    pub(super) error: f32,
}

impl Estimate {
    /// Whether the score is at least `margin` standard deviations above the threshold.
    #[inline]
    pub(super) fn exceeds(self, threshold: f32, margin: f32) -> bool {
        self.score - margin * self.error >= threshold
    }
}

/// A query's point, prepared for the kernels.
pub(super) struct Query {
    point: Vec<f32>,
    sum: f32,
    square: f32,
    /// For every four dimensions, the inner products with the 16 choices of signs, in steps above the lowest of them.
    tables: Vec<u8>,
    step: f32,
    /// The inner product with a 1-bit code whose entries are all zero.
    lowest: f32,
}

impl Query {
    pub(super) fn new(point: Vec<f32>) -> Query {
        let fours = point.as_chunks::<4>().0;
        let reach = |four: &[f32; 4]| four.iter().map(|number| number.abs()).sum::<f32>();
        let step = (2.0 * fours.iter().map(reach).fold(0.0, f32::max) / 255.0).max(f32::MIN_POSITIVE);
        let table = |four: &[f32; 4]| -> [u8; 16] {
            let [a, b, c, d] = four.map(|number| number / step);
            let (low, high) = ([-a - b, a - b, b - a, a + b], [-c - d, c - d, d - c, c + d]);
            let shift = reach(four) / step;
            from_fn(|signs| round_to_byte((low[signs % 4] + high[signs / 4] + shift).max(0.0)))
        };
        Query {
            sum: point.iter().sum(),
            square: (KERNELS.dot)(&point, &point),
            tables: fours.iter().flat_map(table).collect(),
            step,
            lowest: -fours.iter().map(reach).sum::<f32>(),
            point,
        }
    }

    /// The estimator for the list of a centroid with this score.
    pub(super) fn estimator(&self, metric: Metric, centroid: &[f32], score: f32) -> Estimator<'_> {
        let (weight, rest) = match metric {
            Metric::L2 | Metric::Cosine => (1.0, score),
            // The query's length is arbitrary, so the centroid stands for the query's projection on it.
            Metric::InnerProduct => {
                let square = (KERNELS.dot)(centroid, centroid);
                let weight = if square > MIN_SQUARE { -score / square } else { 0.0 };
                (weight, (self.square + weight * score).max(self.square * f32::EPSILON))
            }
        };
        // Each of the width / 4 lookups has a variance of step² / 12, and `error` is about 0.6 of `scale`.
        let rounding = self.step * self.step * self.point.len() as f32 / 16.0;
        Estimator {
            query: self,
            base: score,
            weight,
            coarse_length: (rest + rounding).sqrt(),
            fine_length: (rest + FLOAT_ERROR * FLOAT_ERROR * self.square).sqrt(),
        }
    }
}

/// Estimates the scores of the rows of one list.
pub(super) struct Estimator<'a> {
    query: &'a Query,
    base: f32,
    weight: f32,
    /// The `|v|` of the formula, raised for the rounding of each kernel.
    coarse_length: f32,
    fine_length: f32,
}

impl Estimator<'_> {
    #[inline]
    fn estimate(&self, factors: Factors, product: f32, length: f32) -> Estimate {
        Estimate {
            score: self.base + (self.weight * factors.offset + factors.scale * product),
            error: factors.error * length,
        }
    }

    #[inline]
    fn lookups(&self, block: &Block<'_>) -> [i32; BLOCK_ROWS] {
        (KERNELS.sum_lookups)(&self.query.tables, block.signs)
    }

    /// By a row's 1-bit code, from its sum of [`Estimator::lookups`].
    #[inline]
    fn coarse(&self, factors: Factors, sum: i32) -> Estimate {
        self.estimate(factors, self.query.lowest + self.query.step * sum as f32, self.coarse_length)
    }

    /// The slots of a block whose 1-bit estimates do not exceed the threshold, in order. Unused slots may be among them.
    pub(super) fn promising(
        &self,
        block: &Block<'_>,
        margin: f32,
        threshold: f32,
    ) -> impl Iterator<Item = usize> + use<> {
        let (sums, mut slots) = (self.lookups(block), 0);
        for (slot, bit) in SLOT_BITS.iter().enumerate() {
            let exceeds = self.coarse(block.factors(slot), sums[slot]).exceeds(threshold, margin);
            slots |= bit & u32::from(exceeds).wrapping_sub(1);
        }
        std::iter::from_fn(move || {
            let slot = slots.trailing_zeros() as usize;
            slots &= slots.checked_sub(1)?;
            Some(slot)
        })
    }

    /// By a row's 4-bit code.
    pub(super) fn fine(&self, (factors, levels): (Factors, &[u8])) -> Estimate {
        let product = (KERNELS.dot_levels)(&self.query.point, levels) - MIDDLE_LEVEL * self.query.sum;
        self.estimate(factors, product, self.fine_length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::List;
    use crate::code::Code;
    use crate::random::Random;

    #[test]
    fn estimates_have_no_bias_and_the_stated_error() {
        const ROWS: usize = 2000;
        let mut random = Random::new(1);
        for metric in [Metric::L2, Metric::InnerProduct] {
            let centroid = random.floats(96);
            let mut near =
                || -> Vec<f32> { centroid.iter().zip(random.floats(96)).map(|(at, by)| at + by).collect() };
            let query = Query::new(near());
            let score = |point: &[f32]| metric.scores(&query.point, [point].into_iter())[0];
            let estimator = query.estimator(metric, &centroid, score(&centroid));
            let (mut list, mut moments) = (List::new(96), [(0.0, 0.0); 2]);
            for row in 0..ROWS {
                let point = near();
                list.push(b"", 0, &Code::new(metric, &centroid, &point));
                let (block, slot) = (list.block(row), row % BLOCK_ROWS);
                let coarse = estimator.coarse(block.factors(slot), estimator.lookups(&block)[slot]);
                for ((mean, variance), estimate) in
                    moments.iter_mut().zip([coarse, estimator.fine(list.fine_code(row))])
                {
                    let deviations = (estimate.score - score(&point)) / estimate.error;
                    *mean += deviations / ROWS as f32;
                    *variance += deviations * deviations / ROWS as f32;
                }
            }
            assert!(
                moments.iter().all(|(mean, variance)| mean.abs() < 0.1 && (0.85..1.15).contains(variance)),
                "{moments:?}"
            );
        }
    }
}
