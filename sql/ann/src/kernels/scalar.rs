//! The kernels for any processor.

use super::{BLOCK_ROWS, CHUNK, Kernels};
use std::iter::zip;

pub(super) const KERNELS: Kernels = Kernels {
    dot: |one, other| zip(one, other).map(|(one, other)| one * other).sum(),
    squared_distance: |one, other| zip(one, other).map(|(one, other)| (one - other) * (one - other)).sum(),
    dot_levels,
    sum_lookups,
};

/// The low nibbles of the bytes, and then the high ones.
fn nibbles(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.iter().map(|byte| byte & 15).chain(bytes.iter().map(|byte| byte >> 4))
}

fn dot_levels(vector: &[f32], code: &[u8]) -> f32 {
    zip(vector, code.chunks(CHUNK / 2).flat_map(nibbles))
        .map(|(number, level)| number * f32::from(level))
        .sum()
}

fn sum_lookups(tables: &[u8], codes: &[u8]) -> [i32; BLOCK_ROWS] {
    let mut sums = [0; BLOCK_ROWS];
    for (table, codes) in zip(tables.chunks(16), codes.chunks(16)) {
        zip(&mut sums, nibbles(codes))
            .for_each(|(sum, nibble)| *sum += i32::from(table[usize::from(nibble)]));
    }
    sums
}
