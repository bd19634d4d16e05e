//! From a portal to DataRow messages.

use super::connection::{Connection, Sql, ThreadKind};
use super::copy::copy;
use super::keepalive::Watch;
use super::row::{FunctionResult, Rows};
use super::socket::Socket;
use crate::proxy::session_migration::send_response;
use sql::SqlError;
use sql::cancel::CancelReason;
use sql::session::retry::{Frontend, OutputPosition};
use sql::session::{Portal, Prepared, Session, Step};
use sql::shared::SessionHandle;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use tokio::task::AbortHandle;
use tokio::time::Instant;

impl Frontend for Connection {
    fn session(&mut self) -> &mut Session {
        &mut self.session
    }

    fn position(&self) -> OutputPosition {
        OutputPosition { at: self.out.len(), sent: self.sent }
    }

    fn output(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    fn complete(&mut self, step: Step) {
        Connection::complete(self, step);
    }

    fn restart_timeout(&mut self) {
        self.begin_time();
    }

    fn run(
        &mut self,
        portal: &mut Portal,
        max_rows: Option<u64>,
    ) -> impl Future<Output = io::Result<Sql<Step>>> + Send {
        drive(self, portal, max_rows)
    }
}

/// Runs a portal that needs no I/O; `None`: nothing has happened, `drive` does it.
pub(super) fn run_now(
    session: &mut Session,
    out: &mut Vec<u8>,
    portal: &mut Portal,
    max_rows: Option<u64>,
) -> Option<Sql<Step>> {
    let info = session.info().ok()?;
    let (columns, formats) = (portal.columns.clone(), portal.formats.clone());
    let columns = columns.as_deref().unwrap_or(&[]);
    let mut rows = Rows { out, columns, formats: &formats, info: &info, count: 0 };
    session.run_now(portal, max_rows, &mut rows)
}

/// The time that a statement may take.
struct Limit {
    deadline: Instant,
    session: Arc<SessionHandle>,
    place: ThreadKind,
}

impl Limit {
    /// Interrupts the session then, from a task of its own, unless the guard is dropped before.
    fn alarm(&self) -> Alarm {
        let (deadline, session) = (self.deadline, self.session.clone());
        let ring = async move {
            tokio::time::sleep_until(deadline).await;
            session.interrupt(CancelReason::StatementTimeout);
        };
        Alarm(tokio::spawn(ring).abort_handle())
    }
}

struct Alarm(AbortHandle);

impl Drop for Alarm {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Interrupts the session at the deadline, and waits for the statement's outcome.
async fn within<F: Future>(limit: Option<Limit>, mut running: Pin<&mut F>) -> F::Output {
    let Some(limit) = limit else { return running.await };
    if limit.place == ThreadKind::Apart {
        // The statement may compute without yielding, so a timer in the same task would not be polled.
        let _alarm = limit.alarm();
        return running.await;
    }
    tokio::select! {
        biased;
        done = &mut running => done,
        () = tokio::time::sleep_until(limit.deadline) => {
            limit.session.interrupt(CancelReason::StatementTimeout);
            running.await
        }
    }
}

/// Runs the query of a function call.
pub(super) async fn function_result(connection: &mut Connection, portal: &mut Portal) -> Sql<Step> {
    let Connection { session, out, deadline, place, .. } = connection;
    let info = session.info()?;
    let columns = portal.columns.clone().unwrap_or_default();
    let column = columns.first().ok_or_else(|| SqlError::internal("a function without a result"))?;
    let mut sink = FunctionResult { out, column, format: portal.formats.of(0), info: &info };
    let limit = deadline.map(|deadline| Limit { deadline, session: session.handle().clone(), place: *place });
    within(limit, pin!(session.run(portal, None, &mut sink))).await
}

/// Queues the session's transaction for admission.
pub(super) async fn await_admission(connection: &mut Connection) -> io::Result<Sql<()>> {
    let Connection { session, socket, deadline, place, .. } = connection;
    let _watch = watch_client(socket, session)?;
    let limit = deadline.map(|deadline| Limit { deadline, session: session.handle().clone(), place: *place });
    Ok(within(limit, pin!(session.await_admission())).await)
}

/// Checks the client's connection every `client_connection_check_interval`, until the result is dropped.
fn watch_client(socket: &Socket, session: &Session) -> io::Result<Option<Watch>> {
    let interval = session.settings().live().client_connection_check_interval;
    interval.map(|every| Watch::begin(socket, every, session.handle().clone())).transpose()
}

/// Locks the tables of a statement that was just analysed, before the client is sent its columns.
pub(super) async fn lock_tables(
    connection: &mut Connection,
    prepared: Arc<Prepared>,
) -> io::Result<Sql<Arc<Prepared>>> {
    let Connection { session, socket, deadline, place, .. } = connection;
    if session.try_lock_analysed(&prepared) {
        return Ok(Ok(prepared));
    }
    let _watch = watch_client(socket, session)?;
    let _lock_waits = session.watch_lock_waits(&prepared);
    let limit = deadline.map(|deadline| Limit { deadline, session: session.handle().clone(), place: *place });
    Ok(within(limit, pin!(session.lock_analysed(prepared))).await)
}

/// Runs a portal, emptying the output whenever it is full, until it is done or suspended.
async fn drive(
    connection: &mut Connection,
    portal: &mut Portal,
    max_rows: Option<u64>,
) -> io::Result<Sql<Step>> {
    let Connection { session, socket, input, out, sent: sendings, deadline, place, .. } = connection;
    let info = match session.info() {
        Ok(info) => info,
        Err(error) => return Ok(Err(error)),
    };
    let (columns, formats) = (portal.columns.clone(), portal.formats.clone());
    let columns = columns.as_deref().unwrap_or(&[]);
    let _watch = watch_client(socket, session)?;
    let _lock_waits = session.watch_lock_waits(&portal.prepared);
    let mut left = max_rows;
    loop {
        let mut rows = Rows { out, columns, formats: &formats, info: &info, count: 0 };
        let limit = |deadline| Limit { deadline, session: session.handle().clone(), place: *place };
        let limit = deadline.map(limit);
        let step = within(limit, pin!(session.run(portal, left, &mut rows))).await;
        let sent = rows.count;
        match step {
            Ok(Step::Paused) => {
                left = left.map(|n| n.saturating_sub(sent));
                send_response(session.response_needs_lease(), socket, out, session.handle()).await?;
                *sendings += 1;
                if left == Some(0) {
                    return Ok(Ok(Step::Suspended));
                }
            }
            Ok(Step::Copy(plan)) => {
                // The client takes part from here on.
                *sendings += 1;
                let limit = |deadline| Limit { deadline, session: session.handle().clone(), place: *place };
                let _alarm = deadline.map(|deadline| limit(deadline).alarm());
                return Box::pin(copy(session, socket, input, out, plan)).await;
            }
            other => return Ok(other),
        }
    }
}
