//! A stable sort by byte strings that lie elsewhere in memory. Comparing them would miss the CPU's cache each time, so it sorts
//! by abbreviated keys: the first eight bytes in which they differ, and then the next eight within each group of ties.

/// Fewer items are compared directly.
const FEW: usize = 24;
/// After so many rounds, the remaining ties are too.
const MAX_ROUNDS: usize = 8;

pub(super) fn by_bytes<'k, T: Copy>(items: &mut [T], key: &impl Fn(&T) -> &'k [u8]) {
    refine(items, key, MAX_ROUNDS);
}

fn refine<'k, T: Copy>(items: &mut [T], key: &impl Fn(&T) -> &'k [u8], rounds: usize) {
    if items.len() < FEW || rounds == 0 {
        return items.sort_by_key(key);
    }
    // Input in key order is common, and so are ties that end with ascending row keys.
    if items.is_sorted_by_key(key) {
        return;
    }
    let common = items.iter().map(key).reduce(common_prefix).map_or(0, <[u8]>::len);
    let mut abbreviated = Vec::from_iter(items.iter().map(|item| (first_word(&key(item)[common..]), *item)));
    abbreviated.sort_by_key(|(word, _)| *word);
    items.iter_mut().zip(&abbreviated).for_each(|(item, (_, sorted))| *item = *sorted);
    let ties = Vec::from_iter(abbreviated.chunk_by(|a, b| a.0 == b.0).map(<[_]>::len));
    drop(abbreviated);
    let mut start = 0;
    for count in ties {
        refine(&mut items[start..start + count], key, rounds - 1);
        start += count;
    }
}

fn common_prefix<'k>(a: &'k [u8], b: &'k [u8]) -> &'k [u8] {
    if b.starts_with(a) { a } else { &a[..a.iter().zip(b).take_while(|(a, b)| a == b).count()] }
}

/// Padded with zeros.
fn first_word(bytes: &[u8]) -> u64 {
    let padded = || std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
    u64::from_be_bytes(bytes.first_chunk().copied().unwrap_or_else(padded))
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    #[test]
    fn it_agrees_with_a_stable_comparison_sort() {
        for seed in 0..40 {
            let mut random = StdRng::seed_from_u64(seed);
            // Mostly zeros: keys have long common prefixes, are prefixes of each other, and repeat.
            let key = |_| {
                Vec::from_iter(
                    (0..random.random_range(0..4 * seed + 2)).map(|_| u8::from(random.random_bool(0.03))),
                )
            };
            let keys = Vec::from_iter((0..2000).map(key));
            let mut sorted = Vec::from_iter(0..keys.len());
            let mut expected = sorted.clone();
            super::by_bytes(&mut sorted, &|at| &keys[*at][..]);
            expected.sort_by_key(|at| &keys[*at]);
            assert_eq!(sorted, expected, "seed {seed}");
        }
    }
}
