//! A client connection across migrations of its session, which runs locally (`login`, `connection`) or on another node
//! (`relay`). The client waits during a migration.

use super::relay::{Relay, RelayOutcome, Stop};
use super::tunnel::{ClientRequest, Handshake};
use crate::pgwire::Shared;
use crate::pgwire::cancel::PendingCancels;
use crate::pgwire::input::Input;
use crate::pgwire::login::{self, Admitted};
use crate::pgwire::socket::Socket;
use crate::pgwire::{auth, connection_log};
use crate::role::{Role, Services, Serving};
use crate::spread::SessionHost;
use cluster::NodeId;
use cluster::net::ConnectionPermit;
use futures::FutureExt;
use sql::{SqlError, SqlState};
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until};

/// How long a client that has requested something waits while no leader is reachable: several elections.
const NO_LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long it waits for a reachable leader that accepts no sessions: far above a handover and the start of a lease.
const NOT_SERVING_TIMEOUT: Duration = Duration::from_secs(15);
/// Pause before the same leader is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Time for a last message to a client that may read nothing.
pub(crate) const FINAL_MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection that has no session on this node.
pub(crate) struct ClientConnection {
    pub(crate) socket: Socket,
    /// Client input that has not been processed.
    pub(crate) input: Input,
    /// Output that has not been sent to the client.
    pub(crate) out: Vec<u8>,
    pub(crate) handshake: Handshake,
    /// While no leader has the session.
    pub(crate) heard: Option<PendingCancels>,
    /// The node to try first, once.
    pub(crate) destination: Option<NodeId>,
}

/// Where a client's session is to run.
enum Route {
    Here(Arc<Services>),
    Relayed(SessionHost),
}

impl Route {
    /// `None`: the node takes no sessions.
    fn to(node: NodeId, role: &Role, serving: &Serving) -> Option<Route> {
        if node == role.node.cluster.id() {
            let is_fit =
                |it: &Arc<Services>| it.is_open() && (it.of_leader().is_some() || it.lease.is_valid());
            return role.services().filter(is_fit).map(Route::Here);
        }
        let host = match serving {
            Serving::At(leader, term) if *leader == node => Some(SessionHost { node, term: *term, epoch: 0 }),
            Serving::At(_, term) => role.directory.open_gateway(node, *term),
            Serving::Here(services) => role.directory.open_gateway(node, services.lease.term()),
            Serving::Soon | Serving::Nobody => None,
        };
        host.map(Route::Relayed)
    }

    /// This node if it takes sessions, or else the meta leader.
    fn nearest(role: &Role, serving: &Serving) -> Option<Route> {
        Route::to(role.node.cluster.id(), role, serving).or_else(|| match serving {
            Serving::At(leader, _) => Route::to(*leader, role, serving),
            _ => None,
        })
    }
}

pub(crate) fn leadership_lost() -> SqlError {
    SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to a change of the leader")
        .with_detail(
            "An open transaction is rolled back. A commit that was not acknowledged may have happened or not.",
        )
        .with_hint("Connect again, to any node.")
}

const NO_LEADER_HINT: &str = "A majority of the voters has to run and reach each other. Try another node.";

/// For a client that is logging in.
pub(crate) fn no_leader_yet() -> SqlError {
    SqlError::new(SqlState::CANNOT_CONNECT_NOW, "this node knows no leader of the cluster")
        .with_hint(NO_LEADER_HINT)
}

/// For a client that has a session.
pub(crate) fn no_leader() -> SqlError {
    SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection: this node knows no leader")
        .with_hint(NO_LEADER_HINT)
}

pub(crate) fn terminated() -> SqlError {
    SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
}

impl ClientConnection {
    pub(crate) fn new(socket: Socket, input: Input, out: Vec<u8>, handshake: Handshake) -> ClientConnection {
        ClientConnection { socket, input, out, handshake, heard: None, destination: None }
    }

    /// Serves the client until it leaves or is sent away, on a network thread.
    pub(crate) async fn stay(
        mut self,
        shared: &Shared,
        pass: &ConnectionPermit,
        elsewhere: &Handle,
    ) -> io::Result<()> {
        let (mut serving, mut leader_wait) = (shared.role.serving(), LeaderWait::default());
        loop {
            auth::flush(&mut self.socket, &mut self.out).await?;
            if shared.role.is_closing() {
                return self.send_away(&terminated()).await;
            }
            if matches!(self.handshake.want, ClientRequest::Start(_))
                && let Some(progress) = shared.role.restore_progress()
            {
                let message = format!("the cluster is being restored: {progress}");
                return self.send_away(&SqlError::new(SqlState::CANNOT_CONNECT_NOW, message)).await;
            }
            self.take_cancels_along();
            let place = serving.borrow_and_update().clone();
            let began = Instant::now();
            let directed = self.destination.take().and_then(|node| Route::to(node, &shared.role, &place));
            self.handshake.is_directed = directed.is_some();
            // An idle session need not try a node that serves only stale reads.
            let cut_off = || shared.role.cut_off().filter(|_| self.is_waiting()).map(Route::Here);
            match directed.or_else(|| Route::nearest(&shared.role, &place)).or_else(cut_off) {
                Some(Route::Here(services)) => match login::in_time(self, shared, &services, pass, elsewhere)
                    .await?
                {
                    Admitted::Session(connection) => {
                        let Some(moved) = connection.serve(elsewhere.clone()).await? else { return Ok(()) };
                        (self, leader_wait) = (*moved, LeaderWait::default());
                        continue;
                    }
                    Admitted::Elsewhere(client_conn) => self = client_conn,
                    Admitted::No => return Ok(()),
                },
                Some(Route::Relayed(host)) => match self.relay(shared, host, pass).await {
                    Some(RelayOutcome::Over) => return self.send_away_silently().await,
                    Some(RelayOutcome::Lost) => return self.send_away(&leadership_lost()).await,
                    Some(RelayOutcome::GoesOn) if began.elapsed() > RETRY_INTERVAL => {
                        leader_wait = LeaderWait::default()
                    }
                    Some(RelayOutcome::GoesOn) | None => {}
                },
                None => {}
            }
            if self.handshake.is_directed || self.destination.is_some() {
                continue;
            }
            let waits = self.is_waiting();
            let deadline = waits.then(|| leader_wait.deadline(matches!(place, Serving::Nobody)));
            drop(place);
            self.heard.get_or_insert_with(|| shared.cancels.listen());
            tokio::select! {
                _ = serving.changed() => {}
                () = sleep(RETRY_INTERVAL) => {}
                () = sleep_until(deadline.unwrap_or(began)), if waits => return self.give_up().await,
                read = self.input.read(&mut self.socket), if !waits => if read? == 0 { return Ok(()) },
            }
        }
    }

    /// Whether the client has requested something.
    fn is_waiting(&self) -> bool {
        !self.input.is_empty() || !matches!(self.handshake.want, ClientRequest::Resume(_))
    }

    /// The cancel requests can only target a statement that the client has already sent.
    fn take_cancels_along(&mut self) {
        let Some(heard) = &mut self.heard else { return };
        heard.add_to(&mut self.handshake.cancels);
        if !self.handshake.cancels.is_empty() && self.input.is_empty() {
            // If the client is gone, the next read reports that again.
            drop(self.input.read(&mut self.socket).now_or_never());
        }
        if self.input.is_empty() {
            self.handshake.cancels.clear();
        }
    }

    /// Until the leader or the client is gone. `None`: the leader was not reached.
    async fn relay(
        &mut self,
        shared: &Shared,
        host: SessionHost,
        pass: &ConnectionPermit,
    ) -> Option<RelayOutcome> {
        let mut replaced = pin!(replaced(shared, host));
        let mut stream = tokio::select! {
            stream = shared.multiplexers.open(shared.role.node.net.as_ref()?, host) => stream?,
            () = &mut replaced => return None,
        };
        (self.handshake.term, self.handshake.relay) =
            (Some(host.term.0), Some(shared.role.node.cluster.id()));
        tokio::select! {
            written = self.handshake.write(&mut stream) => written.ok()?,
            () = &mut replaced => return None,
        }
        if matches!(self.handshake.want, ClientRequest::Cancel(_)) {
            // The client treats the closing of its connection as the response.
            drop(tokio::time::timeout(FINAL_MESSAGE_TIMEOUT, stream.read_u8()).await);
            return Some(RelayOutcome::Over);
        }
        let _counted = Counted::new(shared);
        let (mut relay, mut closes, mut is_closing) =
            (Relay::new(self, stream, pass), pin!(shared.role.closes()), false);
        let stop = poll_fn(|cx| {
            is_closing = is_closing || closes.as_mut().poll(cx).is_ready();
            match relay.poll(cx, is_closing) {
                Poll::Pending if pass.poll_turned_out(cx).is_ready() => Poll::Ready(Stop::ClientGone),
                Poll::Pending => replaced.as_mut().poll(cx).map(|()| Stop::LeaderGone),
                stopped => stopped,
            }
        });
        Some(match stop.await {
            Stop::ClientGone => RelayOutcome::Over,
            Stop::LeaderGone => relay.part(),
            Stop::Idle => RelayOutcome::GoesOn,
        })
    }

    async fn give_up(self) -> io::Result<()> {
        let error = match self.handshake.want {
            ClientRequest::Start(_) => no_leader_yet(),
            ClientRequest::Resume(_) => no_leader(),
            ClientRequest::Cancel(_) => return Ok(()),
        };
        self.send_away(&error).await
    }

    pub(crate) async fn send_away(mut self, error: &SqlError) -> io::Result<()> {
        let trace =
            connection_log::rejected(&connection_log::stranger(&self.handshake), &error.clone().into());
        tokio::time::timeout(
            FINAL_MESSAGE_TIMEOUT,
            auth::reject(&mut self.socket, &mut self.out, error, trace),
        )
        .await?
    }

    async fn send_away_silently(mut self) -> io::Result<()> {
        tokio::time::timeout(FINAL_MESSAGE_TIMEOUT, auth::flush(&mut self.socket, &mut self.out)).await?
    }
}

/// Ends when a gateway's epoch or the meta leader's term has ended, or no leader has been reachable for too long.
async fn replaced(shared: &Shared, host: SessionHost) {
    let mut serving = shared.role.serving();
    loop {
        let is_vacant = match *serving.borrow_and_update() {
            Serving::At(_, now) if now == host.term => false,
            Serving::Here(ref services) if services.lease.term() == host.term => false,
            Serving::Soon if shared.role.node.cluster.leaseholder().borrow().term() == Some(host.term) => {
                false
            }
            Serving::Nobody => true,
            _ if host.epoch != 0 => false,
            _ => return,
        };
        tokio::select! {
            Ok(()) = serving.changed() => {}
            () = sleep(NO_LEADER_TIMEOUT), if is_vacant => return,
            () = shared.role.directory.epoch_ended(host), if host.epoch != 0 => return,
            else => return,
        }
    }
}

/// Since when a client has been waiting.
#[derive(Default)]
struct LeaderWait {
    unserved: Option<Instant>,
    without_leader: Option<Instant>,
}

impl LeaderWait {
    fn deadline(&mut self, is_vacant: bool) -> Instant {
        let unserved = *self.unserved.get_or_insert_with(Instant::now) + NOT_SERVING_TIMEOUT;
        self.without_leader = is_vacant.then(|| self.without_leader.unwrap_or_else(Instant::now));
        self.without_leader.map_or(unserved, |since| unserved.min(since + NO_LEADER_TIMEOUT))
    }
}

/// A relayed session, as the node counts them.
struct Counted<'s>(&'s Shared);

impl<'s> Counted<'s> {
    fn new(shared: &'s Shared) -> Counted<'s> {
        shared.relayed.fetch_add(1, Relaxed);
        Counted(shared)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.relayed.fetch_sub(1, Relaxed);
    }
}
