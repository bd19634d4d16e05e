//! RaBitQ codes (Gao and Long, SIGMOD 2024), with one and with four bits a dimension.
//!
//! A row is its centroid `c` plus a residual `r`, and a code is a point `y` of a grid in about the direction of `r`. After a random
//! rotation, `<v, y> |r|² / <r, y>` estimates `<v, r>` without bias, with a standard deviation of `|v| |r| tan(r, y) / √(width - 1)`.
//!
//! A query `q` ranks rows by a score: the squared distance, or the negative inner product. To keep the error small, `v` is only
//! `q - weight * c`. The terms with `c` are computed here, so that one set of lookup tables for `q` serves all lists:
//!
//! `score = the centroid's score + weight * offset + scale * <q, y>`, with a standard deviation of `error * |v|`.

use crate::Metric;
use crate::kernels::{CHUNK, KERNELS};
use std::iter::zip;

/// Level `n` of a 4-bit code stands for `n - MIDDLE_LEVEL`.
pub(crate) const MIDDLE_LEVEL: f32 = 7.5;
/// The distance between 16 levels that fits a normal distribution best, in standard deviations.
const LEVEL_STEP: f32 = 0.335;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Factors {
    pub(crate) offset: f32,
    pub(crate) scale: f32,
    pub(crate) error: f32,
}

impl Factors {
    pub(crate) const BYTES: usize = 12;

    fn new(metric: Metric, centroid: &[f32], residual: &[f32], code: &[f32]) -> Factors {
        let dot = KERNELS.dot;
        let square = dot(residual, residual);
        if square < f32::MIN_POSITIVE {
            return Factors::default();
        }
        let scale = square / dot(residual, code);
        let error = ((scale * scale * dot(code, code) - square).max(0.0) / (code.len() - 1) as f32).sqrt();
        let shift = scale * dot(centroid, code);
        match metric {
            Metric::L2 | Metric::Cosine => {
                Factors { offset: square + 2.0 * shift, scale: -2.0 * scale, error: 2.0 * error }
            }
            Metric::InnerProduct => Factors { offset: shift - dot(centroid, residual), scale: -scale, error },
        }
    }

    pub(crate) fn to_bytes(self) -> [[u8; 4]; 3] {
        [self.offset, self.scale, self.error].map(f32::to_le_bytes)
    }

    #[inline]
    pub(crate) fn from_bytes(bytes: [[u8; 4]; 3]) -> Factors {
        let [offset, scale, error] = bytes.map(f32::from_le_bytes);
        Factors { offset, scale, error }
    }
}

/// Both codes of a row. The default has no dimensions, for a row without a distance.
#[derive(Debug, Default)]
pub(crate) struct Code {
    /// The 4-bit code. The highest bit of each level is the 1-bit code, and stands for 1 or -1.
    pub(crate) levels: Vec<u8>,
    pub(crate) coarse: Factors,
    pub(crate) fine: Factors,
}

impl Code {
    pub(crate) fn new(metric: Metric, centroid: &[f32], point: &[f32]) -> Code {
        let residual: Vec<f32> = zip(point, centroid).map(|(point, centroid)| point - centroid).collect();
        let variance = (KERNELS.dot)(&residual, &residual) / point.len() as f32;
        let per_step = 1.0 / (LEVEL_STEP * variance.max(f32::MIN_POSITIVE).sqrt());
        let levels: Vec<u8> = residual.iter().map(|number| nearest_level(number * per_step)).collect();

        let grid: Vec<f32> = levels.iter().map(|&level| f32::from(level) - MIDDLE_LEVEL).collect();
        let signs: Vec<f32> = grid.iter().map(|&number| 1f32.copysign(number)).collect();
        let pack =
            |chunk: &[u8; CHUNK]| -> [u8; 16] { std::array::from_fn(|at| chunk[at] | chunk[at + 16] << 4) };
        Code {
            levels: levels.as_chunks().0.iter().flat_map(pack).collect(),
            coarse: Factors::new(metric, centroid, &residual, &signs),
            fine: Factors::new(metric, centroid, &residual, &grid),
        }
    }

    /// The 1-bit code, as a nibble for every four dimensions.
    pub(crate) fn signs(&self) -> impl Iterator<Item = u8> {
        self.levels.as_chunks::<16>().0.iter().flat_map(|chunk| {
            std::array::from_fn::<u8, 8, _>(|at| {
                let bits = u32::from_le_bytes(chunk.as_chunks().0[at % 4]) >> (3 + at / 4 * 4) & 0x0101_0101;
                (bits | bits >> 7 | bits >> 14 | bits >> 21) as u8 & 15
            })
        })
    }
}

fn nearest_level(steps: f32) -> u8 {
    round_to_byte((steps + MIDDLE_LEVEL).clamp(0.0, 15.0))
}

/// Rounds a number from 0 to 255. Adding 2²³ leaves it in the lowest bits; unlike a cast, that is vectorized.
#[inline]
pub(crate) fn round_to_byte(number: f32) -> u8 {
    (number + 8_388_608.0).to_bits() as u8
}
