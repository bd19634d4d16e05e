//! Disks that other programs fill up.

use cluster::keys::FIRST_DATA;
use cluster::{Leader, ProposeError};
use storage::Ts;
use storage::engine::{Engine as _, Space, WriteBatch};
use storage::key::table_prefix;
use storage::mvcc::{TxnTag, Version, push_suffix, push_version};
use storage::vfs::Faults;

use crate::machine::{Machine, NEW, comes, leader, run, three};

const CATALOG: u64 = 1;
const TABLE: u64 = 20_000;
const ROW: Option<&[u8]> = Some(&[7; 4 << 10]);
const TOMBSTONE: Option<&[u8]> = None;

fn put(leader: &Leader, sid: u64, row: Option<&[u8]>) -> Result<(), ProposeError> {
    let (mut key, mut value, mut batch) = (table_prefix(sid, 0), vec![], WriteBatch::new());
    push_suffix(&mut key, Ts(1));
    push_version(&mut value, Version { tag: TxnTag(0), row });
    batch.put(Space::Data, &key, &value);
    run(leader.propose(FIRST_DATA, batch)).map(drop)
}

fn fill(machine: &Machine) {
    machine.disk.set_faults(Faults { space: Some(machine.disk.used()), ..Faults::default() });
    comes("the full disk", || machine.node().has_full_disk().then_some(()));
}

#[test]
fn full_disks_reject_rows_and_still_take_catalog_changes_deletes_and_an_election() {
    let mut all = three([NEW; 3]);
    let (at, first) = leader(&all);
    fill(&all[(at + 1) % 3]);
    put(&first, TABLE, ROW).unwrap();
    fill(&all[(at + 2) % 3]);
    comes("the news", || first.followers().values().all(|follower| follower.has_full_disk).then_some(()));
    assert_eq!(put(&first, TABLE, ROW), Err(ProposeError::DiskFull));
    all[at].stop();
    let (_, second) = leader(&all);
    assert_eq!(put(&second, TABLE, ROW), Err(ProposeError::DiskFull));
    put(&second, TABLE, TOMBSTONE).unwrap();
    // More than the segment that was allocated before.
    (0..24).for_each(|_| put(&second, CATALOG, ROW).unwrap());
    all.iter().for_each(|machine| machine.disk.set_faults(Faults::default()));
    comes("room", || put(&second, TABLE, ROW).ok());
}

#[test]
fn a_leader_whose_disk_alone_is_full_transfers_its_leadership() {
    let all = three([NEW; 3]);
    let (at, first) = leader(&all);
    fill(&all[at]);
    run(first.lease().ended());
    comes("a commit", || put(&leader(&all).1, TABLE, ROW).ok());
}

#[test]
fn a_follower_that_restarts_beside_full_disks_needs_no_snapshot() {
    let mut all = three([NEW; 3]);
    let (at, leader) = leader(&all);
    // Nearly a segment, which all hold.
    (0..14).for_each(|_| put(&leader, CATALOG, ROW).unwrap());
    let away = (at + 1) % 3;
    run(all[away].node().reach(leader.engine().ranges().unwrap())).unwrap();
    all[away].stop();
    comes("its silence", || leader.followers().values().any(|follower| !follower.is_live).then_some(()));
    (0..4).for_each(|_| put(&leader, CATALOG, ROW).unwrap());
    fill(&all[at]);
    comes("a checkpoint", || (leader.metrics().checkpoints > 0).then_some(()));
    put(&leader, CATALOG, ROW).unwrap();
    all[away].start(NEW, None).unwrap();
    comes("its place", || all[away].node().is_settled().then_some(()));
    assert_eq!(all[away].node().metrics().snapshots_installed, 0);
}
