//! The kernels for x86-64 with AVX2 and FMA.

use super::{BLOCK_ROWS, CHUNK, Kernels, TABLE_BYTES_PER_SUM};
use std::arch::x86_64::*;
use std::iter::zip;
use std::mem::transmute;

pub(super) fn detect() -> Option<Kernels> {
    // SAFETY: the functions are handed out only if the processor has their features.
    (is_x86_feature_detected!("avx2") && is_x86_feature_detected!("fma")).then_some(Kernels {
        dot: |one, other| unsafe { dot(one, other) },
        squared_distance: |one, other| unsafe { squared_distance(one, other) },
        dot_levels: |vector, code| unsafe { dot_levels(vector, code) },
        sum_lookups: |tables, codes| unsafe { sum_lookups(tables, codes) },
    })
}

#[inline(always)]
fn floats(chunk: &[f32; CHUNK]) -> [__m256; 4] {
    // SAFETY: both types are 32 floats.
    unsafe { transmute(*chunk) }
}

#[inline(always)]
fn bytes(chunk: &[u8; 32]) -> __m256i {
    // SAFETY: both types are any 32 bytes.
    unsafe { transmute(*chunk) }
}

#[inline]
#[target_feature(enable = "avx2,fma")]
fn total(sums: [__m256; 4]) -> f32 {
    let eight = _mm256_add_ps(_mm256_add_ps(sums[0], sums[1]), _mm256_add_ps(sums[2], sums[3]));
    let four = _mm_add_ps(_mm256_castps256_ps128(eight), _mm256_extractf128_ps::<1>(eight));
    let two = _mm_add_ps(four, _mm_movehl_ps(four, four));
    _mm_cvtss_f32(_mm_add_ss(two, _mm_movehdup_ps(two)))
}

#[target_feature(enable = "avx2,fma")]
fn dot(one: &[f32], other: &[f32]) -> f32 {
    let mut sums = [_mm256_setzero_ps(); 4];
    for (one, other) in zip(one.as_chunks().0, other.as_chunks().0) {
        for (at, sum) in sums.iter_mut().enumerate() {
            *sum = _mm256_fmadd_ps(floats(one)[at], floats(other)[at], *sum);
        }
    }
    total(sums)
}

#[target_feature(enable = "avx2,fma")]
fn squared_distance(one: &[f32], other: &[f32]) -> f32 {
    let mut sums = [_mm256_setzero_ps(); 4];
    for (one, other) in zip(one.as_chunks().0, other.as_chunks().0) {
        for (at, sum) in sums.iter_mut().enumerate() {
            let difference = _mm256_sub_ps(floats(one)[at], floats(other)[at]);
            *sum = _mm256_fmadd_ps(difference, difference, *sum);
        }
    }
    total(sums)
}

#[target_feature(enable = "avx2,fma")]
fn dot_levels(vector: &[f32], code: &[u8]) -> f32 {
    let mut sums = [_mm256_setzero_ps(); 4];
    for (numbers, code) in zip(vector.as_chunks().0, code.as_chunks::<16>().0) {
        for (at, half) in code.as_chunks().0.iter().enumerate() {
            let both = _mm256_cvtepu8_epi32(_mm_cvtsi64_si128(i64::from_le_bytes(*half)));
            let low = _mm256_cvtepi32_ps(_mm256_and_si256(both, _mm256_set1_epi32(15)));
            let high = _mm256_cvtepi32_ps(_mm256_srli_epi32::<4>(both));
            sums[at] = _mm256_fmadd_ps(floats(numbers)[at], low, sums[at]);
            sums[at + 2] = _mm256_fmadd_ps(floats(numbers)[at + 2], high, sums[at + 2]);
        }
    }
    total(sums)
}

/// A shuffle looks up 16 rows in two tables. Neighbouring rows are added as one 16-bit number, and the odd rows also alone,
/// which is cheaper than widening each byte.
#[target_feature(enable = "avx2,fma")]
fn sum_lookups(tables: &[u8], codes: &[u8]) -> [i32; BLOCK_ROWS] {
    let zero = _mm256_setzero_si256();
    let add_lanes = |sums| _mm_add_epi16(_mm256_castsi256_si128(sums), _mm256_extracti128_si256::<1>(sums));
    let mut sums = [[zero; 2]; 2];
    for (tables, codes) in zip(tables.chunks(TABLE_BYTES_PER_SUM), codes.chunks(TABLE_BYTES_PER_SUM)) {
        let (mut pairs, mut odd) = ([zero; 2], [zero; 2]);
        for (tables, codes) in zip(tables.as_chunks().0, codes.as_chunks().0) {
            let nibbles = [bytes(codes), _mm256_srli_epi16::<4>(bytes(codes))];
            for half in 0..2 {
                let entries =
                    _mm256_shuffle_epi8(bytes(tables), _mm256_and_si256(nibbles[half], _mm256_set1_epi8(15)));
                pairs[half] = _mm256_add_epi16(pairs[half], entries);
                odd[half] = _mm256_add_epi16(odd[half], _mm256_srli_epi16::<8>(entries));
            }
        }
        for (half, sums) in sums.iter_mut().enumerate() {
            let odd = add_lanes(odd[half]);
            let even = _mm_sub_epi16(add_lanes(pairs[half]), _mm_slli_epi16::<8>(odd));
            sums[0] = _mm256_add_epi32(sums[0], _mm256_cvtepu16_epi32(_mm_unpacklo_epi16(even, odd)));
            sums[1] = _mm256_add_epi32(sums[1], _mm256_cvtepu16_epi32(_mm_unpackhi_epi16(even, odd)));
        }
    }
    // SAFETY: both types are 32 integers.
    unsafe { transmute(sums) }
}
