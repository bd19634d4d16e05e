//! Nodes and operators of release 0.1.0, which announce no protobuf.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use cluster::NodeId;
use cluster::members::MemberState;
use cluster::net::{Encoding, Operator, Security};
use serde_json::{Value, json};

use crate::machine::{Machine, NEW, comes, leader, run, three, write};
use crate::proxy::{PREAMBLE_BYTES, Proxy, read_message, write_message};

/// Whether all connections of this purpose to a node have begun in the release's encoding, or all in protobuf.
fn has_only(machine: &Machine, purpose: &str, encoding: Encoding) -> bool {
    // The release begins with a kind or the first range, and protobuf with a tag, which is at least 8.
    let firsts = machine.proxy.first_bytes(purpose);
    !firsts.is_empty() && firsts.iter().all(|first| (*first < 8) == (encoding == Encoding::Legacy))
}

fn assert_all_replicate(all: &[Machine]) {
    comes("the votes", || all.iter().all(|one| one.votes() && one.node().is_settled()).then_some(()));
    comes("a commit on all nodes", || {
        let (_, leader) = leader(all);
        write(&leader).ok()?;
        comes("its entry", || {
            let is_everywhere = leader.status().iter().all(|node| node.lag == Some(0));
            (is_everywhere || leader.lease().is_over()).then_some(is_everywhere)
        })
        .then_some(())
    });
    for machine in all {
        comes("a status", || run(machine.operator().status()).ok().filter(|status| status.nodes.len() == 3));
    }
}

#[test]
fn a_cluster_replicates_at_every_step_of_an_upgrade_and_of_a_downgrade() {
    let mut all: Vec<Machine> = vec![];
    for _ in 0..3 {
        let mut machine = Machine::at(Proxy::start());
        machine.proxy.negotiate(Encoding::Legacy);
        machine.start(NEW, all.first().map(Machine::address)).unwrap();
        all.push(machine);
    }
    assert_all_replicate(&all);
    assert!(has_only(&all[2], "Snapshot", Encoding::Legacy));
    for encoding in [Encoding::Protobuf, Encoding::Legacy] {
        for at in 0..3 {
            all[at].stop();
            all[at].proxy.negotiate(encoding);
            comes("a commit without it", || write(&leader(&all).1).ok());
            all[at].start(NEW, None).unwrap();
            assert_all_replicate(&all);
            assert!(has_only(&all[at], "Frames", encoding) && has_only(&all[at], "Pulses", encoding));
        }
    }
}

#[test]
fn a_link_for_clients_has_the_encoding_of_its_peer_and_an_older_one_gets_no_queries() {
    let all = three([NEW; 3]);
    assert!(has_only(&all[2], "Snapshot", Encoding::Protobuf));
    all[2].proxy.negotiate(Encoding::Legacy);
    for (to, encoding) in [(NodeId(2), Encoding::Protobuf), (NodeId(3), Encoding::Legacy)] {
        assert_eq!(run(all[0].net().client_link(to)).unwrap().encoding(), encoding);
        assert_eq!(run(all[0].net().query_link(to)).is_ok(), encoding == Encoding::Protobuf);
    }
}

fn exchange_preambles(socket: &mut TcpStream, cluster: u64) {
    socket.write_all(&[&b"PHANTOM\x02\0"[..], &cluster.to_be_bytes()].concat()).unwrap();
    let mut theirs = [0; PREAMBLE_BYTES];
    socket.read_exact(&mut theirs).unwrap();
    assert!(theirs.starts_with(b"PHANTOM\x02\0"));
}

#[test]
fn an_operator_of_the_release_gets_its_answers_through_a_follower() {
    let all = three([NEW; 3]);
    let follower = &all[(leader(&all).0 + 1) % 3];
    let ask = |request: &str| -> Value {
        let mut socket = TcpStream::connect(follower.address()).unwrap();
        exchange_preambles(&mut socket, 0);
        let hello = br#"{"version":"0.1.0","purpose":"Request","caller":{"Guest":{"proof":[]}}}"#;
        write_message(&mut socket, hello).unwrap();
        assert_eq!(read_message(&mut socket).unwrap(), br#"{"Ok":[]}"#);
        write_message(&mut socket, request.as_bytes()).unwrap();
        serde_json::from_slice(&read_message(&mut socket).unwrap()).unwrap()
    };
    let settled =
        |request| comes("a leader", || Some(ask(request)).filter(|it| it["Err"]["Later"].is_null()));
    assert_eq!(settled(r#""Status""#)["Ok"]["Status"]["nodes"][2]["state"], "active");
    assert_eq!(settled(r#"{"SetState":{"node":3,"state":"active"}}"#), json!({"Ok": "Done"}));
    assert_eq!(
        settled(r#"{"SetState":{"node":9,"state":"draining"}}"#),
        json!({"Err": {"Never": "node 9 is not a member of this cluster"}})
    );
}

#[test]
fn an_operator_talks_to_a_node_of_the_release() {
    const STATUS: &str = concat!(
        r#"{"Ok":{"Status":{"cluster":7,"leader":1,"term":2,"ranges":2,"nodes":[{"id":1,"address":"a:1","#,
        r#""sql_address":"a:2","locality":"","state":"active","role":"leader","live":true,"disk_full":false,"#,
        r#""lag":0,"version":"0.1.0","clock_offset_ms":0}]}}}"#,
    );
    let port = TcpListener::bind("127.0.0.1:0").unwrap();
    let operator = Operator { address: port.local_addr().unwrap().to_string(), security: Security::Insecure };
    let node = std::thread::spawn(move || {
        for (request, reply) in
            [(r#""Status""#, STATUS), (r#"{"SetState":{"node":1,"state":"draining"}}"#, r#"{"Ok":"Done"}"#)]
        {
            let mut socket = port.accept().unwrap().0;
            exchange_preambles(&mut socket, 7);
            let hello: Value = serde_json::from_slice(&read_message(&mut socket).unwrap()).unwrap();
            assert!(hello["version"].is_string() && hello["purpose"] == "Request", "{hello}");
            assert_eq!(hello["caller"], json!({"Guest": {"proof": []}}));
            write_message(&mut socket, br#"{"Ok":[]}"#).unwrap();
            assert_eq!(read_message(&mut socket).unwrap(), request.as_bytes());
            write_message(&mut socket, reply.as_bytes()).unwrap();
        }
    });
    assert_eq!(run(operator.status()).unwrap().nodes[0].version, "0.1.0");
    run(operator.set_state(NodeId(1), MemberState::Draining)).unwrap();
    node.join().unwrap();
}
