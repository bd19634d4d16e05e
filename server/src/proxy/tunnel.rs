//! A client's connection between the node that took it (`relay`) and the leader.
//!
//! The relay sends a [`Handshake`] (length u32 BE, JSON), and after the leader's first message, the client's bytes as they
//! come. The leader sends what it would send to the client, and in between messages of types that PostgreSQL does not have:
//!
//! | type | body | meaning |
//! |---|---|---|
//! | 1 | the session's serialized state as JSON, or nothing | the new session state; nothing: it cannot move |
//! | 2 | u64 BE | it is idle: this many bytes of the client's are processed, and no transaction is open |
//! | 3 | | this leader steps down, and has processed nothing since the session was last idle, or since the handshake |
//! | 4 | four i32 BE | the session's settings for TCP's probes |

use crate::access::{ClientIdentity, LoginSource, Rule, Transport};
use crate::pgwire::cancel::CancelKey;
use crate::pgwire::encode::message;
use crate::pgwire::startup::Startup;
use crate::role::LeaseStart;
use serde::{Deserialize, Serialize};
use sql::session::SerializedSession;
use sql::settings::Keepalive;
use sql::shared::Peer;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const SESSION_STATE: u8 = 1;
const IDLE: u8 = 2;
const LEAVE: u8 = 3;
const KEEPALIVE: u8 = 4;
/// Of a handshake and of the leader's own messages: above the largest serialized state in JSON.
pub(crate) const MAX_LENGTH: usize = 4 << 20;

/// A client's connection as seen by the node that accepted it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) peer: Peer,
    pub(crate) own: Option<SocketAddr>,
    pub(crate) is_tls: bool,
    /// The channel binding data of a TLS connection.
    pub(crate) certificate_hash: Option<Vec<u8>>,
    /// As the socket has it: see `numbers`.
    pub(crate) keepalive: [i32; 4],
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
            keepalive: [0; 4],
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
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum ClientRequest {
    Start(Startup),
    /// The JSON of a `SerializedSession`: a relay keeps it without reading it.
    Resume(String),
    Cancel(CancelKey),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Handshake {
    pub(crate) origin: Origin,
    pub(crate) want: ClientRequest,
    /// Cancel requests that arrived while the client's statement waited for a leader; one may target it (`cancel`).
    pub(crate) cancels: Vec<CancelKey>,
    /// The term whose leader the relay means; older versions do not name it. The relay drops the stream when it hears of a
    /// later term, and opens another.
    #[serde(default)]
    pub(crate) term: Option<u64>,
}

impl Handshake {
    pub(crate) fn new(origin: Origin, want: ClientRequest) -> Handshake {
        Handshake { origin, want, cancels: vec![], term: None }
    }

    pub(crate) async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let json = serde_json::to_vec(self)?;
        to.write_all(&[&u32::try_from(json.len()).unwrap_or(u32::MAX).to_be_bytes(), &json[..]].concat())
            .await?;
        to.flush().await
    }

    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Handshake> {
        let length = from.read_u32().await? as usize;
        let mut json = vec![0; length.min(2 * MAX_LENGTH)];
        from.read_exact(&mut json).await?;
        Ok(serde_json::from_slice(&json)?)
    }
}

/// A control message from the leader to the relay.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ControlMessage {
    SessionState(Option<String>),
    IdleState(u64),
    Leave,
    Keepalive(Keepalive),
}

impl ControlMessage {
    pub(crate) fn is_kind(kind: u8) -> bool {
        (SESSION_STATE..=KEEPALIVE).contains(&kind)
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        match self {
            ControlMessage::SessionState(json) => {
                message(out, SESSION_STATE, |out| out.extend(json.iter().flat_map(|json| json.bytes())))
            }
            ControlMessage::IdleState(processed) => {
                message(out, IDLE, |out| out.extend_from_slice(&processed.to_be_bytes()))
            }
            ControlMessage::Leave => message(out, LEAVE, |_| {}),
            ControlMessage::Keepalive(requested) => {
                message(out, KEEPALIVE, |out| {
                    out.extend(numbers(*requested).iter().flat_map(|n| n.to_be_bytes()))
                });
            }
        }
    }

    pub(crate) fn read(kind: u8, body: &[u8]) -> Option<ControlMessage> {
        match kind {
            SESSION_STATE if body.is_empty() => Some(ControlMessage::SessionState(None)),
            SESSION_STATE => {
                Some(ControlMessage::SessionState(Some(std::str::from_utf8(body).ok()?.to_owned())))
            }
            IDLE => Some(ControlMessage::IdleState(u64::from_be_bytes(body.try_into().ok()?))),
            LEAVE => Some(ControlMessage::Leave),
            _ => {
                let numbers: &[[u8; 4]; 4] = body.as_chunks().0.try_into().ok()?;
                Some(ControlMessage::Keepalive(keepalive(numbers.map(i32::from_be_bytes))))
            }
        }
    }
}

/// What the server adds to the fields of a `SerializedSession`. Older versions neither write nor read it.
#[derive(Serialize, Deserialize)]
struct Stamp {
    lease_start: Option<LeaseStart>,
}

pub(crate) fn session_state_json(serialized: &SerializedSession, lease: LeaseStart) -> Option<String> {
    #[derive(Serialize)]
    struct Stamped<'i> {
        #[serde(flatten)]
        serialized: &'i SerializedSession,
        #[serde(flatten)]
        stamp: Stamp,
    }
    let stamped = Stamped { serialized, stamp: Stamp { lease_start: Some(lease) } };
    serde_json::to_string(&stamped).ok().filter(|json| json.len() <= MAX_LENGTH)
}

/// The serialized state, and the lease that made it.
pub(crate) fn parse_session_state(json: &str) -> serde_json::Result<(SerializedSession, Option<LeaseStart>)> {
    Ok((serde_json::from_str(json)?, serde_json::from_str::<Stamp>(json)?.lease_start))
}

pub(crate) fn numbers(keepalive: Keepalive) -> [i32; 4] {
    [keepalive.idle, keepalive.interval, keepalive.count, keepalive.user_timeout]
}

pub(crate) fn keepalive([idle, interval, count, user_timeout]: [i32; 4]) -> Keepalive {
    Keepalive { idle, interval, count, user_timeout }
}
