//! Ordering by score.

/// A score and the position of what has it, packed so that they compare as one integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ranked(i64);

impl Ranked {
    #[inline]
    pub(crate) fn new(score: f32, position: usize) -> Ranked {
        Ranked(i64::from(flip_negative(score.to_bits() as i32)) << 32 | i64::from(position as u32))
    }

    #[inline]
    pub(crate) fn score(self) -> f32 {
        f32::from_bits(flip_negative((self.0 >> 32) as i32) as u32)
    }

    #[inline]
    pub(crate) fn position(self) -> usize {
        self.0 as u32 as usize
    }

    pub(crate) fn all(scores: &[f32]) -> Vec<Ranked> {
        scores.iter().enumerate().map(|(position, &score)| Ranked::new(score, position)).collect()
    }
}

/// Makes the bits of floats compare as the floats do, and is its own inverse.
#[inline]
fn flip_negative(bits: i32) -> i32 {
    bits ^ (bits >> 31 & i32::MAX)
}

/// Moves the `count` lowest to the front, and returns them in ascending order.
pub(crate) fn lowest(items: &mut [Ranked], count: usize) -> &[Ranked] {
    let front = if count < items.len() { items.select_nth_unstable(count).0 } else { items };
    front.sort_unstable();
    front
}
