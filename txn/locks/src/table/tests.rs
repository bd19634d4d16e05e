use super::*;
use lock_modes::LockMode::Update;

fn key(text: &'static str) -> Key {
    Key::copy_from_slice(text.as_bytes())
}

fn hold(table: &LockTable, txn: u64, k: &'static str) {
    table.try_acquire(TxnId(txn), &key(k), Update.into()).unwrap();
}

fn wait(table: &LockTable, txn: u64, k: &'static str) -> Result<Acquired, Deadlock> {
    table.acquire(TxnId(txn), &key(k), Update.into())
}

#[test]
fn the_wait_that_closes_a_ring_fails_and_names_it() {
    let table = LockTable::default();
    for (txn, k) in [(1, "a"), (2, "b"), (3, "c")] {
        table.enter_session(TxnId(txn), txn * 10);
        hold(&table, txn, k);
    }
    let first = wait(&table, 1, "b").unwrap();
    let second = wait(&table, 2, "c").unwrap();
    assert!(matches!((&first, &second), (Acquired::Later(_), Acquired::Later(_))));
    let Err(Deadlock(cycle)) = wait(&table, 3, "a") else { panic!("a ring of three") };
    let edges: Vec<_> = cycle.iter().map(|edge| (edge.waiter, edge.holder, edge.key.clone())).collect();
    assert_eq!(edges, [(30, 10, key("a")), (10, 20, key("b")), (20, 30, key("c"))]);
    assert_eq!(table.waiting(), 2, "the victim does not wait");
    assert_eq!((table.blockers_of(10), table.blockers_of(30)), (vec![20], vec![]));
    table.release(TxnId(3), &key("c"), Modes::NONE);
    let Acquired::Later(mut granted) = second else { panic!() };
    assert!(granted.try_recv().is_ok());
}

#[test]
fn a_wait_for_a_large_transaction_is_an_edge_too() {
    let table = LockTable::default();
    hold(&table, 1, "a");
    table.begin_wait(TxnId(1), TxnId(2), Box::new(|| true)).unwrap();
    assert!(matches!(wait(&table, 2, "a"), Err(Deadlock(_))));
    table.end_wait(TxnId(1));
    assert!(matches!(wait(&table, 2, "a"), Ok(Acquired::Later(_))));
}

#[test]
fn a_watch_ends_with_the_locks_held_at_its_start() {
    let table = LockTable::default();
    let (k, modes) = (key("table"), |mode: TableMode| Modes::from(mode));
    let take = |txn, mode| assert!(table.try_acquire(TxnId(txn), &k, modes(mode)).is_some());
    take(1, TableMode::RowExclusive);
    take(2, TableMode::AccessShare);
    take(3, TableMode::ShareUpdateExclusive);
    let mut watched = table.watch(&k, modes(TableMode::Share), TxnId(3));
    assert_eq!(watched.iter().map(|watched| watched.holder).collect::<Vec<_>>(), [TxnId(1)]);
    take(4, TableMode::RowExclusive);
    table.release(TxnId(4), &k, Modes::NONE);
    assert!(watched[0].ended.try_recv().is_err(), "who came later does not count");
    table.hand_over(&k, TxnId(1), TxnId(5));
    table.release(TxnId(5), &k, modes(TableMode::AccessShare));
    assert!(watched[0].ended.try_recv().is_ok(), "readers block nobody");
    assert_eq!(table.watching.load(SeqCst), 0);
}

#[test]
fn a_wait_ends_with_the_hold_though_the_waiter_has_not_run_yet() {
    let table = LockTable::default();
    for (txn, k) in [(1, "a"), (2, "b")] {
        table.enter_session(TxnId(txn), txn * 10);
        hold(&table, txn, k);
    }
    let watched = table.watch(&key("a"), Update.into(), TxnId(2)).pop().unwrap();
    table.begin_wait(TxnId(2), watched.holder, watched.is_pending).unwrap();
    assert_eq!(table.blockers_of(20), [10]);
    table.release(TxnId(1), &key("a"), Modes::NONE);
    hold(&table, 1, "a");
    assert!(table.blockers_of(20).is_empty());
    assert!(matches!(wait(&table, 1, "b"), Ok(Acquired::Later(_))), "no deadlock");
}

#[test]
fn waiting_without_a_ring_is_no_deadlock_and_nothing_stays_behind() {
    let table = LockTable::default();
    hold(&table, 1, "a");
    hold(&table, 2, "b");
    let Ok(Acquired::Later(granted)) = wait(&table, 3, "a") else { panic!() };
    let Ok(Acquired::Later(_)) = wait(&table, 4, "b") else { panic!() };
    table.cancel(TxnId(4), &key("b"), Modes::NONE);
    table.release(TxnId(1), &key("a"), Modes::NONE);
    drop(granted);
    table.cancel(TxnId(3), &key("a"), Modes::NONE);
    table.release(TxnId(2), &key("b"), Modes::NONE);
    assert_eq!((table.key_count(), table.waiting()), (0, 0));
}
