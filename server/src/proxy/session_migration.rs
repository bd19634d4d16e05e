//! Session migration: no response leaves without a valid lease, and when the lease ends the session migrates if it is idle.
//!
//! A session is *idle* from a ReadyForQuery outside a transaction to the client's next message. A relay is notified each time,
//! and gets the session's serialized state whenever that has changed, so that it can do without a leader that dies.

use super::client_connection::{FINAL_MESSAGE_TIMEOUT, leadership_lost};
use super::tunnel::{ClientRequest, ControlMessage, session_state_json};
use crate::pgwire::auth::{flush, reject};
use crate::pgwire::cancel::CancelKey;
use crate::pgwire::connection::Connection;
use crate::pgwire::socket::Socket;
use sql::cancel::CancelReason;
use sql::shared::{Phase, SessionHandle};
use std::io;
use std::pin::pin;
use tokio::io::AsyncWriteExt;

/// A connection's migration state.
#[derive(Default)]
pub(crate) struct IdleState {
    pub(crate) is_idle: bool,
    /// The client has prepared the unnamed statement and has not run it yet: no serialized state holds that.
    awaits_execute: bool,
    /// The version of the serialized state that the relay has.
    reported: Option<u64>,
    /// The statement that has come with the session was cancelled during the migration.
    is_cancelled: bool,
}

impl IdleState {
    /// Of a session that has arrived with these requests.
    pub(crate) fn after(cancels: &[CancelKey], session: &SessionHandle) -> IdleState {
        IdleState { is_cancelled: cancels.iter().any(|key| key.is_of(session)), ..IdleState::default() }
    }

    /// The client has sent a message.
    pub(crate) fn wake(&mut self, kind: u8, body: &[u8], session: &SessionHandle) {
        self.is_idle = false;
        if matches!(kind, b'E' | b'Q' | b'S') && std::mem::take(&mut self.is_cancelled) {
            session.cancel.cancel(CancelReason::UserRequest);
        }
        match kind {
            b'P' => self.awaits_execute |= body.first() == Some(&0),
            b'E' | b'Q' => self.awaits_execute = false,
            _ => {}
        }
    }
}

impl Connection {
    /// ReadyForQuery is in the output, or has been sent by another node.
    pub(crate) fn note_idle(&mut self) {
        self.idle_state.is_idle =
            self.session.txn().phase() == Phase::Idle && !self.idle_state.awaits_execute;
        let Some(encoding) = self.socket.relay_encoding().filter(|_| self.idle_state.is_idle) else { return };
        let version = self.session.state_version();
        if self.idle_state.reported.replace(version) != Some(version) {
            ControlMessage::SessionState(self.serialized_state()).put(encoding, &mut self.out);
        }
        ControlMessage::IdleState(self.input.taken()).put(encoding, &mut self.out);
    }

    fn serialized_state(&mut self) -> Option<String> {
        session_state_json(&self.session.serialized_state()?, self.leading.resumption.start)
    }

    /// The session is over. Its relay may not hear of that, and would then try to resume it if it was idle.
    pub(crate) fn revoke_if_ended_here(&self) {
        let handle = self.session.handle();
        let is_cut_off = !self.has_to_go() && (handle.is_terminated() || self.socket.has_lost_relay());
        if self.socket.is_relayed() && self.idle_state.is_idle && (self.ending || is_cut_off) {
            self.leading.resumption.revoke(handle.pid);
        }
    }

    pub(crate) fn has_to_go(&self) -> bool {
        self.idle_state.is_idle && self.leading.is_leaving()
    }

    /// Migrates or ends the session. Returns the request for the next leader, if this node has to send it.
    pub(crate) async fn go(&mut self) -> io::Result<Option<ClientRequest>> {
        if !self.out.is_empty() {
            self.send().await?;
        }
        let Some(serialized) = self.serialized_state() else {
            return last_word(&mut self.socket, &mut self.out, self.session.handle()).await.map(|()| None);
        };
        match self.socket.is_relayed() {
            true => leave(&mut self.socket).await.map(|()| None),
            false => Ok(Some(ClientRequest::Resume(serialized))),
        }
    }
}

/// Redirects a relay to the next leader, and waits until it has received the message, since this node may be about to stop.
pub(crate) async fn leave(socket: &mut Socket) -> io::Result<()> {
    let (encoding, mut out) = (socket.relay_encoding().expect("only a relay is redirected"), vec![]);
    ControlMessage::Leave.put(encoding, &mut out);
    let said = async {
        flush(socket, &mut out).await?;
        tokio::io::copy(socket, &mut tokio::io::sink()).await
    };
    tokio::time::timeout(FINAL_MESSAGE_TIMEOUT, said).await?.map(drop)
}

async fn last_word(socket: &mut Socket, out: &mut Vec<u8>, session: &SessionHandle) -> io::Result<()> {
    out.clear();
    let trace = crate::pgwire::connection_log::rejected(
        &sql::log::LogContext::of(session),
        &leadership_lost().into(),
    );
    tokio::time::timeout(FINAL_MESSAGE_TIMEOUT, reject(socket, out, &leadership_lost(), trace)).await??;
    socket.shutdown().await
}

/// Sends the output, once the lease says that no other node has served since it was read. A client that reads nothing keeps
/// its session until that is terminated.
pub(crate) async fn send(socket: &mut Socket, out: &mut Vec<u8>, session: &SessionHandle) -> io::Result<()> {
    let aborted = |why| Err(io::Error::new(io::ErrorKind::ConnectionAborted, why));
    if let Some(lease) = socket.lease.as_ref().filter(|lease| !lease.is_valid())
        && !Box::pin(lease.confirmed()).await
    {
        Box::pin(last_word(socket, out, session)).await?;
        return aborted("the lease is over");
    }
    match session.or_terminated(pin!(flush(socket, out))).await {
        Some(sent) => sent,
        None => aborted("terminated while the client read nothing"),
    }
}
