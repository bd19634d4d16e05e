//! The kernels for 64-bit Arm.

use super::{BLOCK_ROWS, CHUNK, Kernels, TABLE_BYTES_PER_SUM};
use std::arch::aarch64::*;
use std::iter::zip;
use std::mem::transmute;

pub(super) fn detect() -> Option<Kernels> {
    // SAFETY: the functions are handed out only if the processor has their feature.
    std::arch::is_aarch64_feature_detected!("neon").then_some(Kernels {
        dot: |one, other| unsafe { dot(one, other) },
        squared_distance: |one, other| unsafe { squared_distance(one, other) },
        dot_levels: |vector, code| unsafe { dot_levels(vector, code) },
        sum_lookups: |tables, codes| unsafe { sum_lookups(tables, codes) },
    })
}

#[inline(always)]
fn floats(chunk: &[f32; CHUNK]) -> [float32x4_t; 8] {
    // SAFETY: both types are 32 floats.
    unsafe { transmute(*chunk) }
}

#[inline(always)]
fn bytes(chunk: &[u8; 16]) -> uint8x16_t {
    // SAFETY: both types are any 16 bytes.
    unsafe { transmute(*chunk) }
}

#[inline]
#[target_feature(enable = "neon")]
fn nibbles(chunk: &[u8; 16]) -> [uint8x16_t; 2] {
    [vandq_u8(bytes(chunk), vdupq_n_u8(15)), vshrq_n_u8::<4>(bytes(chunk))]
}

#[inline]
#[target_feature(enable = "neon")]
fn total(sums: [float32x4_t; 8]) -> f32 {
    let [a, b, c, d] = std::array::from_fn(|at| vaddq_f32(sums[at], sums[at + 4]));
    vaddvq_f32(vaddq_f32(vaddq_f32(a, b), vaddq_f32(c, d)))
}

#[target_feature(enable = "neon")]
fn dot(one: &[f32], other: &[f32]) -> f32 {
    let mut sums = [vdupq_n_f32(0.0); 8];
    for (one, other) in zip(one.as_chunks().0, other.as_chunks().0) {
        for (at, sum) in sums.iter_mut().enumerate() {
            *sum = vfmaq_f32(*sum, floats(one)[at], floats(other)[at]);
        }
    }
    total(sums)
}

#[target_feature(enable = "neon")]
fn squared_distance(one: &[f32], other: &[f32]) -> f32 {
    let mut sums = [vdupq_n_f32(0.0); 8];
    for (one, other) in zip(one.as_chunks().0, other.as_chunks().0) {
        for (at, sum) in sums.iter_mut().enumerate() {
            let difference = vsubq_f32(floats(one)[at], floats(other)[at]);
            *sum = vfmaq_f32(*sum, difference, difference);
        }
    }
    total(sums)
}

#[target_feature(enable = "neon")]
fn dot_levels(vector: &[f32], code: &[u8]) -> f32 {
    let mut sums = [vdupq_n_f32(0.0); 8];
    for (numbers, code) in zip(vector.as_chunks().0, code.as_chunks().0) {
        let levels = nibbles(code).map(|levels| [vmovl_u8(vget_low_u8(levels)), vmovl_high_u8(levels)]);
        for (at, sum) in sums.iter_mut().enumerate() {
            let eight = levels.as_flattened()[at / 2];
            let four = if at % 2 == 0 { vmovl_u16(vget_low_u16(eight)) } else { vmovl_high_u16(eight) };
            *sum = vfmaq_f32(*sum, floats(numbers)[at], vcvtq_f32_u32(four));
        }
    }
    total(sums)
}

#[target_feature(enable = "neon")]
fn sum_lookups(tables: &[u8], codes: &[u8]) -> [i32; BLOCK_ROWS] {
    let mut sums = [[vdupq_n_u32(0); 2]; 4];
    for (tables, codes) in zip(tables.chunks(TABLE_BYTES_PER_SUM), codes.chunks(TABLE_BYTES_PER_SUM)) {
        let mut narrow = [[vdupq_n_u16(0); 2]; 2];
        for (table, codes) in zip(tables.as_chunks().0, codes.as_chunks().0) {
            for (sums, nibbles) in zip(&mut narrow, nibbles(codes)) {
                let entries = vqtbl1q_u8(bytes(table), nibbles);
                *sums = [vaddw_u8(sums[0], vget_low_u8(entries)), vaddw_high_u8(sums[1], entries)];
            }
        }
        for (sums, &narrow) in zip(&mut sums, narrow.as_flattened()) {
            *sums = [vaddw_u16(sums[0], vget_low_u16(narrow)), vaddw_high_u16(sums[1], narrow)];
        }
    }
    // SAFETY: both types are 32 integers.
    unsafe { transmute(sums) }
}
