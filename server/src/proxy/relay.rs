//! A client whose session runs on another node: its bytes go to the leader and back (`tunnel`).
//!
//! The relay holds the session's serialized state and the client's most recent bytes. If the leader fails while the session is
//! idle, or announces that it steps down, the session resumes transparently on the next leader, which receives the unprocessed
//! bytes. Otherwise the outcome of those bytes is unknown, and the connection is closed.

use super::client_connection::ClientConnection;
use super::demultiplexer::{Demultiplexed, Demultiplexer};
use super::multiplexer::Stream;
use super::tunnel::{ClientRequest, ControlMessage, Handshake};
use super::wire::decode_keepalive;
use crate::pgwire::encode::without_body;
use crate::pgwire::input::Input;
use crate::pgwire::keepalive::TcpKeepalive;
use crate::pgwire::kind;
use cluster::net::ConnectionPermit;
use cluster::proto::proxy::SessionState;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes that are read at once, on the stack.
const READ_BYTES: usize = 32 << 10;
/// What each direction keeps of its buffer while the session is idle.
const MAX_IDLE_CAPACITY: usize = 4 << 10;
/// The minimum of sent bytes retained for replay: more than a stream's window, which is all that a leader may leave unread.
const REPLAY_BUFFER_BYTES: usize = 640 << 10;
/// The message with which a client leaves.
const TERMINATE: &[u8] = &without_body(kind::TERMINATE);

/// Why a relay stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    ClientGone,
    /// The leader has closed the connection or is unreachable.
    LeaderGone,
    /// The session is idle, and this node is to end.
    Idle,
}

/// What is to become of the client.
pub(super) enum RelayOutcome {
    /// Its session continues at the next leader.
    GoesOn,
    /// The client must be notified that its session is lost.
    Lost,
    /// The client has been notified, or cannot be.
    Over,
}

/// See the module.
pub(super) struct Relay<'v> {
    client_conn: &'v mut ClientConnection,
    stream: Stream,
    pass: &'v ConnectionPermit,
    up: Up,
    demultiplexer: Demultiplexer,
    /// For the client, of which it has got `delivered` bytes.
    down: Vec<u8>,
    delivered: usize,
    session: Known,
}

/// The client's bytes.
struct Up {
    /// The most recent bytes, from position `first` of the stream to the leader. Those before `sent` have been sent.
    bytes: Vec<u8>,
    first: u64,
    sent: usize,
    client_has_closed: bool,
}

/// The session's state as the leader has reported it.
#[derive(Default)]
struct Known {
    has_spoken: bool,
    /// Client bytes that had been processed when the session became idle; `None` after any later message.
    idle_at: Option<u64>,
    cannot_move: bool,
    leaves: bool,
    /// The client has been notified that its session is over.
    has_failed: bool,
}

impl<'v> Relay<'v> {
    /// The stream has taken the handshake.
    pub(super) fn new(
        client_conn: &'v mut ClientConnection,
        stream: Stream,
        pass: &'v ConnectionPermit,
    ) -> Relay<'v> {
        let up = Up { bytes: client_conn.input.take_unread(), first: 0, sent: 0, client_has_closed: false };
        let session = Known { idle_at: Some(0), ..Known::default() };
        Relay {
            client_conn,
            stream,
            pass,
            up,
            demultiplexer: Demultiplexer::default(),
            down: vec![],
            delivered: 0,
            session,
        }
    }

    /// Whether the client waits for nothing.
    pub(super) fn is_idle(&self) -> bool {
        let has_logged_in =
            matches!(self.client_conn.handshake.want, ClientRequest::Resume(_)) || self.session.cannot_move;
        has_logged_in
            && self.down.is_empty()
            && self.session.idle_at == Some(self.up.first + self.up.bytes.len() as u64)
    }

    /// Carries bytes both ways; neither waits for the other. With `until_idle` it stops between two transactions.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, until_idle: bool) -> Poll<Stop> {
        loop {
            let down = self.poll_down(cx);
            if until_idle && self.is_idle() {
                return Poll::Ready(Stop::Idle);
            }
            match (down, self.poll_up(cx)) {
                (Poll::Ready(Err(stop)), _) | (_, Poll::Ready(Err(stop))) => return Poll::Ready(stop),
                (Poll::Pending, Poll::Pending) => {
                    if self.is_idle() {
                        self.down.shrink_to(MAX_IDLE_CAPACITY);
                        self.up.bytes.shrink_to(MAX_IDLE_CAPACITY);
                    }
                    return Poll::Pending;
                }
                _ => {}
            }
        }
    }

    /// One read from the leader, after the client has taken the one before.
    fn poll_down(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Stop>> {
        ready!(self.poll_send_to_client(cx))?;
        if self.session.leaves {
            return Poll::Ready(Err(Stop::LeaderGone));
        }
        let mut buffer = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut buffer);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut read)).map_err(|_| Stop::LeaderGone)?;
        if read.filled().is_empty() {
            return Poll::Ready(Err(Stop::LeaderGone));
        }
        let Relay { client_conn, session, pass, .. } = self;
        let hear = |demultiplexed| session.hear(demultiplexed, client_conn, pass);
        self.demultiplexer.demultiplex(read.filled(), &mut self.down, hear).map_err(|_| Stop::LeaderGone)?;
        self.poll_send_to_client(cx)
    }

    fn poll_send_to_client(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Stop>> {
        if !self.down.is_empty() {
            let written = poll_write_all(&mut self.client_conn.socket, cx, &self.down, &mut self.delivered);
            ready!(written).map_err(|_| Stop::ClientGone)?;
            self.down.clear();
            self.delivered = 0;
        }
        Poll::Ready(Ok(()))
    }

    /// One read from the client, after the leader has taken the one before.
    fn poll_up(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Stop>> {
        let up = &mut self.up;
        if !self.session.has_spoken || self.session.leaves {
            return Poll::Pending;
        }
        // A failed write is detected by the next read, which may also return the leader's reason.
        let Ok(()) = ready!(poll_write_all(&mut self.stream, cx, &up.bytes, &mut up.sent)) else {
            return Poll::Pending;
        };
        if up.client_has_closed {
            return Poll::Pending;
        }
        up.forget(self.session.idle_at);
        let mut buffer = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut buffer);
        ready!(Pin::new(&mut self.client_conn.socket).poll_read(cx, &mut read))
            .map_err(|_| Stop::ClientGone)?;
        up.bytes.extend_from_slice(read.filled());
        if read.filled().is_empty() {
            // It may still wait for responses.
            up.client_has_closed = true;
            self.stream.end();
        }
        Poll::Ready(Ok(()))
    }

    /// Handles the loss of the leader. Its undelivered messages stay in the client connection's output.
    pub(super) fn part(self) -> RelayOutcome {
        let Relay { client_conn, up, session, down, delivered, demultiplexer, .. } = self;
        client_conn.out = down[delivered..].to_vec();
        let idle_at =
            session.idle_at.and_then(|idle_at| usize::try_from(idle_at.checked_sub(up.first)?).ok());
        let untouched = idle_at
            .filter(|idle_at| session.leaves || *idle_at == up.sent)
            .and_then(|idle_at| up.bytes.get(idle_at..));
        match untouched {
            _ if session.has_failed || !demultiplexer.is_between_messages() => RelayOutcome::Over,
            // What it has sent before its end is still to run, if the session has only migrated.
            _ if up.client_has_closed && !session.leaves => RelayOutcome::Over,
            Some(bytes) if !session.cannot_move => {
                client_conn.input = Input::of(bytes);
                RelayOutcome::GoesOn
            }
            // The leader has closed at the client's request, possibly before the client has closed its own end.
            _ if up.bytes.ends_with(TERMINATE) => RelayOutcome::Over,
            _ => RelayOutcome::Lost,
        }
    }
}

impl Up {
    /// Drops the bytes that have been processed, and old bytes when there are many. All have been sent.
    fn forget(&mut self, idle_at: Option<u64>) {
        let processed =
            idle_at.map_or(0, |idle_at| usize::try_from(idle_at.saturating_sub(self.first)).unwrap_or(0));
        let old = if self.bytes.len() > 2 * REPLAY_BUFFER_BYTES {
            self.bytes.len() - REPLAY_BUFFER_BYTES
        } else {
            0
        };
        let gone = processed.max(old).min(self.sent);
        self.bytes.drain(..gone);
        self.first += gone as u64;
        self.sent -= gone;
    }
}

impl Known {
    fn hear(
        &mut self,
        demultiplexed: Demultiplexed,
        client_conn: &mut ClientConnection,
        pass: &ConnectionPermit,
    ) {
        self.has_spoken = true;
        let Handshake { origin, want, cancels, .. } = &mut client_conn.handshake;
        match demultiplexed {
            Demultiplexed::Message => self.idle_at = None,
            Demultiplexed::Fatal => (self.idle_at, self.has_failed) = (None, true),
            Demultiplexed::ControlMessage(ControlMessage::SessionState(SessionState { serialized })) => {
                pass.is_known();
                (*cancels, client_conn.heard) = (vec![], None);
                self.cannot_move = serialized.is_none();
                serialized.into_iter().for_each(|serialized| *want = ClientRequest::Resume(serialized));
            }
            Demultiplexed::ControlMessage(ControlMessage::Idle(processed)) => self.idle_at = Some(processed),
            Demultiplexed::ControlMessage(ControlMessage::Leave(_)) => self.leaves = true,
            Demultiplexed::ControlMessage(ControlMessage::MoveTo(node)) => {
                (self.leaves, client_conn.destination) = (true, Some(cluster::NodeId(node)))
            }
            Demultiplexed::ControlMessage(ControlMessage::Keepalive(requested)) => {
                let requested = decode_keepalive(requested);
                if let Some(tcp) = client_conn.socket.tcp() {
                    TcpKeepalive::of(origin.keepalive).follow(tcp, requested);
                }
                origin.keepalive = requested;
            }
        }
    }
}

fn poll_write_all(
    to: &mut (impl AsyncWrite + Unpin),
    cx: &mut Context<'_>,
    bytes: &[u8],
    written: &mut usize,
) -> Poll<io::Result<()>> {
    while *written < bytes.len() {
        match ready!(Pin::new(&mut *to).poll_write(cx, &bytes[*written..]))? {
            0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            more => *written += more,
        }
    }
    Pin::new(to).poll_flush(cx)
}
