use super::*;
use lock_modes::LockMode::{self, KeyShare, NoKeyUpdate, Share, Update};
use lock_modes::TableMode;

fn wait(lock: &mut KeyLock, txn: u64, mode: LockMode) -> oneshot::Receiver<()> {
    assert_eq!(lock.try_acquire(TxnId(txn), mode.into()), None);
    let (grant, granted) = oneshot::channel();
    lock.enqueue(TxnId(txn), mode.into(), grant);
    granted
}

#[test]
fn the_conflict_table_is_postgresqls() {
    let modes = [KeyShare, Share, NoKeyUpdate, Update];
    let conflicts = modes.map(|a| modes.map(|b| a.conflicts(b)));
    let [y, n] = [true, false];
    assert_eq!(conflicts, [[n, n, n, y], [n, n, y, y], [n, y, y, y], [y, y, y, y]]);
    let of_tables = TableMode::ALL.map(|a| TableMode::ALL.map(|b| a.conflicts(b)));
    let expected = [
        [n, n, n, n, n, n, n, y],
        [n, n, n, n, n, n, y, y],
        [n, n, n, n, y, y, y, y],
        [n, n, n, y, y, y, y, y],
        [n, n, y, y, n, y, y, y],
        [n, n, y, y, y, y, y, y],
        [n, y, y, y, y, y, y, y],
        [y, y, y, y, y, y, y, y],
    ];
    assert_eq!(of_tables, expected);
}

#[test]
fn a_released_lock_goes_to_the_head_and_shared_grants_batch() {
    let mut lock = KeyLock::default();
    lock.try_acquire(TxnId(1), Update.into()).unwrap();
    let mut a = wait(&mut lock, 2, Share);
    let mut b = wait(&mut lock, 3, Share);
    let mut c = wait(&mut lock, 4, Update);
    let mut d = wait(&mut lock, 5, Share);
    lock.release(TxnId(1), Modes::NONE);
    assert!(a.try_recv().is_ok() && b.try_recv().is_ok());
    assert!(c.try_recv().is_err() && d.try_recv().is_err(), "nobody overtakes the waiting update");
    lock.release(TxnId(2), Modes::NONE);
    lock.release(TxnId(3), Modes::NONE);
    assert!(c.try_recv().is_ok() && d.try_recv().is_err());
    lock.release(TxnId(4), Modes::NONE);
    assert!(d.try_recv().is_ok());
    lock.release(TxnId(5), Modes::NONE);
    assert!(lock.is_free());
}

#[test]
fn a_holder_that_upgrades_goes_first() {
    let mut lock = KeyLock::default();
    lock.try_acquire(TxnId(1), KeyShare.into()).unwrap();
    lock.try_acquire(TxnId(2), KeyShare.into()).unwrap();
    let mut stranger = wait(&mut lock, 3, Update);
    assert_eq!(lock.try_acquire(TxnId(1), NoKeyUpdate.into()), Some(Granted { before: KeyShare.into() }));
    let mut upgrade = wait(&mut lock, 2, Update);
    assert_eq!(lock.blockers(TxnId(3), Edges::All), [TxnId(1), TxnId(2), TxnId(2)]);
    lock.release(TxnId(1), Modes::NONE);
    assert!(upgrade.try_recv().is_ok() && stranger.try_recv().is_err());
    lock.release(TxnId(2), Modes::NONE);
    assert!(stranger.try_recv().is_ok());
}

#[test]
fn who_leaves_the_queue_lets_those_behind_through() {
    let mut lock = KeyLock::default();
    for mode in [KeyShare, Share, Update] {
        lock.try_acquire(TxnId(1), mode.into()).unwrap();
    }
    let gone = wait(&mut lock, 2, Update);
    let mut behind = wait(&mut lock, 3, Share);
    lock.release(TxnId(1), Modes::from(KeyShare).and(Share.into()));
    assert!(behind.try_recv().is_err());
    drop(gone);
    assert!(lock.cancel(TxnId(2)));
    assert!(behind.try_recv().is_ok());
    lock.release(TxnId(1), KeyShare.into());
    assert_eq!(lock.held(TxnId(1)), KeyShare.into());
    assert!(!lock.cancel(TxnId(3)));
}
