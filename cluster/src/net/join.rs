//! How a node comes to its cluster: it has been a member, bootstraps one, or joins.
//!
//! Several nodes may all start with the same list of addresses. The first of the list bootstraps the cluster, and only when
//! every other one has replied that it is in none: the first node that has lost its disk must not begin a second cluster.
//! Members that are not on the list may hold the data too; `bootstrap` looks for them.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;

use super::bootstrap::{self, CallingCluster};
use super::identity::Record;
use super::request::{Operator, Reply, Request, unexpected};
use super::tls::Credentials;
use super::{ClusterId, Identity, NetError, Rejection, Security};
use crate::members::{Profile, Start};
use crate::{Env, NodeId};

/// How long a node tries to join: others may start later, and their names be known later still.
const JOIN_LIMIT: Duration = Duration::from_secs(60);
const JOIN_PAUSE: Duration = Duration::from_millis(100);
/// What keeps it from joining is logged after this time, once.
const TELL_AFTER: Duration = Duration::from_secs(3);

/// What a node that starts knows of itself and of others.
pub struct Entrance {
    pub dir: PathBuf,
    /// The directory holds a database: it can found a cluster, but not join one.
    pub has_data: bool,
    pub profile: Profile,
    pub join: Vec<String>,
    pub security: Security,
    pub env: Arc<dyn Env>,
}

/// The identity of this start. `port` is the node's rpc port, where it responds meanwhile. The error is one line.
pub async fn enter(entrance: &Entrance, port: &std::net::TcpListener) -> io::Result<Identity> {
    if let Some(record) = Record::read(&entrance.dir)? {
        return Identity::begin(&entrance.dir, record, &entrance.profile.address, &entrance.security);
    }
    let is_first = entrance.join.first().is_none_or(|first| *first == entrance.profile.address);
    if entrance.has_data && !is_first {
        let dir = entrance.dir.display();
        return Err(io::Error::other(format!(
            "{dir} holds a database of its own: only an empty directory can join a cluster"
        )));
    }
    port.set_nonblocking(true)?;
    let port = TcpListener::from_std(port.try_clone()?)?;
    let caller = Arc::default();
    tokio::select! {
        entered = find(entrance, is_first, &caller) => entered,
        never = bootstrap::answer_unjoined(&port, entrance, &caller) => match never {},
    }
}

async fn find(entrance: &Entrance, is_first: bool, caller: &CallingCluster) -> io::Result<Identity> {
    let (began, mut is_told) = (entrance.env.mono(), false);
    loop {
        let mut failures = vec![];
        for address in entrance.join.iter().filter(|address| **address != entrance.profile.address) {
            match join_at(entrance, address).await {
                Ok(record) => return begin(entrance, record, &entrance.security),
                Err(NetError::Rejected(rejection)) if is_final(&rejection) => {
                    return Err(io::Error::other(format!("cannot join through {address}: {rejection}")));
                }
                Err(error) => failures.push((address, error)),
            }
        }
        if is_first && failures.iter().all(|(_, error)| matches!(error, NetError::Rejected(Rejection::Unjoined)))
        {
            bootstrap::check_no_cluster_exists(entrance, caller).await?;
            return found(entrance);
        }
        let why = failures
            .iter()
            .map(|(address, error)| format!("{address}: {error}"))
            .collect::<Vec<_>>()
            .join("; ");
        let waited = entrance.env.mono() - began;
        if waited > JOIN_LIMIT {
            return Err(io::Error::other(format!("no cluster could be joined within {JOIN_LIMIT:?}: {why}")));
        }
        if waited > TELL_AFTER && !std::mem::replace(&mut is_told, true) {
            tracing::warn!("no cluster can be joined yet: {why}");
        }
        tokio::time::sleep(JOIN_PAUSE).await;
    }
}

fn is_final(rejection: &Rejection) -> bool {
    !matches!(rejection, Rejection::Unjoined | Rejection::Later(_) | Rejection::NoNode)
}

async fn join_at(entrance: &Entrance, address: &str) -> Result<Record, NetError> {
    let operator = Operator { address: address.to_owned(), security: entrance.security.clone() };
    if entrance.has_data {
        let cluster = operator.status().await?.cluster;
        return Err(Rejection::Never(format!(
            "it is in cluster {cluster}, and this node has a database of its own"
        ))
        .into());
    }
    let request =
        Request::Join { profile: entrance.profile.clone(), wall_millis: entrance.env.wall_millis() };
    match operator.ask(&request).await? {
        Reply::Joined { cluster, node, credentials } => Ok(new_record(cluster, node, credentials)),
        _ => Err(unexpected()),
    }
}

fn found(entrance: &Entrance) -> io::Result<Identity> {
    let cluster = ClusterId::draw();
    let (credentials, security) = match &entrance.security {
        Security::Insecure => (None, Security::Insecure),
        Security::Token(given) => {
            let token = given.clone().unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()));
            (Some(Credentials::found(cluster, NodeId::FOUNDER)?), Security::Token(Some(token)))
        }
    };
    tracing::info!(%cluster, "this node founds a cluster");
    begin(entrance, new_record(cluster, NodeId::FOUNDER, credentials), &security)
}

fn new_record(cluster: ClusterId, id: NodeId, credentials: Option<Credentials>) -> Record {
    let start = Start { count: 1, nonce: rand::random() };
    Record { cluster, id, address: String::new(), start, is_announced: false, credentials }
}

fn begin(entrance: &Entrance, record: Record, security: &Security) -> io::Result<Identity> {
    Identity::begin(&entrance.dir, record, &entrance.profile.address, security)
}
