//! The numbers of `random()`: after `setseed` those that PostgreSQL's generator gives, xoroshiro128**.

use parking_lot::Mutex;

/// The generator's state; unset before `setseed`.
#[derive(Debug, Default)]
pub struct Random(Mutex<Option<[u64; 2]>>);

impl Random {
    /// `seed` lies between -1 and 1.
    pub fn seed(&self, seed: f64) {
        let mut state = (((1_u64 << 52) - 1) as f64 * seed) as i64 as u64;
        let mut next = || {
            state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
            mixed ^ mixed >> 31
        };
        *self.0.lock() = Some([next(), next()]);
    }

    pub fn is_seeded(&self) -> bool {
        self.0.lock().is_some()
    }

    /// The next number, from 0 up to 1.
    pub fn next(&self) -> f64 {
        match &mut *self.0.lock() {
            None => rand::random(),
            Some([first, second]) => {
                let (old, mixed) = (*first, *second ^ *first);
                let value = old.wrapping_mul(5).rotate_left(7).wrapping_mul(9);
                *first = old.rotate_left(24) ^ mixed ^ mixed << 16;
                *second = mixed.rotate_left(37);
                (value >> 12) as f64 / (1_u64 << 52) as f64
            }
        }
    }
}
