//! The numbers of `random()`: after `setseed` those that PostgreSQL's generator gives, xoroshiro128**.

use super::args::{float8, int4, int8, invalid, numeric};
use super::{KernelContext, Table};
use parking_lot::Mutex;
use sql_types::Result;
use sql_types::types::numeric::{BASE, DIGIT_WIDTH};
use sql_types::types::{Datum, Numeric};

/// The generator's state; unset before `setseed`.
#[derive(Debug, Default)]
pub struct Random(Mutex<Option<[u64; 2]>>);

/// A state of the generator. A query that restarts draws the same numbers again.
pub struct RandomMark(Option<[u64; 2]>);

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

    /// Returns what puts the generator back into its present state.
    pub fn mark(&self) -> RandomMark {
        RandomMark(*self.0.lock())
    }

    pub fn back_to(&self, RandomMark(state): RandomMark) {
        *self.0.lock() = state;
    }

    pub fn is_seeded(&self) -> bool {
        self.0.lock().is_some()
    }

    /// The next number, from 0 up to 1.
    pub fn next(&self) -> f64 {
        (self.bits() >> 12) as f64 / (1_u64 << 52) as f64
    }

    /// A uniform number from 0 to `max`, both included.
    pub(crate) fn up_to(&self, max: u64) -> u64 {
        if max == 0 {
            return 0;
        }
        loop {
            let value = self.bits() >> max.leading_zeros();
            if value <= max {
                return value;
            }
        }
    }

    fn bits(&self) -> u64 {
        match &mut *self.0.lock() {
            None => rand::random(),
            Some([first, second]) => {
                let (old, mixed) = (*first, *second ^ *first);
                let value = old.wrapping_mul(5).rotate_left(7).wrapping_mul(9);
                *first = old.rotate_left(24) ^ mixed ^ mixed << 16;
                *second = mixed.rotate_left(37);
                value
            }
        }
    }
}

const EMPTY_RANGE: &str = "lower bound must be less than or equal to upper bound";

fn between(cx: &KernelContext<'_>, min: i64, max: i64) -> Result<i64> {
    if min > max {
        return Err(invalid(EMPTY_RANGE));
    }
    Ok(min.wrapping_add_unsigned(cx.caller.random().up_to(max.abs_diff(min))))
}

/// `random(min, max)` with the larger scale of the two.
fn numeric_between(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (min, max) = (numeric(&args[0])?, numeric(&args[1])?);
    if let Some((which, bound)) = [("lower", min), ("upper", max)].into_iter().find(|(_, it)| !it.is_finite())
    {
        return Err(invalid(format!(
            "{which} bound cannot be {}",
            if bound.is_nan() { "NaN" } else { "infinity" }
        )));
    }
    let length = max.sub(min)?;
    if length.signum() < 0 {
        return Err(invalid(EMPTY_RANGE));
    }
    loop {
        let offset = if length.is_zero() { length.clone() } else { candidate(cx.caller.random(), &length)? };
        if offset.compare(&length).is_le() {
            return min.add(&offset).map(Datum::Numeric);
        }
    }
}

/// A uniform number of the scale of `max`, whose first four digits of base 10000 do not exceed those of `max`.
fn candidate(random: &Random, max: &Numeric) -> Result<Numeric> {
    let (base, scale) = (u64::from(BASE), i32::from(max.scale));
    let fractional = (scale + DIGIT_WIDTH - 1) / DIGIT_WIDTH;
    let count = (max.weight + 1 + fractional) as usize;
    // The last digit is a multiple of this.
    let last_unit = 10_u64.pow((fractional * DIGIT_WIDTH - scale) as u32);
    let draw = |limit: u64, is_last: bool| {
        let unit = if is_last { last_unit } else { 1 };
        random.up_to(limit / unit) * unit
    };
    let leading = count.min(4);
    let limit =
        (0..leading).fold(0, |value, at| value * base + u64::from(max.digits.get(at).copied().unwrap_or(0)));
    let head = draw(limit, leading == count);
    let head = (0..leading as u32).rev().map(|power| head / base.pow(power) % base);
    let tail = (leading..count).map(|at| draw(base - 1, at + 1 == count));
    Numeric::build(false, max.weight, scale, head.chain(tail).map(|digit| digit as u16).collect())
}

/// `random_normal(mean, stddev)`, by the Box-Muller transform.
fn normal(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (first, second) = (1.0 - cx.caller.random().next(), 1.0 - cx.caller.random().next());
    let standard = (-2.0 * first.ln()).sqrt() * (std::f64::consts::TAU * second).sin();
    Ok(Datum::Float8(float8(&args[1])? * standard + float8(&args[0])?))
}

pub(crate) const TABLE: Table = &[
    ("drandom_normal", normal),
    ("int4random", |cx, args| {
        Ok(Datum::Int4(between(cx, int4(&args[0])?.into(), int4(&args[1])?.into())? as i32))
    }),
    ("int8random", |cx, args| between(cx, int8(&args[0])?, int8(&args[1])?).map(Datum::Int8)),
    ("numeric_random", numeric_between),
];
