//! The rpc port: authenticates each connection and dispatches it by its purpose.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};

use super::link::{Caller, HANDSHAKE_TIMEOUT, Hello, Link, Preamble, Purpose, Welcome, within};
use super::tls::{self, Prover};
use super::wire::Payload;
use super::{ConnectionLimit, MaybeTlsStream, Net, NetError, Rejection, keepalive, transfer, wire};
use crate::NodeId;
use crate::members::{MemberState, Start};

/// Limit of unauthenticated connections; a further one evicts the oldest.
const MAX_UNKNOWN: usize = 256;
/// Pause after an accept that failed, for want of file descriptors say.
pub(super) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Rejections are logged so often at most: a rejected peer keeps retrying.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
const READ_BYTES: usize = 64 << 10;

pub(super) async fn accept(net: Arc<Net>, port: std::net::TcpListener) {
    let port = match port.set_nonblocking(true).and_then(|()| TcpListener::from_std(port)) {
        Ok(port) => port,
        Err(error) => return tracing::error!(%error, "the rpc port failed"),
    };
    let (connection_limit, logged_at) = (ConnectionLimit::new(MAX_UNKNOWN), Arc::new(Mutex::new(None)));
    loop {
        let Ok((socket, peer)) = port.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (net, logged_at, place) = (net.clone(), logged_at.clone(), connection_limit.enter());
        tokio::spawn(async move {
            let admitted = tokio::select! {
                admitted = within(HANDSHAKE_TIMEOUT, net.admit(socket)) => admitted,
                () = poll_fn(|cx| place.poll_turned_out(cx)) => return,
            };
            drop(place);
            match admitted {
                Ok((link, hello)) => net.clone().dispatch(link, hello).await,
                Err(error) => net.log_rejection(&logged_at, peer, &error),
            }
        });
    }
}

impl Net {
    async fn admit(&self, mut socket: TcpStream) -> Result<(Link, Hello), NetError> {
        Preamble::of(&self.identity).exchange(&mut socket).await?;
        let connection = self.identity.register_connection();
        let mut stream = match &self.identity.secrets {
            Some(secrets) => {
                MaybeTlsStream::Tls(Box::new(secrets.tls.ends()?.1.accept(socket).await?.into()))
            }
            None => MaybeTlsStream::Plain(socket),
        };
        connection.iter().try_for_each(|connection| connection.bind(&stream))?;
        let hello = wire::read_message(&mut stream, wire::MAX_SMALL_LENGTH).await?;
        let hello: Hello = serde_json::from_slice(&hello).map_err(std::io::Error::from)?;
        let welcome = self.welcome(&stream, &hello);
        let welcome = welcome.and_then(|proof| self.check_caller(&hello).map(|()| proof));
        let mut link = Link { stream, connection };
        match hello.protobuf {
            true => wire::write(&mut link, welcome.clone()).await?,
            false => wire::write_json(&mut link, &welcome).await?,
        }
        welcome?;
        if let Caller::Node { id, address, .. } = &hello.caller {
            tracing::debug!(node = id.0, version = ?hello.version, "accepted a connection from a node");
            self.addresses.lock().insert(*id, address.clone());
        }
        Ok((link, hello))
    }

    fn welcome(&self, stream: &MaybeTlsStream, hello: &Hello) -> Welcome {
        match (&hello.caller, stream, &self.identity.secrets) {
            (Caller::Node { id, .. }, MaybeTlsStream::Tls(stream), _) if !tls::is_node(stream, *id) => {
                Err(Rejection::WrongNode)
            }
            (Caller::Node { to: Some(to), .. }, ..) if *to != self.identity.id() => Err(Rejection::WrongNode),
            (Caller::Node { id, start, .. }, ..) => self.check_member(*id, *start).map(|()| vec![]),
            (Caller::Guest { .. }, ..) if hello.purpose != Purpose::Request => Err(Rejection::WrongNode),
            (Caller::Guest { proof }, MaybeTlsStream::Tls(stream), Some(secrets)) => {
                let token = secrets.tokens().find(|token| tls::is_proof(stream, token, Prover::Guest, proof));
                token.and_then(|token| tls::prove(stream, &token, Prover::Host).ok()).ok_or(Rejection::Token)
            }
            (Caller::Guest { .. }, ..) => Ok(vec![]),
        }
    }

    /// A node that this one has no record of has joined while it was away.
    pub(super) fn check_member(&self, node: NodeId, start: Start) -> Result<(), Rejection> {
        let members = self.node().map(|own| own.members().all()).unwrap_or_default();
        match members.get(&node) {
            Some(member) if member.state == MemberState::Removed => Err(Rejection::Removed { node }),
            Some(member) if !start.follows(member.start) => Err(Rejection::Stale { node }),
            _ => Ok(()),
        }
    }

    fn log_rejection(&self, logged_at: &Mutex<Option<Duration>>, peer: SocketAddr, error: &NetError) {
        let (mut logged_at, now) = (logged_at.lock(), self.env.mono());
        if matches!(error, NetError::Rejected(_)) && logged_at.is_none_or(|at| at + LOG_INTERVAL <= now) {
            *logged_at = Some(now);
            tracing::warn!(%peer, %error, "a connection to the rpc port was rejected");
        }
    }

    async fn dispatch(self: Arc<Net>, link: Link, hello: Hello) {
        let Some(host) = self.host.get() else { return };
        let ended = match (hello.purpose, hello.caller.clone()) {
            (Purpose::Request, caller) => self.handle_request(link, &caller).await,
            (_, Caller::Guest { .. }) => return,
            (Purpose::Client, _) => return host.client(link),
            (Purpose::Query, _) => return host.query(link),
            (Purpose::History, _) => return host.history(link),
            (Purpose::Rpc, Caller::Node { id, .. }) => self.accept_rpc(link, id).await,
            (Purpose::Tasks, Caller::Node { id, .. }) => return host.tasks(self.open_task_channel(link, id)),
            (Purpose::Reads, _) => return drop(self.reads.spawn(self.clone().serve_reads(link))),
            (Purpose::Snapshot, _) => transfer::receive(&self, link).await,
            (Purpose::Frames, Caller::Node { id, start, .. }) => self.read_frames(link, id, start).await,
            (Purpose::Heartbeats, Caller::Node { id, start, .. }) => {
                return drop(self.heartbeat.spawn(self.clone().read_heartbeats(link, id, start, hello)));
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, purpose = ?hello.purpose, "a connection of another node has ended");
        }
    }

    async fn read_frames(&self, link: Link, from: NodeId, start: Start) -> Result<(), NetError> {
        read_all(link, |frames| {
            self.check_member(from, start)?;
            if self.node()?.deliver(from, frames).is_err() {
                self.dropped_frames.fetch_add(1, Relaxed);
            }
            Ok(())
        })
        .await
    }

    async fn read_heartbeats(
        self: Arc<Net>,
        mut link: Link,
        from: NodeId,
        start: Start,
        hello: Hello,
    ) -> Result<(), NetError> {
        link.move_here()?;
        read_all(link, |heartbeat| {
            self.check_member(from, start)?;
            self.check_caller(&hello)?;
            self.node()?.liveness().receive(from, heartbeat);
            Ok(())
        })
        .await
    }
}

/// Takes the messages of a connection, and gives keepalive acknowledgements for them, until either fails.
async fn read_all<P: Payload>(
    link: Link,
    mut take: impl FnMut(P) -> Result<(), NetError>,
) -> Result<(), NetError> {
    let (link, keepalive_acks) = keepalive::receive(link);
    let mut link = BufReader::with_capacity(READ_BYTES, link);
    let messages = async {
        loop {
            let message = wire::read_message(&mut link, P::MAX_LENGTH).await?;
            if !message.is_empty() {
                take(wire::parse(message)?)?;
            }
        }
    };
    tokio::select! {
        biased;
        failed = messages => failed,
        error = keepalive_acks => Err(error.into()),
    }
}
