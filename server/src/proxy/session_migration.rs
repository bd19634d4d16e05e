//! Session migration: no result leaves without a valid lease, and when the lease ends the session migrates if it is idle.
//! It also migrates to its data (`placement`) and from a gateway that retires, but only if its client cannot notice.
//!
//! A session is *idle* from a ReadyForQuery outside a transaction to the client's next message. A relay is notified each time,
//! and gets the session's serialized state whenever that has changed, so that it can do without a leader that dies.

use super::client_connection::{FINAL_MESSAGE_TIMEOUT, leadership_lost};
use super::placement::CommitLeaders;
use super::tunnel::{CONTROL, ControlMessage, Handshake, put_control, session_state_json};
use crate::pgwire::auth::{flush, reject};
use crate::pgwire::connection::Connection;
use crate::pgwire::kind;
use crate::pgwire::socket::Socket;
use crate::role::LeaseStart;
use cluster::NodeId;
use cluster::proto::proxy::{Empty, SessionState};
use sql::SqlState;
use sql::cancel::CancelReason;
use sql::shared::{Phase, SessionHandle};
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::time::Instant;

/// The least time between two attempts to place a session. It bounds their cost, and ends a round trip to a node that refuses.
const PLACEMENT_INTERVAL: Duration = Duration::from_secs(1);

/// A session on its way to another node.
pub(crate) struct Migration {
    pub(crate) state: String,
    /// `None`: wherever its client's node finds a place.
    pub(crate) destination: Option<NodeId>,
}

/// A connection's migration state.
pub(crate) struct IdleState {
    pub(crate) is_idle: bool,
    /// The client has prepared the unnamed statement and has not run it yet: no serialized state holds that.
    awaits_execute: bool,
    /// The version of the serialized state that the relay has, and the lease that it names.
    reported: Option<(u64, LeaseStart)>,
    /// The statement that has come with the session was cancelled during the migration.
    is_cancelled: bool,
    /// The node that its client is connected to, if that is known and another one.
    relay: Option<NodeId>,
    commit_leaders: CommitLeaders,
    placed_at: Instant,
    /// What it does next, instead of reading a message.
    planned: Option<Migration>,
}

impl IdleState {
    /// Of a session that has arrived `here` with this handshake.
    pub(crate) fn after(handshake: &Handshake, here: NodeId, session: &SessionHandle) -> IdleState {
        IdleState {
            is_idle: false,
            awaits_execute: false,
            reported: None,
            is_cancelled: handshake.cancels.iter().any(|key| key.is_of(session)),
            relay: handshake.relay.filter(|relay| *relay != here),
            commit_leaders: if handshake.is_directed {
                CommitLeaders::all_at(here)
            } else {
                CommitLeaders::default()
            },
            placed_at: Instant::now(),
            planned: None,
        }
    }

    /// The client has sent a message.
    pub(crate) fn wake(&mut self, kind: u8, body: &[u8], session: &SessionHandle) {
        self.is_idle = false;
        if matches!(kind, kind::EXECUTE | kind::QUERY | kind::SYNC) && std::mem::take(&mut self.is_cancelled)
        {
            session.cancel.cancel(CancelReason::UserRequest);
        }
        match kind {
            kind::PARSE => self.awaits_execute |= body.first() == Some(&0),
            kind::EXECUTE | kind::QUERY => self.awaits_execute = false,
            _ => {}
        }
    }
}

impl Connection {
    /// ReadyForQuery is in the output, or has been sent by another node.
    pub(crate) fn note_idle(&mut self) {
        self.idle_state.is_idle =
            self.session.txn().phase() == Phase::Idle && !self.idle_state.awaits_execute;
        self.plan_migration();
        if !(self.socket.is_relayed() && self.idle_state.is_idle) {
            return;
        }
        let version = (self.session.state_version(), self.services.lease_start());
        if self.idle_state.reported.replace(version) != Some(version) {
            let state = SessionState { serialized: self.serialized_state() };
            put_control(&mut self.out, ControlMessage::SessionState(state));
        }
        put_control(&mut self.out, ControlMessage::Idle(self.input.taken()));
    }

    /// Whether the relay has the state of this idle session under an earlier lease, and so could soon not resume it elsewhere.
    pub(crate) fn has_outdated_relay(&self) -> bool {
        self.idle_state.is_idle
            && self.idle_state.reported.is_some_and(|(_, lease)| lease != self.services.lease_start())
    }

    fn serialized_state(&mut self) -> Option<String> {
        session_state_json(&self.session.serialized_state()?, self.services.lease_start())
    }

    fn complete_state(&mut self) -> Option<String> {
        session_state_json(&self.session.complete_state()?, self.services.lease_start())
    }

    /// Decides whether the session migrates of its own accord. Costs two loads while one node runs all sessions.
    pub(crate) fn plan_migration(&mut self) {
        let is_retiring = !self.services.is_open();
        if !is_retiring && !self.services.directory.has_gateways() {
            return;
        }
        if let Some(leader) = self.session.take_commit_leader() {
            self.idle_state.commit_leaders.push(leader);
        }
        // A relay can send again only what this node has not read.
        let has_read_ahead = self.socket.is_relayed() && !self.input.is_empty();
        if !self.idle_state.is_idle || has_read_ahead || self.session.handle().is_terminated() {
            return;
        }
        let destination = if is_retiring { None } else { self.better_node() };
        if is_retiring || destination.is_some() {
            self.idle_state.planned = self.complete_state().map(|state| Migration { state, destination });
        }
    }

    fn better_node(&mut self) -> Option<NodeId> {
        let (here, directory, state) = (self.services.node, &self.services.directory, &mut self.idle_state);
        let node = state.commit_leaders.destination(here, state.relay)?;
        if state.placed_at.elapsed() < PLACEMENT_INTERVAL {
            return None;
        }
        state.placed_at = Instant::now();
        let follows_data =
            self.session.settings().show("phantom.follow_data").is_ok_and(|value| value == "on");
        if follows_data { Some(node) } else { state.relay }.filter(|node| directory.takes_sessions(*node))
    }

    /// The session is over. Its relay may not hear of that, and would then try to resume it if it was idle.
    pub(crate) fn revoke_if_ended_here(&self) {
        let handle = self.session.handle();
        let is_cut_off = !self.has_to_go() && (handle.is_terminated() || self.socket.has_lost_relay());
        if self.socket.is_relayed() && self.idle_state.is_idle && (self.ending || is_cut_off) {
            self.services.revoke(handle.pid);
        }
    }

    pub(crate) fn has_to_go(&self) -> bool {
        self.idle_state.is_idle && (self.idle_state.planned.is_some() || self.services.is_leaving())
    }

    /// Migrates or ends the session. Returns the migration if this node has the client, and has to carry it out.
    pub(crate) async fn go(&mut self) -> io::Result<Option<Migration>> {
        if !self.out.is_empty() {
            self.send().await?;
        }
        // `planned` stays set, since `has_to_go` is asked again.
        let (state, destination) = match &mut self.idle_state.planned {
            Some(planned) => (Some(std::mem::take(&mut planned.state)), planned.destination),
            None => (self.complete_state().or_else(|| self.serialized_state()), None),
        };
        let Some(state) = state else {
            return last_word(&mut self.socket, &mut self.out, self.session.handle()).await.map(|()| None);
        };
        self.services.directory.count_migration();
        let migration = Migration { state, destination };
        match self.socket.is_relayed() {
            true => leave(&mut self.socket, Some(migration)).await.map(|()| None),
            false => Ok(Some(migration)),
        }
    }
}

/// Redirects a relay to another node, and waits until it has received the message, since this node may be about to stop.
pub(crate) async fn leave(socket: &mut Socket, migration: Option<Migration>) -> io::Result<()> {
    assert!(socket.is_relayed(), "only a relay is redirected");
    let mut out = vec![];
    let destination = migration.as_ref().and_then(|migration| migration.destination);
    if let Some(Migration { state, .. }) = migration {
        put_control(&mut out, ControlMessage::SessionState(SessionState { serialized: Some(state) }));
    }
    put_control(
        &mut out,
        destination.map_or(ControlMessage::Leave(Empty {}), |node| ControlMessage::MoveTo(node.0)),
    );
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
    send_response(true, socket, out, session).await
}

/// The same, where the output may not depend on the lease.
pub(crate) async fn send_response(
    needs_lease: bool,
    socket: &mut Socket,
    out: &mut Vec<u8>,
    session: &SessionHandle,
) -> io::Result<()> {
    let aborted = |why| Err(io::Error::new(io::ErrorKind::ConnectionAborted, why));
    if let Some(lease) = socket.lease.as_ref().filter(|lease| needs_lease && !lease.is_valid())
        && !only_reports_cancel(out)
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

/// Whether some messages report a cancelled statement, and no result. That holds whichever node leads by now, so the client need not
/// wait for the failover that it has asked not to wait for.
#[cold]
fn only_reports_cancel(mut messages: &[u8]) -> bool {
    let is_cancel =
        |field: &[u8]| field.strip_prefix(b"C") == Some(SqlState::QUERY_CANCELED.code().as_bytes());
    let mut has_cancel = false;
    while let Some((&[kind, a, b, c, d], rest)) = messages.split_first_chunk() {
        let length = (u32::from_be_bytes([a, b, c, d]) as usize).saturating_sub(4);
        let Some((body, rest)) = rest.split_at_checked(length) else { return false };
        match kind {
            kind::ERROR_RESPONSE if body.split(|byte| *byte == 0).any(is_cancel) => has_cancel = true,
            kind::PARSE_COMPLETE | kind::BIND_COMPLETE | kind::READY_FOR_QUERY | CONTROL => {}
            kind::PARAMETER_DESCRIPTION | kind::ROW_DESCRIPTION | kind::NO_DATA => {}
            _ => return false,
        }
        messages = rest;
    }
    has_cancel
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cancel_needs_no_lease_unless_it_comes_with_a_result() {
        let [columns, row, tag, ready]: [&[u8]; 4] =
            [b"T\0\0\0\x06\0\0", b"D\0\0\0\x06\0\0", b"C\0\0\0\x0bCOMMIT\0", b"Z\0\0\0\x05I"];
        let [cancel, duplicate]: [&[u8]; 2] = [b"E\0\0\0\x0cC57014\0\0", b"E\0\0\0\x0cC23505\0\0"];
        assert!(only_reports_cancel(&[columns, cancel, ready].concat()));
        for others in [
            [columns, row, cancel],
            [tag, cancel, ready],
            [duplicate, ready, cancel],
            [columns, ready, ready],
        ] {
            assert!(!only_reports_cancel(&others.concat()));
        }
    }
}
