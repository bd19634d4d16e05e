use super::*;
use txn_keys::Key;

fn version(ts: u64) -> Newest {
    Newest { ts: Ts(ts), tag: TxnTag(ts), row: Some(Value::from(ts.to_string())) }
}

fn key(n: u32) -> Key {
    Key::from(n.to_be_bytes().to_vec())
}

#[test]
fn a_late_fill_never_hides_a_newer_commit() {
    let cache = RowCache::new(1 << 20);
    let (k, h) = (key(1), key::hash(&key(1)));
    let ticket = cache.ticket(h);
    cache.publish(&k, version(7).version(), true);
    cache.invalidate(&k);
    cache.fill(h, &k, ticket, &version(5));
    assert_eq!(cache.get(h, &k), None, "the fill's snapshot is older than the publication");
    cache.fill(h, &k, cache.ticket(h), &version(7));
    assert_eq!(cache.get(h, &k), Some(version(7)));
    let ticket = cache.ticket(h);
    cache.forget(&[Span { lo: vec![], hi: vec![] }]);
    cache.fill(h, &k, ticket, &version(7));
    assert_eq!(cache.get(h, &k), None);
}

#[test]
fn forgetting_a_span_spares_other_keys_and_later_versions() {
    let cache = RowCache::new(1 << 20);
    let found = |n| cache.get(key::hash(&key(n)), &key(n)).map(|newest| newest.ts.0);
    (0..5).for_each(|n| cache.publish(&key(n), version(1).version(), true));
    cache.forget(&[Span { lo: key(1).to_vec(), hi: key(4).to_vec() }]);
    cache.publish(&key(2), version(2).version(), true);
    cache.forget(&[Span { lo: key(9).to_vec(), hi: vec![] }]);
    for _ in 0..2 {
        assert_eq!([0, 1, 2, 3, 4].map(found), [Some(1), None, Some(2), None, Some(1)]);
    }
}

#[test]
fn a_publication_replaces_and_a_large_one_only_refreshes() {
    let cache = RowCache::new(1 << 20);
    let (k, h) = (key(1), key::hash(&key(1)));
    cache.publish(&k, version(3).version(), false);
    assert_eq!(cache.get(h, &k), None);
    cache.publish(&k, version(4).version(), true);
    cache.publish(&k, version(5).version(), false);
    assert_eq!(cache.get(h, &k), Some(version(5)));
}

#[test]
fn bytes_stay_within_the_budget_and_hot_keys_stay() {
    let cache = RowCache::new(1 << 20);
    let (hot, h) = (key(u32::MAX), key::hash(&key(u32::MAX)));
    cache.publish(&hot, version(1).version(), true);
    for n in 0..50_000 {
        cache.publish(&key(n), version(2).version(), true);
        assert!(cache.get(h, &hot).is_some());
    }
    assert!((900 << 10..=1 << 20).contains(&cache.bytes()), "{}", cache.bytes());
}

#[test]
fn without_a_budget_nothing_is_cached() {
    let cache = RowCache::new(0);
    cache.publish(&key(1), version(1).version(), true);
    assert_eq!(cache.get(key::hash(&key(1)), &key(1)), None);
}
