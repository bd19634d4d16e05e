//! The sums that distances are made of, in one pass over two stored vectors.
//!
//! Every processor adds in the same order, without fused multiply-add: a distance can be stored in an index, and replicas must
//! agree on it. Number `i` goes to accumulator `i % 8`; the accumulators are added from the left, and then the incomplete last block.

use sql_types::types::vector::{Number, numbers};

const LANES: usize = 8;

type Block = [f32; LANES];

/// For each of the `K` terms that a pair of numbers gives, the sum over all pairs. The vectors have the same length.
pub(super) fn sums<N: Number, const K: usize>(
    vectors: [&[u8]; 2],
    terms: impl Fn(f32, f32) -> [f32; K],
) -> [f32; K] {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") && is_x86_feature_detected!("f16c") {
        // SAFETY: the processor has both features.
        return unsafe { avx2::sums::<N, K>(vectors, terms) };
    }
    #[cfg(target_arch = "aarch64")]
    if std::arch::is_aarch64_feature_detected!("neon") {
        // SAFETY: the processor has the feature.
        return unsafe { neon::sums::<N, K>(vectors, terms) };
    }
    accumulate::<N, K>(vectors, decode::<N>, terms)
}

#[inline(always)]
fn decode<N: Number>(block: &[u8]) -> Block {
    std::array::from_fn(|lane| N::from_stored(&block[lane * N::BYTES..][..N::BYTES]).wide())
}

/// Inlined, so that it is vectorized with its caller's instruction set.
#[inline(always)]
fn accumulate<N: Number, const K: usize>(
    [one, other]: [&[u8]; 2],
    decode: impl Fn(&[u8]) -> Block,
    terms: impl Fn(f32, f32) -> [f32; K],
) -> [f32; K] {
    let (ones, others) = (one.chunks_exact(LANES * N::BYTES), other.chunks_exact(LANES * N::BYTES));
    let (mut lanes, mut rest) = ([[0.0f32; LANES]; K], [0.0f32; K]);
    for (one, other) in numbers::<N>(ones.remainder()).zip(numbers::<N>(others.remainder())) {
        rest.iter_mut().zip(terms(one, other)).for_each(|(sum, term)| *sum += term);
    }
    for (one, other) in ones.zip(others) {
        let (one, other) = (decode(one), decode(other));
        for (term, sums) in lanes.iter_mut().enumerate() {
            for (lane, sum) in sums.iter_mut().enumerate() {
                *sum += terms(one[lane], other[lane])[term];
            }
        }
    }
    // Otherwise the compiler groups the loop by term, as this reduction does, and leaves most lanes empty.
    let lanes = std::hint::black_box(lanes);
    std::array::from_fn(|term| lanes[term].iter().sum::<f32>() + rest[term])
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use super::{Block, LANES, Number, accumulate};
    use std::arch::x86_64::*;

    /// In a column the next vectors follow, and the processor does not prefetch across pages by itself.
    const PREFETCH_BYTES: usize = 2048;

    #[target_feature(enable = "avx2,f16c")]
    pub(super) fn sums<N: Number, const K: usize>(
        vectors: [&[u8]; 2],
        terms: impl Fn(f32, f32) -> [f32; K],
    ) -> [f32; K] {
        let decode = |block: &[u8]| {
            _mm_prefetch::<_MM_HINT_T0>(block.as_ptr().wrapping_add(PREFETCH_BYTES).cast());
            let numbers = if N::BYTES == 2 { halves(block) } else { singles(block) };
            // SAFETY: both types are eight floats.
            unsafe { std::mem::transmute::<__m256, Block>(numbers) }
        };
        accumulate::<N, K>(vectors, decode, terms)
    }

    #[inline]
    #[target_feature(enable = "avx2,f16c")]
    fn singles(block: &[u8]) -> __m256 {
        let swap = _mm_setr_epi8(3, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12);
        // SAFETY: the slice has the 32 bytes, and the load needs no alignment.
        let stored = unsafe { _mm256_loadu_si256(block[..4 * LANES].as_ptr().cast()) };
        let bits = _mm256_shuffle_epi8(stored, _mm256_broadcastsi128_si256(swap));
        let is_negative = _mm256_cmpgt_epi32(bits, _mm256_set1_epi32(-1));
        _mm256_castsi256_ps(_mm256_xor_si256(bits, _mm256_or_si256(is_negative, _mm256_set1_epi32(i32::MIN))))
    }

    #[inline]
    #[target_feature(enable = "avx2,f16c")]
    fn halves(block: &[u8]) -> __m256 {
        let swap = _mm_setr_epi8(1, 0, 3, 2, 5, 4, 7, 6, 9, 8, 11, 10, 13, 12, 15, 14);
        // SAFETY: the slice has the 16 bytes, and the load needs no alignment.
        let bits = _mm_shuffle_epi8(unsafe { _mm_loadu_si128(block[..2 * LANES].as_ptr().cast()) }, swap);
        let is_negative = _mm_cmpgt_epi16(bits, _mm_set1_epi16(-1));
        _mm256_cvtph_ps(_mm_xor_si128(bits, _mm_or_si128(is_negative, _mm_set1_epi16(i16::MIN))))
    }
}

#[cfg(target_arch = "aarch64")]
mod neon {
    use super::{Block, Number, accumulate};
    use std::arch::aarch64::*;

    #[target_feature(enable = "neon")]
    pub(super) fn sums<N: Number, const K: usize>(
        vectors: [&[u8]; 2],
        terms: impl Fn(f32, f32) -> [f32; K],
    ) -> [f32; K] {
        let decode = |block: &[u8]| {
            let numbers = if N::BYTES == 2 { halves(block) } else { [singles(block), singles(&block[16..])] };
            // SAFETY: both types are eight floats.
            unsafe { std::mem::transmute::<[float32x4_t; 2], Block>(numbers) }
        };
        accumulate::<N, K>(vectors, decode, terms)
    }

    #[inline]
    #[target_feature(enable = "neon")]
    fn load(bytes: &[u8]) -> uint8x16_t {
        // SAFETY: the slice has the 16 bytes, and the load needs no alignment.
        unsafe { vld1q_u8(bytes[..16].as_ptr()) }
    }

    #[inline]
    #[target_feature(enable = "neon")]
    fn singles(bytes: &[u8]) -> float32x4_t {
        let (bits, sign) = (vreinterpretq_u32_u8(vrev32q_u8(load(bytes))), vdupq_n_u32(1 << 31));
        vreinterpretq_f32_u32(veorq_u32(bits, vorrq_u32(vcltq_u32(bits, sign), sign)))
    }

    #[inline]
    #[target_feature(enable = "neon")]
    fn halves(block: &[u8]) -> [float32x4_t; 2] {
        let (bits, sign) = (vreinterpretq_u16_u8(vrev16q_u8(load(block))), vdupq_n_u16(1 << 15));
        let bits = veorq_u16(bits, vorrq_u16(vcltq_u16(bits, sign), sign));
        [vget_low_u16(bits), vget_high_u16(bits)].map(|four| vcvt_f32_f16(vreinterpret_f16_u16(four)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both signs, zero, and magnitudes down to the subnormal ones of 16 bits.
    fn vector<N: Number>(length: usize, seed: f32) -> Vec<u8> {
        let mut bytes = vec![];
        (0..length).for_each(|at| N::near((at as f32 * seed).sin().powi(9) * 100.0).push_stored(&mut bytes));
        bytes
    }

    fn check<N: Number>(length: usize) {
        let (one, other) = (vector::<N>(length, 1.7), vector::<N>(length, 0.3));
        let terms = |one: f32, other: f32| [one * other, (one - other).abs(), other];
        let expected = [0, 1, 2].map(|term| {
            let mut sums = [0.0f32; LANES + 1];
            for (at, (one, other)) in numbers::<N>(&one).zip(numbers::<N>(&other)).enumerate() {
                sums[if at < length - length % LANES { at % LANES } else { LANES }] +=
                    terms(one, other)[term];
            }
            sums.iter().sum::<f32>()
        });
        assert_eq!(sums::<N, 3>([&one, &other], terms), expected, "{length}");
        assert_eq!(accumulate::<N, 3>([&one, &other], decode::<N>, terms), expected, "{length}");
    }

    #[test]
    fn every_kernel_gives_exactly_the_scalar_sums() {
        for length in (1..70).chain([384, 16_000]) {
            check::<f32>(length);
            check::<half::f16>(length);
        }
    }
}
