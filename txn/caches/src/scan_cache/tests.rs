use std::collections::BTreeMap;

use rand::prelude::*;

use super::*;

const KEYS: u32 = 2000;

fn key(n: u32) -> Key {
    [&storage::key::table_prefix(7, 0)[..], &n.to_be_bytes()].concat().into()
}

fn index() -> u64 {
    key::hash(key::index_prefix(&key(0)))
}

fn block<'r>(rows: impl Iterator<Item = (&'r u32, &'r Vec<u8>)>) -> KvBlock {
    let mut block = KvBlock::new();
    rows.for_each(|(n, row)| block.push(&key(*n), row));
    block
}

fn between(lo: u32, hi: u32, direction: Direction) -> (Interval, Direction) {
    (Interval { lo: key(lo), hi: key(hi) }, direction)
}

#[test]
fn it_shows_the_newest_rows_or_stops_and_keeps_its_budget() {
    for budget in [30_000, 1 << 20] {
        let (cache, mut random) = (ScanCache::new(budget), StdRng::seed_from_u64(1));
        let (mut model, mut hits) = (BTreeMap::new(), 0);
        for ts in (1..20_000).map(Ts) {
            let lo = random.random_range(0..KEYS);
            let hi = lo + random.random_range(1..150);
            let direction = *[Direction::Forward, Direction::Reverse].choose(&mut random).unwrap();
            let expected = match direction {
                Direction::Forward => block(model.range(lo..hi)),
                Direction::Reverse => block(model.range(lo..hi).rev()),
            };
            let row = vec![ts.0 as u8; random.random_range(0..100)];
            match random.random_range(0..100) {
                0..20 => cache.fill(cache.ticket(index()), between(lo, hi, direction), ts, &expected),
                20..45 => {
                    cache.publish(&key(lo), ts, Some(&row));
                    model.insert(lo, row);
                }
                45..55 => {
                    cache.publish(&key(lo), ts, None);
                    model.remove(&lo);
                }
                55..57 => {
                    cache.invalidate(&key(lo));
                    model.insert(lo, row);
                }
                57 => {
                    cache.forget(&[Span { lo: key(lo).to_vec(), hi: key(hi).to_vec() }]);
                    model.retain(|n, _| !(lo..hi).contains(n));
                }
                _ => {
                    let (mut found, max) = (KvBlock::new(), random.random_range(1..200));
                    let is_all = cache.read(
                        index(),
                        between(lo, hi, direction),
                        ts,
                        |out| out.len() >= max,
                        &mut found,
                    );
                    assert!(
                        found.len() <= max && found.iter().eq(expected.iter().take(found.len())),
                        "{ts:?}"
                    );
                    assert!(!is_all || found.len() == expected.len(), "{ts:?}");
                    hits += usize::from(is_all && !found.is_empty());
                }
            }
            assert!(cache.bytes() <= budget + 3 * page::PAGE_BYTES);
        }
        assert!(hits > 300, "{hits}");
        cache.forget(&[Span { lo: vec![], hi: vec![] }]);
        assert_eq!((cache.bytes(), cache.has_pages(index())), (0, false));
    }
}

#[test]
fn neither_a_late_fill_nor_an_older_snapshot_gets_a_page() {
    let (cache, all) = (ScanCache::new(1 << 20), || between(0, 9, Direction::Forward));
    let is_hit = |ts| cache.read(index(), all(), Ts(ts), |_| false, &mut KvBlock::new());
    let ticket = cache.ticket(index());
    cache.publish(&key(1), Ts(5), None);
    cache.fill(ticket, all(), Ts(4), &KvBlock::new());
    assert!(!is_hit(9));
    cache.fill(cache.ticket(index()), all(), Ts(6), &KvBlock::new());
    assert_eq!([5, 6].map(is_hit), [false, true]);
    cache.publish(&key(1), Ts(8), Some(b"row"));
    cache.publish(&key(2), Ts(7), Some(b"row"));
    assert_eq!([7, 8].map(is_hit), [false, true]);
}
