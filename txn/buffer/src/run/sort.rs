//! A stable sort by byte strings that lie elsewhere in memory. Comparing them would miss the CPU's cache each time, so it sorts
//! by abbreviated keys: the first eight bytes in which they differ, and then the next eight within each group of ties.

/// Fewer items are compared directly.
const FEW: usize = 24;
/// After so many rounds, the remaining ties are too.
const MAX_ROUNDS: usize = 8;
/// Items that are worth a thread.
const THREAD_ITEMS: usize = 50_000;

pub(super) fn by_bytes<'k, T: Copy + Send>(items: &mut [T], key: &impl Fn(&T) -> &'k [u8]) {
    refine(items, key, MAX_ROUNDS);
}

fn refine<'k, T: Copy + Send>(items: &mut [T], key: &impl Fn(&T) -> &'k [u8], rounds: usize) {
    if items.len() < FEW || rounds == 0 {
        return items.sort_by_key(key);
    }
    // Input in key order is common, and so are ties that end with ascending row keys.
    if items.is_sorted_by_key(key) {
        return;
    }
    let common = items.iter().map(key).reduce(common_prefix).map_or(0, <[u8]>::len);
    let mut abbreviated = Vec::from_iter(items.iter().map(|item| (first_word(&key(item)[common..]), *item)));
    by_word(&mut abbreviated);
    items.iter_mut().zip(&abbreviated).for_each(|(item, (_, sorted))| *item = *sorted);
    let ties = Vec::from_iter(abbreviated.chunk_by(|a, b| a.0 == b.0).map(<[_]>::len));
    drop(abbreviated);
    let mut start = 0;
    for count in ties {
        refine(&mut items[start..start + count], key, rounds - 1);
        start += count;
    }
}

fn by_word<T: Send>(items: &mut [(u64, T)]) {
    let sort = |items: &mut [(u64, T)]| items.sort_by_key(|(word, _)| *word);
    let threads = storage::cpu::load_threads().min(items.len() / THREAD_ITEMS);
    if threads > 1 {
        let parts = items.chunks_mut(items.len().div_ceil(threads));
        std::thread::scope(|scope| {
            for part in parts {
                // A part that gets no thread is sorted below.
                let _ =
                    std::thread::Builder::new().name("sort".into()).spawn_scoped(scope, move || sort(part));
            }
        });
    }
    // The standard library's sort finds the sorted parts, and only merges them.
    sort(items);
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
            let keys = Vec::from_iter((0..if seed == 5 { 3 * super::THREAD_ITEMS } else { 2000 }).map(key));
            let mut sorted = Vec::from_iter(0..keys.len());
            let mut expected = sorted.clone();
            super::by_bytes(&mut sorted, &|at| &keys[*at][..]);
            expected.sort_by_key(|at| &keys[*at]);
            assert_eq!(sorted, expected, "seed {seed}");
        }
    }
}
