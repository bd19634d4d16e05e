//! A client's connection between the node that took it (`relay`) and the leader.
//!
//! The relay sends a [`Handshake`] behind its length, u32 BE, and after the leader's first message, the client's bytes as they
//! come. The leader sends what it would send to the client, and in between each [`ControlMessage`] as the body of a message of
//! type 5, which PostgreSQL does not have. `proxy.proto` defines both.

use super::wire;
use crate::access::{ClientIdentity, LoginSource, Rule, Transport};
use crate::pgwire::cancel::CancelKey;
use crate::pgwire::encode::message;
use crate::pgwire::startup::Startup;
use crate::role::LeaseStart;
use cluster::NodeId;
use cluster::proto::proxy::Control;
use prost::Message;
use serde::{Deserialize, Serialize};
use sql::session::SerializedSession;
use sql::settings::Keepalive;
use sql::shared::Peer;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub(crate) use cluster::proto::proxy::control::Kind as ControlMessage;

/// The type of the message that holds a control message.
pub(super) const CONTROL: u8 = 5;
/// This limits a session's serialized state.
const MAX_STATE_LENGTH: usize = 4 << 20;
/// With room for the fields around a state.
pub(super) const MAX_CONTROL_LENGTH: usize = MAX_STATE_LENGTH + 64;
/// With room for a state that is escaped, or for the rules beside it.
const MAX_HANDSHAKE_LENGTH: usize = 2 * MAX_STATE_LENGTH;
/// See [`cluster::proto::decode`]. Enough for 20,000 rules that match one client.
const MAX_HANDSHAKE_FIELDS: usize = 1 << 19;

/// A client's connection as seen by the node that accepted it.
#[derive(Clone)]
pub(crate) struct Origin {
    pub(crate) peer: Peer,
    pub(crate) own: Option<SocketAddr>,
    pub(crate) is_tls: bool,
    /// The channel binding data of a TLS connection.
    pub(crate) certificate_hash: Option<Vec<u8>>,
    /// The settings that the socket has.
    pub(crate) keepalive: Keepalive,
    /// The common name in the client's certificate, if it has shown a valid one; empty if that has none.
    pub(crate) client_name: Option<String>,
    /// Whose process is at the other end of the Unix socket.
    pub(crate) uid: Option<u32>,
    /// That user's name, if a rule needs it.
    pub(crate) system_user: Option<String>,
    /// The client's candidate rules on that node; `None`: the node has no rules file.
    pub(crate) rules: Option<Vec<Rule>>,
}

impl Origin {
    /// Before the client has said anything.
    pub(crate) fn new(peer: Peer) -> Origin {
        Origin {
            peer,
            own: None,
            is_tls: false,
            certificate_hash: None,
            keepalive: Keepalive::default(),
            client_name: None,
            uid: None,
            system_user: None,
            rules: None,
        }
    }

    pub(crate) fn transport(&self) -> Transport {
        match self.peer {
            Peer::Tcp(address) if self.is_tls => Transport::Tls(address.ip()),
            Peer::Tcp(address) => Transport::Plain(address.ip()),
            Peer::Local => Transport::Local,
        }
    }

    pub(crate) fn source(&self) -> LoginSource {
        self.peer.address().map_or(LoginSource::Local(self.uid), |address| LoginSource::of(address.ip()))
    }

    pub(crate) fn identity<'s>(&self, startup: &'s Startup) -> ClientIdentity<'s> {
        ClientIdentity { transport: self.transport(), database: &startup.database, role: &startup.user }
    }
}

/// What a client requests from the leader.
#[derive(Clone)]
pub(crate) enum ClientRequest {
    Start(Startup),
    /// The JSON of a `SerializedSession`: a relay keeps it without reading it.
    Resume(String),
    Cancel(CancelKey),
}

#[derive(Clone)]
pub(crate) struct Handshake {
    pub(crate) origin: Origin,
    pub(crate) want: ClientRequest,
    /// Cancel requests that arrived while the client's statement waited for a leader; one may target it (`cancel`).
    pub(crate) cancels: Vec<CancelKey>,
    /// The term whose leader the relay means. The relay drops the stream when it hears of a
    /// later term, and opens another.
    pub(crate) term: Option<u64>,
    pub(crate) relay: Option<NodeId>,
    /// The session's last node has chosen the receiver.
    pub(crate) is_directed: bool,
}

impl Handshake {
    pub(crate) fn new(origin: Origin, want: ClientRequest) -> Handshake {
        Handshake { origin, want, cancels: vec![], term: None, relay: None, is_directed: false }
    }

    pub(crate) async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let body = wire::encode_handshake(self).encode_to_vec();
        to.write_all(&[&u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes(), &body[..]].concat())
            .await?;
        to.flush().await
    }

    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Handshake> {
        let invalid = |why| io::Error::new(io::ErrorKind::InvalidData, why);
        let length = from.read_u32().await? as usize;
        if length > MAX_HANDSHAKE_LENGTH {
            return Err(invalid("a relay's handshake is too long"));
        }
        let mut body = vec![0; length];
        from.read_exact(&mut body).await?;
        let handshake =
            cluster::proto::decode(body.into(), MAX_HANDSHAKE_FIELDS).and_then(wire::decode_handshake);
        handshake.ok_or_else(|| invalid("a relay's handshake is malformed"))
    }
}

/// Appends a control message from the leader to the relay.
pub(crate) fn put_control(out: &mut Vec<u8>, kind: ControlMessage) {
    message(out, CONTROL, |out| Control { kind: Some(kind) }.encode(out).expect("a vector grows"));
}

pub(super) fn read_control(body: &[u8]) -> Option<ControlMessage> {
    Control::decode(body).ok()?.kind
}

/// What the server adds to the fields of a `SerializedSession`.
#[derive(Serialize, Deserialize)]
struct Stamp {
    lease_start: LeaseStart,
}

pub(crate) fn session_state_json(serialized: &SerializedSession, lease: LeaseStart) -> Option<String> {
    #[derive(Serialize)]
    struct Stamped<'i> {
        #[serde(flatten)]
        serialized: &'i SerializedSession,
        #[serde(flatten)]
        stamp: Stamp,
    }
    let stamped = Stamped { serialized, stamp: Stamp { lease_start: lease } };
    serde_json::to_string(&stamped).ok().filter(|json| json.len() <= MAX_STATE_LENGTH)
}

/// The serialized state, and the lease that made it.
pub(crate) fn parse_session_state(json: &str) -> serde_json::Result<(SerializedSession, LeaseStart)> {
    Ok((serde_json::from_str(json)?, serde_json::from_str::<Stamp>(json)?.lease_start))
}
