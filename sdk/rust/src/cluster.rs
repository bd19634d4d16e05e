//! Opens connections to healthy nodes. Background tasks discover the nodes and probe them until the cluster is dropped.

use crate::BoxError;
use crate::error::find;
use crate::nodes::{Node, Nodes};
use crate::url::{Url, address};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_postgres_rustls::MakeRustlsConnect;

const DISCOVERY_INTERVAL: Duration = Duration::from_secs(30);
/// A failover breaks many connections at once, and each asks for a discovery.
const MIN_DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);
const MEMBERS: &str = "SELECT sql_address, (state = 'active' AND live) IS TRUE FROM pg_catalog.pg_nodes WHERE sql_address IS NOT NULL";
/// A GSSENCRequest. The server declines it with one byte, without TLS, authentication or a connection slot.
const PROBE: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 48];

/// A client, and the task that runs its socket.
pub(crate) type Connection = (tokio_postgres::Client, JoinHandle<()>);

pub(crate) struct Cluster {
    pub(crate) url: Url,
    pub(crate) node_timeout: Duration,
    pub(crate) discovery_wanted: Arc<Notify>,
    tls: MakeRustlsConnect,
    nodes: Mutex<Nodes>,
}

impl Cluster {
    pub(crate) fn start(
        url: Url,
        tls: rustls::ClientConfig,
        node_timeout: Duration,
        discover: bool,
    ) -> Arc<Cluster> {
        let (nodes, tls) = (Mutex::new(Nodes::new(url.seeds.clone())), MakeRustlsConnect::new(tls));
        let cluster = Arc::new(Cluster { url, node_timeout, discovery_wanted: Arc::default(), tls, nodes });
        tokio::spawn(probe_forever(Arc::downgrade(&cluster), node_timeout));
        if discover {
            tokio::spawn(discover_forever(Arc::downgrade(&cluster), cluster.discovery_wanted.clone()));
        }
        cluster
    }

    pub(crate) fn nodes(&self) -> MutexGuard<'_, Nodes> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tries each node once. `options` are added to the startup options.
    pub(crate) async fn connect(&self, options: &str) -> Result<Connection, BoxError> {
        let candidates = self.nodes().candidates();
        let mut failure: Option<BoxError> = None;
        for node in candidates {
            match self.connect_to(node.clone(), options).await {
                Ok(connection) => return Ok(connection),
                // A wrong password or certificate must not hide behind a dead node.
                Err(error) if failure.is_some() && is_unreachable(&error) => {}
                Err(error) => failure = Some(error),
            }
            node.set_failed();
        }
        Err(failure.expect("a URL has a host"))
    }

    async fn connect_to(&self, node: Arc<Node>, options: &str) -> Result<Connection, BoxError> {
        let mut config = self.url.config(&node.address)?;
        config.options(format!("{} {options}", config.get_options().unwrap_or_default()).trim());
        let connecting = timeout(self.node_timeout, config.connect(self.tls.clone()));
        let (client, connection) = connecting.await.map_err(io::Error::from)??;
        let (mut watcher, is_running) = oneshot::channel::<()>();
        let task = tokio::spawn(async move {
            let _is_running = is_running;
            // The client sees a failure as a closed connection.
            let _ = connection.await;
        });
        // In the connection's own task, this would be polled at each message.
        let abort = task.abort_handle();
        tokio::spawn(async move {
            tokio::select! {
                () = watcher.closed() => {}
                () = node.falls_silent() => abort.abort(),
            }
        });
        Ok((client, task))
    }

    /// Runs `pg_commit_resolve` on a new connection, since the pooled ones may be just as broken.
    pub(crate) async fn resolve(&self, key: &str) -> Result<bool, BoxError> {
        let (client, task) = self.connect("").await?;
        let _task = AbortOnDrop(task);
        Ok(client.query_one("SELECT pg_catalog.pg_commit_resolve($1)", &[&key]).await?.try_get(0)?)
    }

    async fn discover(&self) -> Result<(), BoxError> {
        let members = self.members(self.connect("").await?).await?;
        let mut usable = vec![];
        // The address of a standalone node adds nothing.
        for (address, _) in members.iter().filter(|(_, is_active)| **is_active && members.len() > 1) {
            let is_known = self.nodes().contains(address);
            if is_known || self.is_member(address, &members).await {
                usable.push(address.clone());
            }
        }
        self.nodes().set_discovered(usable);
        Ok(())
    }

    /// From here, an advertised address may be unreachable, fail verification, or belong to another server.
    async fn is_member(&self, address: &str, members: &BTreeMap<String, bool>) -> bool {
        let Ok(connection) = self.connect_to(Node::new(address.to_owned()), "").await else { return false };
        self.members(connection).await.is_ok_and(|seen| seen.keys().eq(members.keys()))
    }

    /// Whether each node is active.
    async fn members(&self, (client, task): Connection) -> Result<BTreeMap<String, bool>, BoxError> {
        let rows =
            timeout(self.node_timeout, client.query(MEMBERS, &[])).await.inspect_err(|_| task.abort())??;
        let member = |row: &tokio_postgres::Row| -> Result<_, BoxError> {
            Ok((address(row.try_get(0)?).ok_or("an invalid address")?, row.try_get(1)?))
        };
        rows.iter().map(member).collect()
    }
}

/// A connection's task outlives its client while it waits for a response.
struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// TLS errors come as `InvalidData`.
fn is_unreachable(error: &BoxError) -> bool {
    find::<io::Error>(&**error).is_some_and(|error| error.kind() != io::ErrorKind::InvalidData)
}

async fn discover_forever(cluster: Weak<Cluster>, wanted: Arc<Notify>) {
    while let Some(cluster) = cluster.upgrade() {
        if cluster.discover().await.is_err() {
            wanted.notify_one();
        }
        drop(cluster);
        sleep(MIN_DISCOVERY_INTERVAL).await;
        let _ = timeout(DISCOVERY_INTERVAL - MIN_DISCOVERY_INTERVAL, wanted.notified()).await;
    }
}

/// A paused or partitioned node closes nothing, and only a probe tells it from one that runs a long statement.
async fn probe_forever(cluster: Weak<Cluster>, node_timeout: Duration) {
    loop {
        sleep(node_timeout).await;
        let Some(cluster) = cluster.upgrade() else { return };
        for node in cluster.nodes().to_probe() {
            tokio::spawn(async move {
                // A node that refuses the probe may be shutting down, and closes its connections itself.
                let is_silent = timeout(node_timeout, probe(&node.address)).await.is_err();
                node.is_silent.send_replace(is_silent);
            });
        }
    }
}

async fn probe(address: &str) -> io::Result<u8> {
    let mut socket = TcpStream::connect(address).await?;
    socket.write_all(&PROBE).await?;
    socket.read_u8().await
}
