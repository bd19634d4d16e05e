//! Clients of a cluster whose leader announces no protobuf, like one of release 0.1.0.

use super::nodes::{INSECURE, Nodes};
use crate::process::harness::{Server, code, value};
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use tokio_postgres::NoTls;

/// Forwards connections to a node's rpc port, without the announcement in their hellos. Reports the first byte of each link for
/// clients.
fn hide_protobuf(port: TcpListener, node: SocketAddr) -> Receiver<u8> {
    let (report, firsts) = channel();
    std::thread::spawn(move || {
        for mut caller in port.incoming().flatten() {
            let Ok(mut node) = TcpStream::connect(node) else { continue };
            let (mut from, mut to, report) =
                (node.try_clone().unwrap(), caller.try_clone().unwrap(), report.clone());
            [&node, &caller].iter().for_each(|socket| drop(socket.set_nodelay(true)));
            std::thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
            std::thread::spawn(move || {
                (forward(&mut caller, &mut node, &report), node.shutdown(Shutdown::Both))
            });
        }
    });
    firsts
}

fn forward(caller: &mut TcpStream, node: &mut TcpStream, report: &Sender<u8>) -> io::Result<u64> {
    let mut read = |length| {
        let mut bytes = vec![0; length];
        caller.read_exact(&mut bytes).map(|()| bytes)
    };
    node.write_all(&read(17)?)?;
    let length = u32::from_le_bytes(read(8)?[..4].try_into().unwrap());
    let hello = String::from_utf8(read(length as usize)?).unwrap().replace(r#","protobuf":true"#, "");
    let header = [hello.len() as u32, crc32c(hello.as_bytes())].map(u32::to_le_bytes);
    node.write_all(&[header.as_flattened(), hello.as_bytes()].concat())?;
    if hello.contains(r#""purpose":"Client""#) {
        let first = read(1)?;
        report.send(first[0]).map_err(io::Error::other)?;
        node.write_all(&first)?;
    }
    io::copy(caller, node)
}

fn crc32c(bytes: &[u8]) -> u32 {
    let shift = |sum: u32, _| (sum >> 1) ^ ((sum & 1) * 0x82f6_3b78);
    !bytes.iter().fold(!0, |sum, byte| (0..8).fold(sum ^ u32::from(*byte), shift))
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_run_on_an_older_leader_and_move_to_a_newer_one() {
    let bind = || TcpListener::bind("127.0.0.1:0").unwrap();
    let (front, rpc) = (bind(), bind().local_addr().unwrap());
    let (bound, advertised) = (rpc.to_string(), front.local_addr().unwrap().to_string());
    let words = ["--insecure", "--rpc-addr", &bound, "--advertise-addr", &advertised];
    let (firsts, mut nodes) = (hide_protobuf(front, rpc), Nodes::new(INSECURE));
    nodes.running.insert(1, Server::start(&nodes.dir(1), &words));
    (2..=3).for_each(|id| nodes.start(id));
    nodes.have_voters(&[1, 2, 3]).await;
    assert_eq!(nodes.leader().await, 1);

    // One of the two is still relayed afterwards.
    let clients = [nodes.client(2).await, nodes.client(3).await];
    for client in &clients {
        value(client, "SET work_mem = '7MB'; SET tcp_keepalives_idle = 7").await;
        assert_eq!(value(client, "SELECT repeat('x', 2000000)").await.len(), 2_000_000);
    }
    let sleeper = nodes.client(2).await;
    let cancel = sleeper.cancel_token();
    let cancels = async { while cancel.cancel_query(NoTls).await.is_ok() {} };
    tokio::select! {
        slept = sleeper.batch_execute("SELECT pg_sleep(600)") => assert_eq!(code(&slept.unwrap_err()), "57014"),
        () = cancels => panic!("a cancel request failed"),
    }
    // The release's frames begin with the highest byte of a stream's id, and the others with a length.
    assert_eq!(firsts.try_iter().max(), Some(0));

    nodes.running.remove(&1).unwrap().stop();
    for client in &clients {
        assert_eq!(value(client, "SHOW work_mem").await, "7MB");
    }
}
