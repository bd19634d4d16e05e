//! A seeded rotation that spreads any vector evenly over all dimensions, in `width × log(width)` steps.

use crate::random::Random;
use std::f32::consts::FRAC_1_SQRT_2;
use std::iter::zip;

const ROUNDS: usize = 4;

/// A round flips random signs, and applies a Hadamard transform to the longest power of two, alternately at the start and the end.
/// If that leaves dimensions out, it then mixes the two halves.
pub(super) struct Rotation {
    signs: Vec<f32>,
}

impl Rotation {
    pub(super) fn new(width: usize, seed: u64) -> Rotation {
        let mut random = Random::new(seed);
        Rotation { signs: (0..ROUNDS * width).map(|_| [1.0, -1.0][random.below(2)]).collect() }
    }

    pub(super) fn memory(&self) -> usize {
        size_of_val(&*self.signs)
    }

    pub(super) fn apply(&self, point: &mut [f32]) {
        let width = point.len();
        let power = 1 << width.ilog2();
        for (round, signs) in self.signs.chunks(width).enumerate() {
            zip(&mut *point, signs).for_each(|(number, sign)| *number *= sign);
            hadamard(&mut point[round % 2 * (width - power)..][..power]);
            if power < width {
                butterfly(point);
                point.iter_mut().for_each(|number| *number *= FRAC_1_SQRT_2);
            }
        }
    }
}

/// Replaces the halves by their sum and their difference.
#[inline(always)]
fn butterfly(numbers: &mut [f32]) {
    let (low, high) = numbers.split_at_mut(numbers.len() / 2);
    zip(low, high).for_each(|(low, high)| (*low, *high) = (*low + *high, *low - *high));
}

fn hadamard(numbers: &mut [f32]) {
    let scale = (numbers.len() as f32).sqrt().recip();
    // Constant lengths let the compiler unroll the short stages.
    for sixteen in numbers.as_chunks_mut::<16>().0 {
        for four in sixteen.as_chunks_mut().0 {
            let [a, b, c, d] = *four;
            *four = [(a + b) + (c + d), (a - b) + (c - d), (a + b) - (c + d), (a - b) - (c - d)]
                .map(|sum| sum * scale);
        }
        sixteen.as_chunks_mut::<8>().0.iter_mut().for_each(|eight| butterfly(eight));
        butterfly(sixteen);
    }
    for stage in 5..=numbers.len().ilog2() {
        numbers.chunks_exact_mut(1 << stage).for_each(butterfly);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernels::KERNELS;

    #[test]
    fn axes_stay_orthonormal_and_are_spread_out() {
        for width in [32, 96, 384, 992, 1056] {
            let [first, last] = [0, width - 1].map(|axis| {
                let mut point = vec![0.0; width];
                point[axis] = 1.0;
                Rotation::new(width, 7).apply(&mut point);
                assert!(((KERNELS.dot)(&point, &point) - 1.0).abs() < 1e-5);
                assert!(point.iter().all(|number| number.abs() < 5.0 / (width as f32).sqrt()), "{width}");
                point
            });
            assert!((KERNELS.dot)(&first, &last).abs() < 1e-5);
        }
    }
}
