//! The inner loops. `scalar` defines their results; `avx2` and `neon` differ from it only in the rounding of floats.
//!
//! The length of every vector is a multiple of [`CHUNK`]. `list` describes the layout of the codes.

#[cfg(target_arch = "x86_64")]
mod avx2;
#[cfg(target_arch = "aarch64")]
mod neon;
mod scalar;

use std::sync::LazyLock;

/// The loops take this many dimensions at a time.
pub(crate) const CHUNK: usize = 32;
/// The 1-bit codes of this many rows are scanned together.
pub(crate) const BLOCK_ROWS: usize = 32;
/// The entries of 256 lookup tables add up within 16 bits.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
const TABLE_BYTES_PER_SUM: usize = 256 * 16;

pub(crate) struct Kernels {
    pub(crate) dot: fn(&[f32], &[f32]) -> f32,
    pub(crate) squared_distance: fn(&[f32], &[f32]) -> f32,
    /// The inner product of a vector and a 4-bit code, whose levels count as 0 to 15.
    pub(crate) dot_levels: fn(&[f32], &[u8]) -> f32,
    /// Takes lookup tables of 16 bytes, and a block's 1-bit codes. Gives each row's sum of the entries that its nibbles select.
    pub(crate) sum_lookups: fn(&[u8], &[u8]) -> [i32; BLOCK_ROWS],
}

/// The fastest that this processor has.
pub(crate) static KERNELS: LazyLock<Kernels> = LazyLock::new(|| {
    #[cfg(target_arch = "x86_64")]
    if let Some(kernels) = avx2::detect() {
        return kernels;
    }
    #[cfg(target_arch = "aarch64")]
    if let Some(kernels) = neon::detect() {
        return kernels;
    }
    scalar::KERNELS
});

/// Starts to load the bytes into the cache.
#[cfg(target_arch = "x86_64")]
#[inline]
pub(crate) fn prefetch(bytes: &[u8]) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    const CACHE_LINE: usize = 64;
    let mut line = bytes.as_ptr().map_addr(|address| address & !(CACHE_LINE - 1));
    while line < bytes.as_ptr_range().end {
        // SAFETY: every x86-64 processor has SSE, and a prefetch accepts any address.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(line.cast()) };
        line = line.wrapping_add(CACHE_LINE);
    }
}

/// Stable Rust has a prefetch only for x86.
#[cfg(not(target_arch = "x86_64"))]
pub(crate) fn prefetch(_: &[u8]) {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn the_processors_kernels_agree_with_the_scalar_ones() {
        let mut random = Random::new(1);
        for width in [32, 64, 96, 384, 1024, 1056, 16_000] {
            let (one, other) = (random.floats(width), random.floats(width));
            let [tables, codes] =
                [(); 2].map(|()| (0..4 * width).map(|_| random.below(256) as u8).collect::<Vec<_>>());
            let [found, expected] = [&*KERNELS, &scalar::KERNELS].map(|kernels| {
                let levels = (kernels.dot_levels)(&one, &codes[..width / 2]);
                [(kernels.dot)(&one, &other), (kernels.squared_distance)(&one, &other), levels]
            });
            for (found, expected) in found.into_iter().zip(expected) {
                assert!((found - expected).abs() < 1e-5 * width as f32, "{width}: {found}, {expected}");
            }
            for tables in [tables, vec![u8::MAX; 4 * width]] {
                assert_eq!(
                    (KERNELS.sum_lookups)(&tables, &codes),
                    (scalar::KERNELS.sum_lookups)(&tables, &codes)
                );
            }
        }
    }
}
