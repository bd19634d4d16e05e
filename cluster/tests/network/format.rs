//! Nodes of different formats.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use cluster::keys::META;
use cluster::members::{Member, Profile};
use cluster::net::Rejection;
use cluster::{Format, NodeId};
use serde_json::{Value, json};
use storage::engine::WriteBatch;

use crate::machine::{Machine, NEW, OLD, Version, comes, leader, run, three};
use crate::proxy::{PREAMBLE_BYTES, Proxy, read_message, write_message};

const OLDER: Version = ("1.0", Format::OLDER);
const PROCEDURE: &str = "stop all nodes, then start them all with the new binary";

/// Returns the cluster's format after its leader has tried to raise it.
fn raised(all: &[Machine]) -> Format {
    comes("a leader's attempt", || {
        let (at, leader) = leader(all);
        run(all[at].net().raise_format(&leader)).ok().map(|()| leader.format())
    })
}

fn restart(machine: &mut Machine, version: Version) {
    machine.stop();
    machine.start(version, None).unwrap();
}

#[test]
fn the_format_waits_for_the_last_old_node_which_cannot_come_back_under_any_leader() {
    let mut all = three([OLD; 3]);
    for at in 0..2 {
        restart(&mut all[at], NEW);
        let id = all[at].node().id();
        comes("its announcement", || {
            leader(&all).1.members().get(id).filter(|it| it.profile.version == NEW.0)
        });
    }
    all[2].stop();
    assert_eq!(raised(&all), Format::PREVIOUS, "it may come back as it is");
    all[2].start(NEW, None).unwrap();
    comes("the format", || all.iter().all(|one| one.node().format() == Format::CURRENT).then_some(()));

    let (at, _) = leader(&all);
    all[at].stop();
    let (next, _) = leader(&all);
    let rejected = Machine::at(Proxy::start()).start(OLD, Some(all[next].address())).unwrap_err();
    assert!(rejected.to_string().contains("has format 3 (start this node with the binary"), "{rejected}");
    all[at].start(OLD, None).unwrap();
    assert!(matches!(run(all[at].net().expelled()), Rejection::TooOld { .. }));
    assert!(
        all[at].net().check_own_format(all[at].node().members()).is_err(),
        "nor would it serve as leader"
    );
    restart(&mut all[at], NEW);
    comes("its return", || all[at].node().leader_id());
    assert_eq!(all[at].net().check_own_format(all[at].node().members()), Ok(()));
}

#[test]
fn a_lost_old_node_holds_the_format_back_only_until_it_is_removed() {
    let mut all = three([OLD; 3]);
    all[2].stop();
    all[..2].iter_mut().for_each(|machine| restart(machine, NEW));
    assert_eq!(raised(&all), Format::PREVIOUS);
    comes("its decommissioning", || run(all[0].operator().shrink(NodeId(3))).ok());
    comes("the format", || (all[0].node().format() == Format::CURRENT).then_some(()));
}

#[test]
fn a_new_cluster_takes_no_old_node_and_no_cluster_takes_an_older_one() {
    for (first, joining) in [(NEW, OLD), (OLD, OLDER)] {
        let mut founder = Machine::at(Proxy::start());
        founder.start(first, None).unwrap();
        let rejected = Machine::at(Proxy::start()).start(joining, Some(founder.address())).unwrap_err();
        assert!(rejected.to_string().contains(&format!("has format {}", first.1.0)), "{rejected}");
    }
}

#[test]
fn an_encrypted_cluster_of_the_previous_format_takes_only_nodes_with_a_key() {
    let [mut founder, mut joining] = [(); 2].map(|()| Machine::at(Proxy::start()));
    founder.is_encrypted = true;
    founder.start(OLD, None).unwrap();
    let rejected = joining.start(NEW, Some(founder.address())).unwrap_err();
    assert!(rejected.to_string().contains("the cluster is encrypted"), "{rejected}");
    joining.is_encrypted = true;
    joining.start(NEW, Some(founder.address())).unwrap();
    assert_eq!(founder.node().format(), Format::PREVIOUS);
}

/// Sends a hello without a format, and returns the answer.
fn greet(machine: &Machine, hello: &Value) -> Vec<u8> {
    let mut socket = TcpStream::connect(machine.address()).unwrap();
    socket.write_all(b"PHANTOM\x02\0\0\0\0\0\0\0\0\0").unwrap();
    socket.read_exact(&mut [0; PREAMBLE_BYTES]).unwrap();
    write_message(&mut socket, hello.to_string().as_bytes()).unwrap();
    read_message(&mut socket).unwrap()
}

fn greet_without_protobuf(machine: &Machine, caller: &Value) -> Value {
    let hello = json!({"version": "0.1.0", "purpose": "Request", "caller": caller});
    serde_json::from_slice(&greet(machine, &hello)).unwrap()
}

#[test]
fn a_member_that_has_announced_an_older_release_is_told_the_procedure() {
    let mut machine = Machine::at(Proxy::start());
    machine.start(OLDER, None).unwrap();
    // A node checks a new address by dialing it, which this one would refuse to itself.
    let profile = Profile { address: machine.address(), ..Profile::default() };
    let mut batch = WriteBatch::new();
    Member { profile, ..Member::new(NodeId(1)) }.put(&mut batch);
    run(leader(std::slice::from_ref(&machine)).1.propose(META, batch)).unwrap();
    let member =
        comes("its record", || machine.node().members().get(NodeId(1)).filter(|it| it.start.count > 0));
    let is_refused = |start: Value| {
        let caller = json!({"Node": {"id": 1, "address": "", "start": start, "to": null}});
        let hello = json!({"version": "0.2.0", "purpose": "Request", "caller": caller, "protobuf": true});
        String::from_utf8_lossy(&greet(&machine, &hello)).contains(PROCEDURE)
    };
    assert!(!is_refused(json!({"count": 9, "nonce": 0})), "it may have restarted with another binary");
    assert!(is_refused(json!(member.start)));
}

#[test]
fn release_0_1_0_is_refused_in_words_that_it_can_read() {
    let guest = json!({"Guest": {"proof": []}});
    let node =
        json!({"Node": {"id": NodeId(2), "address": "", "start": {"count": 1, "nonce": 1}, "to": null}});
    // A node that cannot raise the format stands for the first one of a cluster to get the new binary.
    let [mut upgraded, mut early] = [(); 2].map(|()| Machine::at(Proxy::start()));
    upgraded.start(NEW, None).unwrap();
    early.start(OLDER, None).unwrap();
    assert_eq!(raised(std::slice::from_ref(&upgraded)), Format::CURRENT);

    assert!(greet_without_protobuf(&upgraded, &guest)["Err"]["Never"].to_string().contains(PROCEDURE));
    assert_eq!(greet_without_protobuf(&upgraded, &node)["Err"]["TooOld"]["version"], "0.1.0");
    assert!(greet_without_protobuf(&early, &node)["Err"]["Never"].to_string().contains(PROCEDURE));
    assert!(run(early.net().expelled()).to_string().contains(PROCEDURE));
}
