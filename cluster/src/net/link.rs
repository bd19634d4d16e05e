//! One connection to a node's rpc port, and its handshake.
//!
//! 1. Both ends send a preamble: `PHANTOM` · protocol u8 · secure u8 · cluster id u64 BE, zero for who is in none. It
//!    proves nothing, and only serves to explain in plain words why two do not fit.
//! 2. In a secure cluster, TLS (`tls`).
//! 3. The dialing end sends a `Hello`; the other replies with a `Welcome`. The hello is JSON, which every release reads.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;

use super::rotation::Connection;
use super::tls::{self, Prover};
use super::{ClusterId, Identity, MaybeTlsStream, NetError, Security, format, resolver, wire};
use crate::members::{Profile, Start};
use crate::os::TcpOption;
use crate::{Format, NodeId};

const MAGIC: &[u8; 7] = b"PHANTOM";
/// Rises when nodes of two versions can no longer understand each other.
const PROTOCOL: u8 = 2;
/// Until TCP has connected: a packet that is lost is not waited for, since another attempt follows.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// For all three steps.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The operating system closes a connection whose other end has been silent for five probes of a second.
const KEEPALIVE: [(TcpOption, i32); 4] = [
    (TcpOption::Keepalive, 1),
    (TcpOption::KeepaliveIdle, 1),
    (TcpOption::KeepaliveInterval, 1),
    (TcpOption::KeepaliveCount, 5),
];

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Purpose {
    #[serde(rename = "Pulses")]
    Heartbeats,
    Frames,
    Snapshot,
    /// The only one that guests may have.
    Request,
    Client,
    Query,
    Rpc,
    History,
    Reads,
    Tasks,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Hello {
    pub(super) version: String,
    pub(super) purpose: Purpose,
    pub(super) caller: Caller,
    /// The highest format that a node reads. Guests and the releases before format 3 leave it out.
    pub(super) format: Option<Format>,
    /// This release always sets it. The previous one answers in JSON without it, and a caller without it is refused in JSON.
    #[serde(default)]
    pub(super) protobuf: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Caller {
    Node { id: NodeId, address: String, start: Start, to: Option<NodeId> },
    Guest { proof: Vec<u8> },
}

/// With the host's proof of the token, for a guest.
pub(super) type Welcome = Result<Vec<u8>, Rejection>;

/// What the other end says, or what this one makes of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
pub enum Rejection {
    #[error("it is not the rpc port of a PhantomDB node")]
    NoNode,
    #[error("it speaks version {0} of the protocol between nodes, this program version {PROTOCOL}")]
    Protocol(u8),
    #[error("one of the two runs with --insecure and the other does not")]
    Security,
    #[error("it belongs to cluster {0}, which is another one")]
    Cluster(ClusterId),
    #[error("it is in no cluster yet")]
    Unjoined,
    #[error(
        "the join token is wrong or missing (--join-token; the file join-token in a member's data directory)"
    )]
    Token,
    #[error("the certificate or the node at this address is not the one expected")]
    WrongNode,
    #[error("node {} has been removed from its cluster; to join again it needs an empty data directory", node.0)]
    Removed { node: NodeId },
    #[error("this data directory is an older copy of node {}'s; to join again it needs an empty one", node.0)]
    Stale { node: NodeId },
    #[error("the cluster's data has {lacks}, which PhantomDB {version} does not know")]
    TooOld { lacks: String, version: String },
    /// May be transient.
    #[error("the leader cannot reach this node at {address:?} (--advertise-addr): {why}")]
    Unreachable { address: String, why: String },
    /// May be transient.
    #[error("{0}")]
    Later(String),
    #[error("{0}")]
    Never(String),
}

/// Who dials.
#[derive(Clone, Copy)]
pub(super) enum Dialer<'d> {
    Node { identity: &'d Identity, profile: &'d Profile, to: Option<NodeId> },
    Guest(&'d Security),
}

/// What one end says of itself first.
#[derive(Clone, Copy)]
pub(super) struct Preamble {
    pub(super) is_secure: bool,
    pub(super) cluster: Option<ClusterId>,
}

impl Preamble {
    pub(super) fn of(identity: &Identity) -> Preamble {
        Preamble { is_secure: identity.secrets.is_some(), cluster: Some(identity.cluster()) }
    }

    /// Step 1; returns the other end's cluster.
    pub(super) async fn exchange(self, socket: &mut TcpStream) -> Result<Option<ClusterId>, NetError> {
        socket.set_nodelay(true)?;
        KEEPALIVE.into_iter().try_for_each(|(option, value)| option.set(&*socket, value))?;
        let cluster = self.cluster.map_or(0, |id| id.0).to_be_bytes();
        socket.write_all(&[&MAGIC[..], &[PROTOCOL, u8::from(self.is_secure)], &cluster].concat()).await?;
        let mut head = [0; 9];
        if socket.read_exact(&mut head).await.is_err() || !head.starts_with(MAGIC) {
            return Err(Rejection::NoNode.into());
        }
        let theirs = Some(ClusterId(socket.read_u64().await?)).filter(|id| id.0 != 0);
        match (head, self.cluster.zip(theirs)) {
            ([.., protocol, _], _) if protocol != PROTOCOL => Err(Rejection::Protocol(protocol).into()),
            (_, Some((own, other))) if own != other => Err(Rejection::Cluster(other).into()),
            ([.., secure], _) if secure != u8::from(self.is_secure) => Err(Rejection::Security.into()),
            _ => Ok(theirs),
        }
    }
}

/// See the module documentation.
pub struct Link {
    pub(super) stream: MaybeTlsStream,
    /// `None` at a guest's end, and in an insecure cluster.
    pub(super) connection: Option<Arc<Connection>>,
}

pub(super) async fn within<T, E: From<io::Error>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no response within {limit:?}"));
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| Err(late().into()))
}

pub(super) async fn connect(address: &str) -> io::Result<TcpStream> {
    connect_to_any(resolver::lookup(address).await?).await
}

pub(super) async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut last = io::Error::other("the name has no address");
    for found in addresses {
        match within(CONNECT_TIMEOUT, TcpStream::connect(found)).await {
            Ok(socket) => return Ok(socket),
            Err(error) => last = error,
        }
    }
    Err(last)
}

pub(super) async fn dial(address: &str, dialer: Dialer<'_>, purpose: Purpose) -> Result<Link, NetError> {
    open(connect(address).await?, dialer, purpose).await
}

pub(super) async fn open(
    mut socket: TcpStream,
    dialer: Dialer<'_>,
    purpose: Purpose,
) -> Result<Link, NetError> {
    within(HANDSHAKE_TIMEOUT, async {
        let own = match dialer {
            Dialer::Node { identity, .. } => Preamble::of(identity),
            Dialer::Guest(security) => Preamble { is_secure: *security != Security::Insecure, cluster: None },
        };
        own.exchange(&mut socket).await?.ok_or(Rejection::Unjoined)?;
        let connection = match dialer {
            Dialer::Node { identity, .. } => identity.register_connection(),
            Dialer::Guest(_) => None,
        };
        let connector = match dialer {
            Dialer::Node { identity, .. } => identity
                .secrets
                .as_ref()
                .map(|secrets| secrets.tls.ends())
                .transpose()?
                .map(|(connector, _)| connector),
            Dialer::Guest(_) => own.is_secure.then(tls::guest_end).transpose()?,
        };
        let stream = match connector {
            Some(connector) => {
                MaybeTlsStream::Tls(Box::new(connector.connect(tls::any_node(), socket).await?.into()))
            }
            None => MaybeTlsStream::Plain(socket),
        };
        connection.iter().try_for_each(|connection| connection.bind(&stream))?;
        Link::greet(stream, dialer, purpose).await.map(|link| Link { connection, ..link })
    })
    .await
}

impl Link {
    /// Step 3, of the one who has dialed.
    async fn greet(
        mut stream: MaybeTlsStream,
        dialer: Dialer<'_>,
        purpose: Purpose,
    ) -> Result<Link, NetError> {
        let caller = match (dialer, &stream) {
            (Dialer::Node { to: Some(to), .. }, MaybeTlsStream::Tls(stream)) if !tls::is_node(stream, to) => {
                return Err(Rejection::WrongNode.into());
            }
            (Dialer::Node { identity, profile, to }, _) => Caller::Node {
                id: identity.id(),
                address: profile.address.clone(),
                start: identity.start,
                to,
            },
            (Dialer::Guest(Security::Token(token)), MaybeTlsStream::Tls(stream)) => Caller::Guest {
                proof: tls::prove(stream, token.as_ref().ok_or(Rejection::Token)?, Prover::Guest)?,
            },
            (Dialer::Guest(_), _) => Caller::Guest { proof: vec![] },
        };
        let (version, format) = match dialer {
            Dialer::Node { profile, .. } => (profile.version.clone(), Some(profile.format())),
            Dialer::Guest(_) => (crate::version::full().to_owned(), None),
        };
        let hello = Hello { version, purpose, caller, format, protobuf: true };
        wire::write_json(&mut stream, &hello).await?;
        let welcome = wire::read_message(&mut stream, wire::MAX_SMALL_LENGTH).await?;
        // Only release 0.1.0 answers in JSON.
        if welcome.starts_with(b"{") {
            return Err(format::cannot_roll("0.1.0").into());
        }
        let proof = wire::parse::<Welcome>(welcome)??;
        match (dialer, &stream) {
            (Dialer::Guest(Security::Token(Some(token))), MaybeTlsStream::Tls(stream))
                if !tls::is_proof(stream, token, Prover::Host, &proof) =>
            {
                Err(Rejection::Token.into())
            }
            _ => Ok(Link { stream, connection: None }),
        }
    }

    /// From now on the runtime that this is called on watches the socket.
    pub fn move_here(&mut self) -> io::Result<()> {
        self.stream.move_here()
    }

    /// Closes the connection when what was sent stays unacknowledged for this long: TCP would wait for minutes, and longer and
    /// longer between its attempts. A system without such an option does wait that long.
    pub(super) fn give_up_after(&self, silence: Duration) -> io::Result<()> {
        if !TcpOption::UserTimeout.is_supported() {
            return Ok(());
        }
        TcpOption::UserTimeout.set(self.stream.tcp(), i32::try_from(silence.as_millis()).unwrap_or(i32::MAX))
    }
}

impl AsyncRead for Link {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Some(connection) = &self.connection {
            connection.wake_on_revocation(cx.waker());
            connection.check()?;
        }
        Pin::new(&mut self.get_mut().stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Link {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if let Some(connection) = &self.connection {
            connection.check()?;
        }
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
