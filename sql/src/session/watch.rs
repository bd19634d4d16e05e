//! Tasks that watch a session from outside, since it may compute or wait meanwhile: for `transaction_timeout`, and for
//! `log_lock_waits`. There are none unless these are set.

use super::lifecycle::Session;
use super::statements::Prepared;
use sql_catalog::txn_error::mode_name;
use sql_state::info::locks::SessionLocks;
use sql_state::log::{LogContext, STATEMENT, bounded, millis};
use sql_state::session_line;
use sql_state::shared::{Phase, SessionHandle};
use sql_syntax::normal::Parameters;
use sql_syntax::secrets::{shown_text, without_literals};
use std::borrow::Cow;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};
use txn::{LockObject, LockedThing};

/// How often the lock table is looked at within `deadlock_timeout`.
const POLLS_PER_TIMEOUT: u32 = 10;
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);

type Redaction = fn(&str) -> Cow<'_, str>;

/// Ends its task when it is dropped.
pub struct Watcher(AbortHandle);

impl Watcher {
    fn spawn(task: impl Future<Output = ()> + Send + 'static) -> Watcher {
        Watcher(tokio::spawn(task).abort_handle())
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Session {
    /// Starts or stops the timer of `transaction_timeout`. As in PostgreSQL 17, only the value 0 affects a running timer, and
    /// none runs for a failed block that holds no resources.
    pub(super) fn follow_transaction_timeout(&mut self) {
        let is_open = |txn: &super::SessionTxn| match txn.phase {
            Phase::Idle => false,
            Phase::Implicit | Phase::Block => true,
            Phase::Failed => !txn.savepoints.is_empty(),
        };
        match self.settings.live().transaction_timeout.filter(|_| is_open(&self.txn)) {
            None => self.txn.timeout = None,
            Some(limit) if self.txn.timeout.is_none() && self.entry.has_client() => {
                let (session, end) = (self.entry.handle.clone(), Instant::now() + limit);
                self.txn.timeout = Some(Watcher::spawn(time_out(session, end, limit)));
            }
            Some(_) => {}
        }
    }

    /// The function that makes a statement's text fit for the log.
    pub fn redaction(&self) -> Redaction {
        if self.may_meet_regional_rows() { without_literals } else { shown_text }
    }

    /// Logs the long waits for locks of a statement that is about to run, if `log_lock_waits` says so.
    pub fn watch_lock_waits(&self, prepared: &Prepared) -> Option<Watcher> {
        let log = &self.settings.live().log;
        log.lock_waits.then(|| {
            let (session, locks) = (self.entry.handle.clone(), Arc::downgrade(self.locks()));
            let text = match prepared.counted.lock().parameters {
                Parameters::OfClient => prepared.text(),
                Parameters::OfLiterals => session.activity.lock().query.as_str().into(),
            };
            Watcher::spawn(log_waits(session, locks, (text, self.redaction()), log.long_wait))
        })
    }
}

async fn time_out(session: Arc<SessionHandle>, mut end: Instant, limit: Duration) {
    loop {
        sleep_until(end).await;
        match session.cancel.next_transaction_began().map(|began| began + limit) {
            Some(later) if later > end => end = later,
            _ => return session.time_out(),
        }
    }
}

/// A wait for a lock, as it was seen last.
struct Wait {
    since: Instant,
    blockers: Vec<u64>,
    /// The sessions for which this has been logged.
    logged_for: Option<LogContext>,
}

impl Drop for Wait {
    fn drop(&mut self) {
        if let Some(who) = &self.logged_for {
            session_line!(STATEMENT, INFO, who, waited_ms = millis(self.since.elapsed()), "lock wait ended");
        }
    }
}

async fn log_waits(
    session: Arc<SessionHandle>,
    locks: Weak<SessionLocks>,
    (text, shown): (Arc<str>, Redaction),
    long: Duration,
) {
    let number = u64::try_from(session.pid).unwrap_or_default();
    let mut seen: Option<Wait> = None;
    loop {
        sleep((long / POLLS_PER_TIMEOUT).max(MIN_POLL_INTERVAL)).await;
        let Some(locks) = locks.upgrade() else { return };
        let blockers = locks.table().map(|table| table.blockers_of(number)).unwrap_or_default();
        // It is the same wait as long as one of its blockers remains.
        seen = seen.filter(|wait| wait.blockers.iter().any(|blocker| blockers.contains(blocker)));
        if blockers.is_empty() {
            continue;
        }
        let wait =
            seen.get_or_insert_with(|| Wait { since: Instant::now(), blockers: vec![], logged_for: None });
        wait.blockers = blockers;
        if wait.logged_for.is_none() && wait.since.elapsed() >= long {
            session_line!(
                STATEMENT,
                INFO,
                wait.logged_for.insert(LogContext::of(&session)),
                lock = wanted(&locks, number),
                blocked_by = ?wait.blockers,
                waited_ms = millis(wait.since.elapsed()),
                statement = &*bounded(&shown(&text)),
                "still waiting for a lock"
            );
        }
    }
}

/// The lock that a session waits for, in PostgreSQL's words where it has the same kind.
fn wanted(locks: &SessionLocks, session: u64) -> Option<String> {
    let entry = locks.all().into_iter().find(|entry| entry.session == Some(session) && !entry.granted)?;
    Some(match entry.what {
        LockedThing::Object(LockObject::Table { database, table }, mode) => {
            format!("{} on relation {table} of database {database}", mode_name(mode))
        }
        LockedThing::Object(LockObject::Advisory { database, high, low, pair }, mode) => {
            format!("{} on advisory lock [{database},{high},{low},{}]", mode_name(mode), 1 + u8::from(pair))
        }
        LockedThing::Owner(_) => "a row".to_owned(),
    })
}
