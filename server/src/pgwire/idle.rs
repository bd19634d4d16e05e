//! The wait for a client's next message: notifications, termination, the idle timeouts, and the rest of a silent session.
//!
//! A session *rests* when its client has been silent for a whole `REST_INTERVAL`. It then frees its buffers, its own plan cache
//! and the future of its message loop.

use super::connection::Connection;
use super::row::FLUSH_BYTES;
use crate::proxy::client_connection::terminated;
use sql::shared::Phase;
use sql::{SqlError, SqlState};
use std::future::pending;
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// One timer with this period serves all waits of a busy session, so a session rests after one to two of them.
pub(super) const REST_INTERVAL: Duration = Duration::from_millis(500);
/// An output buffer that a large row has grown beyond this is freed before the session rests.
const MAX_IDLE_OUTPUT: usize = 4 * FLUSH_BYTES;

/// How a wait has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Woken {
    /// There is input, or something to send.
    Work,
    Timer,
    ClientLeft,
}

impl Connection {
    /// Waits for bytes, or for `timer`.
    pub(super) async fn wait(&mut self, timer: impl Future<Output = ()>) -> io::Result<Woken> {
        if self.out.capacity() > MAX_IDLE_OUTPUT {
            self.out.shrink_to_fit();
        }
        let timeout = self.idle_timeout();
        let handle = self.session.handle().clone();
        handle.cancel.set_idle();
        let expired = async {
            handle.place.lend_while_idle().await;
            let Some((deadline, error)) = timeout else { return pending().await };
            sleep_until(deadline).await;
            error
        };
        tokio::select! {
            biased;
            read = self.input.read(&mut self.socket) => {
                self.idle_since = None;
                return Ok(if read? > 0 { Woken::Work } else { Woken::ClientLeft });
            }
            () = handle.pushed() => {}
            error = expired => {
                if error.code() == SqlState::QUERY_CANCELED {
                    self.error(&error, None);
                    self.skip_to_sync();
                } else {
                    self.fatal(&error);
                }
                return Ok(Woken::Work);
            }
            () = timer => return Ok(Woken::Timer),
        }
        self.plan_migration();
        if self.has_to_go() {
            return Ok(Woken::Work);
        }
        if handle.is_terminated() {
            self.fatal(&terminated());
        } else if self.session.txn().phase() == Phase::Idle && handle.has_mail() || self.has_outdated_relay()
        {
            self.push_notifications();
            if self.idle_state.is_idle {
                self.note_idle();
            }
            self.send().await?;
        }
        Ok(Woken::Work)
    }

    /// Until when the client may be silent, and the error that it gets then.
    fn idle_timeout(&mut self) -> Option<(Instant, SqlError)> {
        if let Some(deadline) = self.deadline {
            // It has begun something, and has not sent the Sync.
            let message = "canceling statement due to statement timeout";
            return Some((deadline, SqlError::new(SqlState::QUERY_CANCELED, message)));
        }
        let live = self.session.settings().live();
        let (after, code, message) = match self.session.txn().in_block() {
            true => (
                live.idle_in_transaction_session_timeout?,
                SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT,
                "terminating connection due to idle-in-transaction timeout",
            ),
            false => (
                live.idle_session_timeout?,
                SqlState::IDLE_SESSION_TIMEOUT,
                "terminating connection due to idle-session timeout",
            ),
        };
        Some((*self.idle_since.get_or_insert_with(Instant::now) + after, SqlError::new(code, message)))
    }

    /// Frees what the next message can rebuild, and waits for it.
    pub(super) async fn rest(&mut self) -> io::Result<Woken> {
        self.input.release();
        self.out.shrink_to_fit();
        self.session.rest();
        let woken = self.wait(pending()).await;
        self.session.wake();
        woken
    }
}
