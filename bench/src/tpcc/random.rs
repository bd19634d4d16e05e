//! What the specification draws at random (clauses 2.1.6 and 4.3.2).

use rand::RngExt;
use rand::rngs::StdRng;

/// The syllables of last names.
const SYLLABLES: [&str; 10] =
    ["BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"];
const LETTERS: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// The constant C of last names while loading and while running: their distance must lie in 65..=119 and be neither 96
/// nor 112.
pub const LAST_NAME_LOAD: i32 = 123;
pub const LAST_NAME_RUN: i32 = 208;
const CUSTOMER: i32 = 259;
const ITEM: i32 = 4711;

/// Non-uniform: some values come up much more often than others. `a` is a power of 2 less 1.
fn nurand(random: &mut StdRng, a: i32, c: i32, last: i32) -> i32 {
    ((random.random_range(0..=a) | random.random_range(1..=last)) + c) % last + 1
}

/// A customer's number in its district.
pub fn customer(random: &mut StdRng, customers: i32) -> i32 {
    nurand(random, 1023, CUSTOMER, customers)
}

/// An item.
pub fn item(random: &mut StdRng, items: i32) -> i32 {
    nurand(random, 8191, ITEM, items)
}

/// A last name that some customer has; `c` is [`LAST_NAME_LOAD`] or [`LAST_NAME_RUN`].
pub fn last_name(random: &mut StdRng, c: i32, customers: i32) -> String {
    name(nurand(random, 255, c, customers.min(1000)) - 1)
}

/// The last name with a number below 1000.
pub fn name(number: i32) -> String {
    let syllable = |digit: i32| SYLLABLES[usize::try_from(digit % 10).unwrap_or_default()];
    [number / 100, number / 10, number].map(syllable).concat()
}

/// Letters and digits, of a length in the range.
pub fn text(random: &mut StdRng, min: usize, max: usize) -> String {
    let length = random.random_range(min..=max);
    (0..length).map(|_| char::from(LETTERS[random.random_range(0..LETTERS.len())])).collect()
}

/// Digits.
pub fn digits(random: &mut StdRng, length: usize) -> String {
    (0..length).map(|_| char::from(LETTERS[random.random_range(0..10)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    #[test]
    fn names_are_made_of_three_syllables() {
        assert_eq!((name(371).as_str(), name(40).as_str()), ("PRICALLYOUGHT", "BARPRESBAR"));
    }

    #[test]
    fn draws_stay_in_their_range_and_prefer_some() {
        let random = &mut StdRng::seed_from_u64(1);
        let mut counts = vec![0; 3001];
        (0..300_000).for_each(|_| counts[usize::try_from(customer(random, 3000)).expect("positive")] += 1);
        assert_eq!(counts[0], 0);
        assert!(counts.iter().max() > Some(&300), "uniform draws would give each about 100");
    }
}
