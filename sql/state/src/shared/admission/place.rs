//! A session's place under the limits, from the first snapshot or lock of a transaction to its end.

use super::{Admission, Claim, PlaceKind, Quota};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep, sleep, timeout};

/// How long a waiting statement keeps its place. If it lent it at once, every client would get in, and pile up behind the same
/// hot rows. Each `limit` blocked statements delay the queue by this much.
const STATEMENT_GRACE: Duration = Duration::from_millis(100);
/// How long a transaction keeps its place between two statements while others are queued: a round trip in a local network.
const CLIENT_GRACE: Duration = Duration::from_millis(3);

/// No transaction is admitted.
const OUT: u8 = 0;
const ORDINARY: u8 = 1;
const RESERVED: u8 = 2;
/// It counts for its role, and not for the node.
const LENT: u8 = 3;
/// The same, to its end.
const COMMITTING: u8 = 4;

/// Only the session's task changes it, apart from `lend`.
#[derive(Default)]
pub struct Place {
    /// Unset for the server's own sessions, which never queue.
    member: OnceLock<(Arc<Admission>, Claim)>,
    state: AtomicU8,
}

fn kind_of(state: u8) -> Option<PlaceKind> {
    match state {
        ORDINARY => Some(PlaceKind::Ordinary),
        RESERVED => Some(PlaceKind::Reserved),
        _ => None,
    }
}

impl Place {
    /// Puts a client's session under admission control. Only the first call counts.
    pub fn join(&self, admission: &Arc<Admission>, role: Oid, quota: Quota) {
        self.member.get_or_init(|| (admission.clone(), Claim { pool: admission.pool(role), quota }));
    }

    pub(super) fn quota(&self) -> Option<Quota> {
        self.member.get().map(|(_, claim)| claim.quota)
    }

    /// Whether the session's transaction may run.
    pub fn is_admitted(&self) -> bool {
        self.state.load(SeqCst) != OUT || self.member.get().is_none()
    }

    fn hold(&self, kind: PlaceKind) {
        self.state.store(if kind == PlaceKind::Reserved { RESERVED } else { ORDINARY }, SeqCst);
    }

    fn is_held(&self) -> bool {
        kind_of(self.state.load(SeqCst)).is_some()
    }

    /// The membership of a session whose transaction has yet to be admitted.
    fn applicant(&self) -> Option<&(Arc<Admission>, Claim)> {
        self.member.get().filter(|_| self.state.load(SeqCst) == OUT)
    }

    /// Admits the transaction, unless it would have to queue.
    pub fn try_enter(&self) -> bool {
        let Some((admission, claim)) = self.applicant() else { return true };
        admission.try_take(claim).map(|kind| self.hold(kind)).is_some()
    }

    /// Admits the transaction beyond all limits.
    pub fn force(&self) {
        if let Some((admission, claim)) = self.applicant() {
            claim.force_role();
            admission.force();
            self.hold(PlaceKind::Ordinary);
        }
    }

    /// Queues for a place; 53300 after `limit`. Dropping the future leaves the queue.
    pub async fn enter(&self, limit: Option<Duration>) -> Result<()> {
        let Some((admission, claim)) = self.applicant() else { return Ok(()) };
        let (ticket, granted) = admission.enqueue(claim);
        let mut queued = Queued { place: self, ticket, granted, since: Instant::now() };
        let granted = match limit {
            Some(limit) => timeout(limit, &mut queued.granted).await.ok(),
            None => Some((&mut queued.granted).await),
        };
        match granted {
            Some(kind) => self.hold(kind.expect("only its waiter withdraws a ticket")),
            None => {
                claim.pool.timeouts.fetch_add(1, SeqCst);
                return Err(timed_out(claim));
            }
        }
        Ok(())
    }

    /// The transaction has ended.
    pub fn leave(&self) {
        if let Some((admission, claim)) = self.member.get().filter(|_| self.state.load(SeqCst) != OUT) {
            claim.leave_role();
            admission.release(kind_of(self.state.swap(OUT, SeqCst)));
        }
    }

    /// Gives the node's place to others until `reclaim`.
    pub fn lend(&self) {
        self.give_up(LENT);
    }

    /// Gives up the node's place for the wait on the log: commits are cheaper the more of them wait together.
    pub fn begin_commit(&self) {
        self.give_up(COMMITTING);
    }

    fn give_up(&self, next: u8) {
        let was = self.state.try_update(SeqCst, SeqCst, |state| kind_of(state).map(|_| next));
        if let (Ok(was), Some((admission, _))) = (was, self.member.get()) {
            admission.release(kind_of(was));
        }
    }

    /// Takes a lent place back, without queueing.
    pub fn reclaim(&self) {
        if self.state.load(SeqCst) == LENT
            && let Some((admission, _)) = self.member.get()
        {
            admission.force();
            self.hold(PlaceKind::Ordinary);
        }
    }

    /// Runs a statement. From `STATEMENT_GRACE` after its first wait on, it has its place only while it computes.
    pub async fn lending<F: Future>(&self, mut statement: Pin<&mut F>) -> F::Output {
        let mut grace: Option<Pin<Box<Sleep>>> = None;
        poll_fn(|cx| {
            self.reclaim();
            let polled = statement.as_mut().poll(cx);
            if polled.is_pending() && self.is_held() {
                let grace = grace.get_or_insert_with(|| Box::pin(sleep(STATEMENT_GRACE)));
                if grace.is_elapsed() || grace.as_mut().poll(cx) == Poll::Ready(()) {
                    self.lend();
                }
            }
            polled
        })
        .await
    }

    /// Lends the place while the session waits for its client.
    pub async fn lend_while_idle(&self) {
        if self.is_held() && self.member.get().is_some_and(|(admission, _)| admission.has_waiters()) {
            sleep(CLIENT_GRACE).await;
        }
        self.lend();
    }
}

fn timed_out(claim: &Claim) -> SqlError {
    let detail = match claim.quota {
        Quota::Role(limit) if claim.pool.open.load(SeqCst) >= limit => {
            format!("The role has reached its max_active_transactions of {limit}.")
        }
        _ => "The node has reached its max_active_transactions.".to_owned(),
    };
    SqlError::new(SqlState::TOO_MANY_CONNECTIONS, "canceling statement due to admission timeout")
        .with_detail(detail)
        .with_hint("The statement has not run. Try again later.")
}

/// A ticket in the queue.
struct Queued<'p> {
    place: &'p Place,
    ticket: u64,
    granted: oneshot::Receiver<PlaceKind>,
    since: Instant,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        let Some((admission, claim)) = self.place.member.get() else { return };
        claim.pool.count_wait(self.since.elapsed());
        if !self.place.is_admitted() {
            admission.withdraw(self.ticket);
            if let Ok(kind) = self.granted.try_recv() {
                self.place.hold(kind);
                self.place.leave();
            }
        }
    }
}
