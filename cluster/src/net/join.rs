//! Cluster discovery: a node restarts as a member, bootstraps a cluster, or joins one.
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
use super::{ClusterId, Identity, NetError, Rejection, Security, SqlAuthority};
use crate::members::{Profile, Start};
use crate::{Env, NodeId};

/// How long a node tries to join: others may start later, and their names be known later still.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
const JOIN_PAUSE: Duration = Duration::from_millis(100);
/// What keeps it from joining is logged after this time, once.
const REPORT_AFTER: Duration = Duration::from_secs(3);

/// What a node that starts knows of itself and of others.
pub struct JoinOptions {
    pub dir: PathBuf,
    /// The directory holds a database: it can bootstrap a cluster, but not join one.
    pub has_data: bool,
    pub profile: Profile,
    pub join: Vec<String>,
    pub security: Security,
    /// The one that the node has used alone. A cluster that it bootstraps keeps it, or else gets a new one.
    pub sql_authority: Option<SqlAuthority>,
    pub env: Arc<dyn Env>,
}

/// The identity of this start. `port` is the node's rpc port, where it responds meanwhile. The error is one line.
pub async fn enter(join_options: &JoinOptions, port: &std::net::TcpListener) -> io::Result<Identity> {
    if let Some(record) = Record::read(&join_options.dir)? {
        return Identity::begin(
            &join_options.dir,
            record,
            &join_options.profile.address,
            &join_options.security,
        );
    }
    let is_first = join_options.join.first().is_none_or(|first| *first == join_options.profile.address);
    if join_options.has_data && !is_first {
        let dir = join_options.dir.display();
        return Err(io::Error::other(format!(
            "{dir} holds a database of its own: only an empty directory can join a cluster"
        )));
    }
    port.set_nonblocking(true)?;
    let port = TcpListener::from_std(port.try_clone()?)?;
    let caller = Arc::default();
    tokio::select! {
        entered = find(join_options, is_first, &caller) => entered,
        never = bootstrap::reply_unjoined(&port, join_options, &caller) => match never {},
    }
}

async fn find(join_options: &JoinOptions, is_first: bool, caller: &CallingCluster) -> io::Result<Identity> {
    let (began, mut is_logged) = (join_options.env.mono(), false);
    loop {
        let mut failures = vec![];
        for address in join_options.join.iter().filter(|address| **address != join_options.profile.address) {
            match join_at(join_options, address).await {
                Ok(record) => return begin(join_options, record, &join_options.security),
                Err(NetError::Rejected(rejection)) if is_final(&rejection) => {
                    return Err(io::Error::other(format!("cannot join through {address}: {rejection}")));
                }
                Err(error) => failures.push((address, error)),
            }
        }
        if is_first
            && failures.iter().all(|(_, error)| matches!(error, NetError::Rejected(Rejection::Unjoined)))
        {
            bootstrap::check_no_cluster_exists(join_options, caller).await?;
            return found(join_options);
        }
        let why = failures
            .iter()
            .map(|(address, error)| format!("{address}: {error}"))
            .collect::<Vec<_>>()
            .join("; ");
        let waited = join_options.env.mono() - began;
        if waited > JOIN_TIMEOUT {
            return Err(io::Error::other(format!(
                "no cluster could be joined within {JOIN_TIMEOUT:?}: {why}"
            )));
        }
        if waited > REPORT_AFTER && !std::mem::replace(&mut is_logged, true) {
            tracing::warn!("no cluster can be joined yet: {why}");
        }
        tokio::time::sleep(JOIN_PAUSE).await;
    }
}

fn is_final(rejection: &Rejection) -> bool {
    !matches!(rejection, Rejection::Unjoined | Rejection::Later(_) | Rejection::NoNode)
}

async fn join_at(join_options: &JoinOptions, address: &str) -> Result<Record, NetError> {
    let operator = Operator { address: address.to_owned(), security: join_options.security.clone() };
    if join_options.has_data {
        let cluster = operator.status().await?.cluster;
        return Err(Rejection::Never(format!(
            "it is in cluster {cluster}, and this node has a database of its own"
        ))
        .into());
    }
    let request =
        Request::Join { profile: join_options.profile.clone(), wall_millis: join_options.env.wall_millis() };
    match operator.send_request(&request).await? {
        Reply::Joined { cluster, node, credentials } => Ok(new_record(cluster, node, credentials)),
        _ => Err(unexpected()),
    }
}

fn found(join_options: &JoinOptions) -> io::Result<Identity> {
    let cluster = ClusterId::draw();
    let (credentials, security) = match &join_options.security {
        Security::Insecure => (None, Security::Insecure),
        Security::Token(given) => {
            let token = given.clone().unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()));
            let sql_authority =
                Some(join_options.sql_authority.clone().map_or_else(SqlAuthority::generate, Ok)?);
            let credentials =
                Credentials { sql_authority, ..Credentials::found(cluster, NodeId::FIRST_NODE)? };
            (Some(credentials), Security::Token(Some(token)))
        }
    };
    tracing::info!(%cluster, "this node bootstraps a cluster");
    begin(join_options, new_record(cluster, NodeId::FIRST_NODE, credentials), &security)
}

fn new_record(cluster: ClusterId, id: NodeId, credentials: Option<Credentials>) -> Record {
    let start = Start { count: 1, nonce: rand::random() };
    Record { cluster, id, address: String::new(), start, is_announced: false, credentials }
}

fn begin(join_options: &JoinOptions, record: Record, security: &Security) -> io::Result<Identity> {
    Identity::begin(&join_options.dir, record, &join_options.profile.address, security)
}
