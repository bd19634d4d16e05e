//! Keeps empty nodes from bootstrapping a second cluster beside members that still hold the data.
//!
//! Members keep dialing the addresses of their lost peers: a leader with its heartbeats, any other in its search for one
//! (`timers`). A node that is in no cluster remembers such a call, and sends the caller's cluster id behind its preamble, as
//! u64 BE. The first node waits for those calls. Then it queries every address that a name in `--join` resolves to, so that one
//! name for all nodes finds the members that cannot reach the empty ones yet.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, lookup_host};
use tokio::task::JoinSet;

use super::link::{self, HANDSHAKE_TIMEOUT, Preamble, within};
use super::port::ACCEPT_PAUSE;
use super::timers::SEARCH_INTERVAL;
use super::{ClusterId, JoinOptions, Security};

const LISTEN_FOR: Duration = SEARCH_INTERVAL.saturating_mul(3);

/// The cluster of a member that has dialed this node.
pub(super) type CallingCluster = Arc<OnceLock<ClusterId>>;

fn unjoined(join_options: &JoinOptions) -> Preamble {
    Preamble { is_secure: join_options.security != Security::Insecure, cluster: None }
}

/// Serves the rpc port while the node is in no cluster.
pub(super) async fn reply_unjoined(
    port: &TcpListener,
    join_options: &JoinOptions,
    caller: &CallingCluster,
) -> Infallible {
    loop {
        let Ok((mut socket, _)) = port.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (own, caller) = (unjoined(join_options), caller.clone());
        tokio::spawn(async move {
            match (within(HANDSHAKE_TIMEOUT, own.exchange(&mut socket)).await, caller.get()) {
                (Ok(Some(cluster)), _) => _ = caller.set(cluster),
                // A node that only wanted to join has hung up by now.
                (Ok(None), Some(cluster)) => _ = socket.write_u64(cluster.0).await,
                _ => {}
            }
        });
    }
}

/// The error names the cluster that exists, and says what to do.
pub(super) async fn check_no_cluster_exists(
    join_options: &JoinOptions,
    caller: &CallingCluster,
) -> io::Result<()> {
    tokio::time::sleep(LISTEN_FOR).await;
    let mut probes = JoinSet::new();
    for name in join_options.join.iter().filter(|name| **name != join_options.profile.address) {
        for address in within(HANDSHAKE_TIMEOUT, lookup_host(name)).await? {
            probes.spawn(probe(unjoined(join_options), address));
        }
    }
    let elsewhere = probes.join_all().await.into_iter().flatten().next();
    let here = caller.get().map(|cluster| format!("cluster {cluster} expects a node at this address"));
    let Some(evidence) = here.or(elsewhere) else { return Ok(()) };
    Err(io::Error::other(format!(
        "{evidence}: give --join with its other nodes, or another --rpc-addr; if it has lost its majority, see phantomdb recover"
    )))
}

/// What the node at an address knows of a cluster. Every name has responded before; at some of its addresses nothing listens.
async fn probe(own: Preamble, address: SocketAddr) -> Option<String> {
    let mut socket = link::connect(&address.to_string()).await.ok()?;
    if let Some(cluster) = within(HANDSHAKE_TIMEOUT, own.exchange(&mut socket)).await.ok()? {
        return Some(format!("cluster {cluster} has a member at {address}"));
    }
    let cluster = ClusterId(within(HANDSHAKE_TIMEOUT, socket.read_u64()).await.ok()?);
    Some(format!("cluster {cluster} expects a node at {address}"))
}
