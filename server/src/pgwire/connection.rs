//! The session loop: messages in, responses out.
//!
//! Most messages are handled at once (`message_now`): nothing of them becomes a future. What may wait for a lock, a commit or
//! the disk is left to `message`. Output is sent before the loop waits for anything. Other connections live on the same thread:
//! with a message that may compute for long the whole connection moves to the runtime for such work, where it takes no thread
//! from others (`sql::resources::blocking_task`), and comes back when it is done.
//!
//! After an error in the extended protocol messages are skipped up to Sync. The wait for a silent client is in `idle`.

use super::connection_log;
use super::decode;
use super::encode;
use super::idle::{REST_INTERVAL, Woken};
use super::input::{Frame, Input};
use super::keepalive::TcpKeepalive;
use super::kind;
use super::row::FLUSH_BYTES;
use super::run::await_admission;
use super::socket::Socket;
use super::statements::Timed;
use crate::proxy::client_connection::{ClientConnection, no_leader};
use crate::proxy::session_migration::{IdleState, Migration, send_response};
use crate::proxy::tunnel::{self, ClientRequest, Handshake, Origin};
use crate::role::Services;
use sql::resources::BlockingTask;
use sql::session::retry::{self, PendingCommit};
use sql::session::{Portal, Session, Step};
use sql::settings::{ErrorLevel, NoticeLevel, Statements};
use sql::shared::Phase;
use sql::types::Encoding;
use sql::{SqlError, SqlState};
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

/// A longer message counts as slow, whatever it requests.
const SHORT_MESSAGE: usize = 64 << 10;

/// One connection after its authentication.
pub(crate) struct Connection {
    pub(crate) socket: Socket,
    pub(crate) input: Input,
    pub(crate) out: Vec<u8>,
    pub(crate) session: Session,
    /// `out` holds something that the client waits for.
    pub(super) due: bool,
    /// An error happened: messages up to Sync are ignored.
    skipping: bool,
    /// The connection ends once `out` has been sent.
    pub(crate) ending: bool,
    /// Counts how often responses went out.
    pub(super) sent: u64,
    /// The statement that the next Sync commits, if it may be retried.
    pub(super) pending_commit: Option<PendingCommit>,
    /// When `statement_timeout` ends what the client has begun.
    pub(super) deadline: Option<Instant>,
    /// Since when the client is silent, if an idle timeout is set.
    pub(super) idle_since: Option<Instant>,
    /// The message that runs, if the log may want its duration.
    pub(super) timed: Option<Timed>,
    /// Where the connection is now.
    pub(super) place: ThreadKind,
    origin: Origin,
    pub(crate) services: Arc<Services>,
    pub(crate) idle_state: IdleState,
}

/// Why the message loop on the network thread has returned.
enum Next {
    /// A message may take long.
    Apart(Box<(Frame, Left)>),
    /// The client is silent.
    Rests,
    /// The session continues on another node, or under the next lease.
    Migrates(Migration),
    Ends,
}

/// Which thread a connection has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ThreadKind {
    /// A network thread, shared with other connections.
    Network,
    /// A thread for long-running work.
    Apart,
}

pub(super) type Sql<T> = Result<T, SqlError>;

/// An error and the text that its position refers to.
pub(super) type Failed = (SqlError, Option<Arc<str>>);

pub(super) fn client_encoding(session: &Session) -> Encoding {
    session.settings().live().format.client_encoding
}

pub(super) fn bare(error: SqlError) -> Failed {
    (error, None)
}

/// The part of a message's handling that has to wait.
pub(super) enum Left {
    /// Everything it requests.
    Message,
    /// A statement of the simple protocol, ready to run.
    Statement(Portal),
    /// The end of the transaction of a statement that has run.
    Commit(Step),
}

/// Lets the thread's other connections that have work go first: responses then leave in a row, and a client with several
/// connections wakes once for all of them.
async fn behind_others() {
    let mut requested = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut requested, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

impl Connection {
    pub(super) fn new(
        client_conn: ClientConnection,
        session: Session,
        services: Arc<Services>,
    ) -> Connection {
        let ClientConnection { mut socket, input, out, handshake, .. } = client_conn;
        let idle_state = IdleState::after(&handshake, services.node, session.handle());
        socket.lease = Some(services.lease.clone());
        Connection {
            socket,
            input,
            out,
            session,
            due: false,
            skipping: false,
            ending: false,
            sent: 0,
            pending_commit: None,
            deadline: None,
            idle_since: None,
            timed: None,
            place: ThreadKind::Network,
            origin: handshake.origin,
            services,
            idle_state,
        }
    }

    /// Serves until the client leaves, or the session is ended or has to move. What takes long runs `elsewhere`.
    ///
    /// Every connection keeps this future for as long as it lasts, so all steps but `rest` are boxed.
    pub(crate) async fn serve(
        mut self: Box<Self>,
        elsewhere: Handle,
    ) -> io::Result<Option<Box<ClientConnection>>> {
        self.socket.move_here()?;
        let outcome = loop {
            let cancel = self.session.handle().cancel.clone();
            let next = Box::pin(cancel.charge(self.serve_here())).await;
            let step = match next {
                Ok(Next::Apart(message)) => {
                    let moved =
                        elsewhere.spawn(BlockingTask::new(cancel.charge(self.message_apart(message))));
                    let (connection, outcome) = moved.await.map_err(io::Error::other)?;
                    self = connection;
                    outcome.map(|()| Woken::Work)
                }
                Ok(Next::Rests) => self.rest().await,
                Ok(Next::Migrates(migration)) => break Ok(Some(migration)),
                Ok(Next::Ends) => break Ok(None),
                Err(error) => Err(error),
            };
            match step {
                Ok(Woken::Work | Woken::Timer) => {}
                Ok(Woken::ClientLeft) => break Ok(None),
                Err(error) => break Err(error),
            }
        };
        Box::pin(self.end(outcome, elsewhere)).await
    }

    /// Closes the session. Returns the client's connection if the session is to migrate.
    async fn end(
        self: Box<Self>,
        outcome: io::Result<Option<Migration>>,
        elsewhere: Handle,
    ) -> io::Result<Option<Box<ClientConnection>>> {
        self.revoke_if_ended_here();
        connection_log::left(&self.session, self.has_to_go());
        let Connection { mut socket, input, out, mut session, origin, .. } = *self;
        let is_short = session.closes_soon();
        let close = async move { session.close().await };
        if is_short {
            close.await;
        } else if let Err(error) = elsewhere.spawn(BlockingTask::new(close)).await {
            tracing::error!(%error, "a session was not closed");
        }
        socket.lease = None;
        Ok(outcome?.map(|Migration { state, destination }| {
            let handshake = Handshake::new(origin, ClientRequest::Resume(state));
            Box::new(ClientConnection { destination, ..ClientConnection::new(socket, input, out, handshake) })
        }))
    }

    /// Handles messages up to one that may take long.
    async fn serve_here(&mut self) -> io::Result<Next> {
        let (mut rest_timer, mut was_silent) = (pin!(sleep(REST_INTERVAL)), false);
        loop {
            while !self.ending {
                if self.has_to_go() {
                    return Ok(Box::pin(self.go()).await?.map_or(Next::Ends, Next::Migrates));
                }
                match self.input.frame() {
                    Ok(Some(frame)) if frame.kind == kind::TERMINATE => {
                        return self.flush_due().await.map(|()| Next::Ends);
                    }
                    Ok(Some(mut frame)) => {
                        let mut left = self.begin_message(&mut frame);
                        if matches!(left, Some(Left::Message)) && self.session.take_refusal() {
                            left = Box::pin(self.repeat_when_admitted(&frame)).await?;
                        }
                        if let Some(left) = left {
                            self.flush_due().await?;
                            if !self.is_short(&frame, &left) {
                                return Ok(Next::Apart(Box::new((frame, left))));
                            }
                            self.message(&frame, left).await?;
                        }
                    }
                    Ok(None) => break,
                    Err(error) => self.fatal(&error),
                }
            }
            if self.ending {
                return self.send().await.map(|()| Next::Ends);
            }
            behind_others().await;
            self.flush_due().await?;
            match self.wait(rest_timer.as_mut()).await? {
                Woken::Work => was_silent = false,
                Woken::Timer if was_silent => return Ok(Next::Rests),
                Woken::Timer => {
                    was_silent = true;
                    rest_timer.as_mut().reset(Instant::now() + REST_INTERVAL);
                }
                Woken::ClientLeft => return Ok(Next::Ends),
            }
        }
    }

    fn begin_message(&mut self, frame: &mut Frame) -> Option<Left> {
        self.session.handle().cancel.begin();
        self.idle_state.wake(frame.kind, self.input.body(frame), self.session.handle());
        self.message_now(frame)
    }

    /// Queues a Query or Parse whose statement is cached, and then takes its fast path again. The slow path would parse it on
    /// another thread, just when the node is overloaded.
    async fn repeat_when_admitted(&mut self, frame: &Frame) -> io::Result<Option<Left>> {
        self.flush_due().await?;
        let parsed = match (await_admission(self).await?, frame.kind) {
            (Ok(()), kind::QUERY) => return Ok(self.query_now(frame)),
            (Err(error), kind::QUERY) => {
                self.error_in(frame, &error, None);
                self.ready();
                return Ok(None);
            }
            (Ok(()), _) => self.parse_now(frame),
            (Err(error), _) => Some(Err(bare(error))),
        };
        Ok(self.outcome_now(frame, parsed))
    }

    async fn flush_due(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.due) || self.out.len() >= FLUSH_BYTES {
            self.sent += 1;
            self.send().await?;
        }
        Ok(())
    }

    pub(crate) async fn send(&mut self) -> io::Result<()> {
        let needs_lease = self.session.response_needs_lease();
        if needs_lease && self.services.is_cut_off && !self.ending {
            self.out.clear();
            self.fatal(&no_leader());
        }
        send_response(needs_lease, &mut self.socket, &mut self.out, self.session.handle()).await
    }

    /// Sends a new client its startup messages and ReadyForQuery.
    pub(super) async fn greet(&mut self) -> io::Result<()> {
        self.introduce();
        self.ready();
        self.flush_due().await
    }

    /// Another leader has sent the startup messages; the migration must be invisible to the client.
    pub(super) async fn go_on(&mut self) -> io::Result<()> {
        self.session.idle();
        self.note_idle();
        self.send().await
    }

    /// ParameterStatus and BackendKeyData.
    fn introduce(&mut self) {
        for (name, value) in self.session.settings_mut().all_reports() {
            encode::parameter_status(&mut self.out, client_encoding(&self.session), name, &value);
        }
        let handle = self.session.handle();
        encode::backend_key(&mut self.out, handle.pid, handle.secret);
    }

    pub(super) fn fatal(&mut self, error: &SqlError) {
        self.fatal_in(error, None);
    }

    fn fatal_in(&mut self, error: &SqlError, statement: Option<&str>) {
        // Statements and jobs report every termination as 57P01; the client receives the specific reason.
        let error = self.session.handle().termination_error().unwrap_or(error);
        let trace = connection_log::failed(&self.session, ErrorLevel::Fatal, error, statement);
        encode::error(&mut self.out, client_encoding(&self.session), ErrorLevel::Fatal, error, None, trace);
        self.ending = true;
    }

    /// Reports a statement's error, whose position refers to the text.
    pub(super) fn error(&mut self, error: &SqlError, text: Option<&str>) {
        self.fail(error, text, text);
    }

    /// The same; without a text, the message tells the log which statement it was.
    pub(super) fn error_in(&mut self, frame: &Frame, error: &SqlError, text: Option<Arc<str>>) {
        let statement = text.clone().or_else(|| self.text_of(frame));
        self.fail(error, text.as_deref(), statement.as_deref());
    }

    fn fail(&mut self, error: &SqlError, text: Option<&str>, statement: Option<&str>) {
        self.notices();
        self.end_time();
        self.timed = None;
        let ends = [SqlState::ADMIN_SHUTDOWN, SqlState::CONNECTION_FAILURE].contains(&error.code());
        if ends && self.session.handle().is_terminated() {
            self.fatal_in(error, statement);
        } else if self.services.is_cut_off && error.code() == SqlState::SERIALIZATION_FAILURE {
            // No retry could succeed on this node.
            self.fatal_in(&no_leader(), statement);
        } else {
            let trace = connection_log::failed(&self.session, ErrorLevel::Error, error, statement);
            encode::error(
                &mut self.out,
                client_encoding(&self.session),
                ErrorLevel::Error,
                error,
                text,
                trace,
            );
        }
        // Not earlier, because the transaction's settings determine what is logged.
        self.session.fail();
    }

    /// Handles a message that needs nothing but memory; what is left to wait for otherwise.
    fn message_now(&mut self, frame: &mut Frame) -> Option<Left> {
        if self.skipping && frame.kind != kind::SYNC {
            return None;
        }
        if let Err(error) = self.input.convert(frame, self.encoding()) {
            self.reject_text(frame, &error);
            return None;
        }
        let frame = &*frame;
        let begins = matches!(
            frame.kind,
            kind::QUERY | kind::PARSE | kind::BIND | kind::DESCRIBE | kind::EXECUTE | kind::FUNCTION_CALL
        );
        if begins {
            self.begin_time();
            let log = &self.session.settings().live().log;
            if log.takes_time() || log.statements != Statements::None {
                self.begin_logged(frame);
            }
        }
        if begins && frame.body.len() > SHORT_MESSAGE {
            return Some(Left::Message);
        }
        let done = match frame.kind {
            kind::QUERY if self.session.is_walsender() => return Some(Left::Message),
            kind::QUERY => return self.query_now(frame),
            kind::PARSE => self.parse_now(frame),
            kind::BIND => self.bind_now(frame),
            kind::DESCRIBE => self.describe_now(frame),
            kind::EXECUTE => self.execute_now(frame),
            kind::CLOSE => Some(self.close(frame)),
            kind::SYNC => return self.sync_now(),
            kind::FLUSH => {
                self.due = true;
                Some(Ok(()))
            }
            kind::FUNCTION_CALL => None,
            // What is left of a COPY that failed.
            kind::COPY_DATA | kind::COPY_DONE | kind::COPY_FAIL => Some(Ok(())),
            other => Some(Err(bare(SqlError::new(
                SqlState::PROTOCOL_VIOLATION,
                format!("unexpected message type {other}"),
            )))),
        };
        self.outcome_now(frame, done)
    }

    /// How the fast path of a message of the extended protocol has ended.
    fn outcome_now(&mut self, frame: &Frame, done: Option<Result<(), Failed>>) -> Option<Left> {
        match done {
            Some(result) => {
                self.outcome(frame, result);
                None
            }
            None => Some(Left::Message),
        }
    }

    /// A message's strings are not valid in the client's encoding.
    #[cold]
    fn reject_text(&mut self, frame: &Frame, error: &SqlError) {
        if frame.kind == kind::COPY_FAIL {
            // What is left of a COPY that failed.
            return;
        }
        self.error(error, None);
        if frame.kind == kind::QUERY { self.ready() } else { self.skip_to_sync() }
    }

    pub(super) fn encoding(&self) -> Encoding {
        client_encoding(&self.session)
    }

    /// Starts the statement timeout, unless it is already running.
    pub(super) fn begin_time(&mut self) {
        if let Some(after) = self.session.settings().live().statement_timeout
            && self.deadline.is_none()
        {
            self.deadline = Some(Instant::now() + after);
            self.session.handle().cancel.set_deadline(self.deadline);
        }
    }

    pub(super) fn end_time(&mut self) {
        if self.deadline.take().is_some() {
            self.session.handle().cancel.set_deadline(None);
        }
    }

    /// The rest of a message that has to wait. Whatever it waits for, its transaction lends its place.
    async fn message(&mut self, frame: &Frame, left: Left) -> io::Result<()> {
        let session = self.session.handle().clone();
        session.place.lending(pin!(self.finish_message(frame, left))).await
    }

    async fn finish_message(&mut self, frame: &Frame, left: Left) -> io::Result<()> {
        match (left, frame.kind) {
            (Left::Message, kind::QUERY) => self.query(frame).await,
            (Left::Message, kind::SYNC) => self.sync_and_ready().await,
            (Left::Message, kind::FUNCTION_CALL) => self.function_call(frame).await,
            (Left::Message, kind) => {
                let result = match kind {
                    kind::PARSE => self.parse(frame).await?,
                    kind::BIND => self.bind(frame),
                    kind::DESCRIBE => self.describe(frame),
                    _ => self.execute(frame).await?,
                };
                self.outcome(frame, result);
                Ok(())
            }
            (Left::Statement(portal), _) => self.run_known(frame, portal).await,
            (Left::Commit(step), _) => {
                match self.session.finish(true).await {
                    Ok(()) => self.complete(step),
                    Err(error) => self.error_in(frame, &error, None),
                }
                self.sync_and_ready().await
            }
        }
    }

    /// Whether the rest of a message finishes quickly, but for what it awaits.
    fn is_short(&mut self, frame: &Frame, left: &Left) -> bool {
        match left {
            // COMMIT is a statement too.
            Left::Statement(portal) => portal.is_short() && self.session.ends_soon(),
            Left::Commit(_) => self.session.ends_soon(),
            Left::Message if frame.kind == kind::EXECUTE => {
                let message = decode::execute(self.input.body(frame));
                let portals = self.session.portals();
                let is_short = message.is_ok_and(|(name, _)| portals.get(name).is_ok_and(Portal::is_short));
                is_short && self.session.ends_soon()
            }
            // Sync, or a message that has not been examined yet.
            Left::Message => frame.kind == kind::SYNC && self.session.ends_soon(),
        }
    }

    /// `message`, with the connection moved to another thread.
    async fn message_apart(mut self: Box<Self>, message: Box<(Frame, Left)>) -> (Box<Self>, io::Result<()>) {
        let (frame, left) = *message;
        self.place = ThreadKind::Apart;
        let mut outcome = self.message(&frame, left).await;
        if outcome.is_ok() && frame.kind == kind::PARSE {
            outcome = self.execute_parsed().await;
        }
        self.place = ThreadKind::Network;
        (self, outcome)
    }

    /// Handles the Bind, Describe and Execute that have come with a Parse. A new statement would move the connection again.
    async fn execute_parsed(&mut self) -> io::Result<()> {
        for expected in [kind::DESCRIBE, kind::BIND, kind::DESCRIBE, kind::EXECUTE] {
            if self.ending || self.has_to_go() {
                break;
            }
            let Some(mut frame) = self.input.frame_of(expected) else { continue };
            if let Some(left) = self.begin_message(&mut frame) {
                self.flush_due().await?;
                self.message(&frame, left).await?;
            }
        }
        Ok(())
    }

    /// How a message of the extended protocol has ended.
    fn outcome(&mut self, frame: &Frame, result: Result<(), Failed>) {
        match result {
            Ok(()) if self.timed.is_some() => self.log_duration(),
            Ok(()) => {}
            Err((error, text)) => {
                self.error_in(frame, &error, text);
                self.skip_to_sync();
            }
        }
    }

    /// An error of the extended protocol makes everything up to Sync void.
    pub(super) fn skip_to_sync(&mut self) {
        self.skipping = true;
        // A client may wait for the error with a Flush, which is skipped from now on.
        self.due = true;
    }

    fn sync_now(&mut self) -> Option<Left> {
        self.skipping = false;
        if !self.session.sync_now() {
            return Some(Left::Message);
        }
        self.ready();
        None
    }

    pub(super) async fn sync_and_ready(&mut self) -> io::Result<()> {
        if let Err(error) = self.session.sync().await {
            let pending = self.pending_commit.take();
            match Box::pin(retry::retry_at_sync(self, pending, error)).await? {
                Ok(()) => {}
                Err(error) => self.error(&error, None),
            }
        }
        self.ready();
        Ok(())
    }

    /// A statement is done, or is suspended at its row limit.
    pub(super) fn complete(&mut self, step: Step) {
        self.notices();
        self.end_time();
        match step {
            Step::Done(tag) => encode::command_complete(&mut self.out, &tag),
            Step::Suspended | Step::Paused => encode::portal_suspended(&mut self.out),
            // `drive` runs a COPY to its tag.
            Step::Empty | Step::Copy(_) => encode::empty_query(&mut self.out),
        }
    }

    /// Reports, notifications and ReadyForQuery.
    pub(super) fn ready(&mut self) {
        self.pending_commit = None;
        self.notices();
        self.end_time();
        if self.timed.is_some() {
            self.log_duration();
        }
        if self.session.settings().has_reports() {
            for (name, value) in self.session.settings_mut().take_reports() {
                encode::parameter_status(&mut self.out, client_encoding(&self.session), name, &value);
            }
        }
        if self.session.txn().phase() == Phase::Idle {
            self.push_notifications();
        }
        self.follow_keepalive();
        if !self.ending {
            self.session.idle();
            encode::ready(&mut self.out, self.session.txn().status());
            self.note_idle();
        }
        self.due = true;
    }

    /// The client's socket gets the session's settings, on the node that has it.
    fn follow_keepalive(&mut self) {
        let (had, requested) = (self.origin.keepalive, self.session.settings().live().keepalive);
        match self.socket.tcp() {
            _ if had == requested => return,
            Some(tcp) => TcpKeepalive::of(had).follow(tcp, requested),
            None if self.socket.is_relayed() => {
                let requested = crate::proxy::wire::encode_keepalive(requested);
                tunnel::put_control(&mut self.out, tunnel::ControlMessage::Keepalive(requested));
            }
            None => {}
        }
        self.origin.keepalive = requested;
    }

    pub(super) fn push_notifications(&mut self) {
        if !self.session.handle().has_mail() {
            return;
        }
        for notification in self.session.handle().take_notifications() {
            encode::notification(&mut self.out, client_encoding(&self.session), &notification);
        }
    }

    fn notices(&mut self) {
        if !self.session.has_notices() {
            return;
        }
        let min = self.session.settings().live().notice_level;
        for notice in self.session.take_notices() {
            if NoticeLevel::of(notice.severity) >= min {
                encode::notice(&mut self.out, client_encoding(&self.session), notice.severity, &notice.error);
            }
        }
    }
}
