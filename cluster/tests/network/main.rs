//! Nodes with their real threads and connections in one process, for what the simulator's network stands in for. Each runs
//! on a `machine` behind a `proxy`.

mod format;
mod full_disks;
mod machine;
mod proxy;

use cluster::ProposeError;
use cluster::keys::META;
use machine::{Machine, NEW, comes, leader, three, write};
use proxy::Proxy;
use storage::vfs::Faults;

#[test]
fn a_link_that_takes_entries_and_passes_none_on_is_reconnected() {
    let all = three([NEW; 3]);
    let (_, leader) = leader(&all);
    write(&leader).unwrap();
    all.iter().for_each(|machine| machine.proxy.hang_open_links());
    write(&leader).unwrap();
    assert!(!leader.lease().is_over());
}

#[test]
fn a_leader_whose_entries_never_arrive_gives_up() {
    let all = three([NEW; 3]);
    let (_, first) = leader(&all);
    all.iter().for_each(|machine| machine.proxy.hang_all_links());
    assert_eq!(write(&first), Err(ProposeError::Unknown));
    assert!(first.lease().is_over());
    all.iter().for_each(|machine| machine.proxy.hang_open_links());
    comes("a commit", || write(&leader(&all).1).ok());
}

#[test]
fn a_node_with_a_full_disk_says_so_until_it_has_room() {
    let all = three([NEW; 3]);
    let (at, leader) = leader(&all);
    let full = &all[(at + 1) % 3];
    let is_shown = |is_full: bool| {
        let status = leader.status().into_iter().find(|node| node.id == full.node().id()).unwrap();
        let is_known = full.node().has_full_disk() == is_full
            && leader.followers().get(&full.node().id())?.is_caught_up() != is_full;
        (is_known && status.disk_full == is_full && status.live == Some(!is_full)).then_some(())
    };
    full.disk.set_faults(Faults { space: Some(0), ..Faults::default() });
    comes("the full disk", || write(&leader).ok().and(is_shown(true)));
    assert!(!leader.has_full_disk());
    full.disk.set_faults(Faults::default());
    comes("room", || is_shown(false));
}

#[test]
fn a_node_that_replaces_a_lost_one_is_settled_when_it_votes_and_a_spare_one_without() {
    let mut all = three([NEW; 3]);
    let proxy = all.remove((leader(&all).0 + 1) % 3).proxy.clone();
    // It gets its snapshot, and cannot catch up.
    proxy.hang_all_links();
    let mut successor = Machine::at(proxy);
    successor.start(NEW, Some(all[0].address())).unwrap();
    comes("its snapshot", || successor.node().ranges().get(META).and(successor.node().leader_id()));
    assert!(!successor.node().is_settled());
    successor.proxy.hang_open_links();
    comes("its place", || successor.node().is_settled().then_some(()));
    assert!(successor.votes());
    let mut spare = Machine::at(Proxy::start());
    spare.start(NEW, Some(all[0].address())).unwrap();
    comes("the place of the spare", || spare.node().is_settled().then_some(()));
    assert!(!spare.votes());
}

#[test]
fn a_follower_that_returns_is_settled_only_when_it_has_caught_up() {
    let mut all = three([NEW; 3]);
    let (at, leader) = leader(&all);
    let behind = &mut all[(at + 1) % 3];
    behind.stop();
    write(&leader).unwrap();
    behind.proxy.hang_all_links();
    behind.start(NEW, None).unwrap();
    let status = || leader.status().into_iter().find(|node| node.id == behind.node().id()).unwrap();
    let seen =
        comes("its lag", || Some(status()).filter(|it| (it.live, it.caught_up) == (Some(true), Some(false))));
    assert!(seen.lag_bytes > Some(8 << 10) && !behind.node().is_settled(), "{seen:?}");
    behind.proxy.hang_open_links();
    comes("its place", || (behind.node().is_settled() && status().lag_bytes == Some(0)).then_some(()));
}

#[test]
fn empty_nodes_do_not_bootstrap_beside_a_member_that_dials_any_of_them() {
    let mut all = three([NEW; 3]);
    let lost = [all.remove(0), all.remove(0)].map(|machine| machine.proxy.clone());
    // The survivor knows the address of the second one only.
    let (mut first, mut second) = (Machine::at(Proxy::start()), Machine::at(lost[0].clone()));
    let join = format!("{},{}", first.address(), second.address());
    let expected =
        format!("cluster {} expects a node at {}", all[0].net().identity().cluster(), second.address());
    let list = join.clone();
    std::thread::spawn(move || second.start(NEW, Some(list)));
    let rejected = first.start(NEW, Some(join)).unwrap_err().to_string();
    assert!(rejected.starts_with(&expected), "{rejected}");
}
