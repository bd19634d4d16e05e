//! When a session's transaction asks for a place (`shared::admission`): before its first snapshot or lock.
//!
//! A transaction that is not admitted therefore holds nothing that others could wait for. The exception is a session with an
//! advisory lock from an earlier transaction, which never queues.

use super::lifecycle::Session;
use super::statements::Prepared;
use futures::future::BoxFuture;
use sql_catalog::settings::max_active_transactions_of;
use sql_state::shared::SessionHandle;
use sql_state::shared::admission::Quota;
use sql_syntax::{Discard, SessionStatement, Statement};
use sql_types::Result;
use std::pin::pin;

/// Shows a session as queued, until it is dropped.
struct ShownQueued<'s>(&'s SessionHandle);

impl<'s> ShownQueued<'s> {
    fn new(session: &'s SessionHandle) -> ShownQueued<'s> {
        session.activity.lock().is_queued = true;
        ShownQueued(session)
    }
}

impl Drop for ShownQueued<'_> {
    fn drop(&mut self) {
        self.0.activity.lock().is_queued = false;
    }
}

/// Whether a statement that the session runs itself takes a snapshot or a lock without a plan. What ends a transaction, even a
/// prepared one, must not queue: admitted transactions may be waiting for it.
pub(super) fn needs_admission(whole: &Statement, statement: &SessionStatement) -> bool {
    whole.as_of.is_some()
        || matches!(
            statement,
            SessionStatement::Savepoint(_)
                | SessionStatement::SetSnapshot(_)
                | SessionStatement::SetConstraints { .. }
                | SessionStatement::Execute { .. }
                | SessionStatement::Fetch { .. }
                | SessionStatement::Discard(Discard::Temp)
                | SessionStatement::LockTable(_)
                | SessionStatement::Vacuum { .. }
        )
}

impl Session {
    /// Puts a client's session under the limits of the role that has logged in, with the `stored` settings of that role.
    pub(super) fn join_pool(&self, stored: &[(String, String)]) {
        if !self.entry.has_client() {
            return;
        }
        let quota = match max_active_transactions_of(stored) {
            _ if self.info.superuser => Quota::Superuser,
            Some(limit) => Quota::Role(limit),
            None => Quota::Node,
        };
        self.entry.handle.place.join(self.entry.sessions.admission(), self.info.authenticated, quota);
    }

    fn follow_node_limit(&self) {
        let system = &self.node.system;
        let limit = || system.defaults().1.max_active_transactions();
        self.entry.sessions.admission().follow_limit(system.version(), limit);
    }

    /// Admits the transaction, unless it has to queue.
    pub(super) fn try_admit(&self) -> bool {
        let place = &self.entry.handle.place;
        if place.is_admitted() {
            return true;
        }
        self.follow_node_limit();
        if !place.try_enter() && self.locks().holds_any() {
            place.force();
        }
        place.is_admitted()
    }

    /// Whether `parse_known` or `open_known` has just failed for want of a place. It is worth repeating after `await_admission`.
    pub fn take_refusal(&mut self) -> bool {
        std::mem::take(&mut self.txn.was_refused)
    }

    /// Queues the transaction after `try_admit` has failed. 53300 after `admission_timeout`; a cancel reaches it.
    pub fn await_admission(&mut self) -> BoxFuture<'_, Result<()>> {
        self.txn.was_refused = false;
        let (session, timeout) = (&self.entry.handle, self.settings.admission_timeout());
        Box::pin(async move {
            let _shown = ShownQueued::new(session);
            session.or_interrupt(pin!(session.place.enter(timeout))).await?
        })
    }

    /// Whether Parse locks the statement's tables. A named statement does not queue for that, and locks them when it runs:
    /// some clients prepare with a blocking call, while their other connections hold locks.
    pub fn locks_at_parse(&self, name: &str, prepared: &Prepared) -> bool {
        prepared.plan.is_some() && (name.is_empty() || self.try_admit())
    }

    /// The transaction holds nothing any more. It may have reloaded the settings, which the queue must not wait to learn.
    pub(super) fn release_place(&self) {
        self.entry.handle.place.leave();
        self.follow_node_limit();
    }
}
