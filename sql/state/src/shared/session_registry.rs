//! The sessions of this node: cancelling, terminating and notifying one from another. `across` does that for all nodes.
//! `logins` counts them by role and database. `waits`: what each waits for. `notify_intent` ends listeners that may miss a notification.
//!
//! Lock order: `Sessions::table` before a handle's `inbox`; neither is held across an await.

mod across;
mod logins;
mod notify_intent;
mod waits;

pub use logins::Limited;
pub use notify_intent::NotifyIntent;

use super::activity::{Activity, Peer};
use super::admission::{Admission, Place, PoolStats};
use super::configured::Configured;
use super::notification::Notification;
use super::peers::Pending;
use super::{Peers, WaitEvent};
use futures::task::AtomicWaker;
use logins::{LoginCounts, RemoteCounts};
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;
use sql_catalog::cancel::{CancelReason, CancelToken};
use sql_types::types::now;
use sql_types::{Oid, SqlError, SqlState};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::ops::Range;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::Notify;

/// Notifications a session may have waiting; PostgreSQL's queue holds 8 GB for all sessions.
const MAX_PENDING_NOTIFICATIONS: usize = 1 << 20;

/// The part of a session that other sessions can access.
pub struct SessionHandle {
    pub pid: i32,
    /// The secret that a CancelRequest has to show.
    pub secret: [u8; 4],
    pub cancel: CancelToken,
    pub place: Place,
    /// The method and identity of the authentication, if there was one.
    pub system_user: OnceLock<String>,
    /// Wakes the statement that runs.
    running: AtomicWaker,
    /// Wakes the loop that waits for the client, when `push` has been set.
    idle: AtomicWaker,
    push: AtomicBool,
    terminated: AtomicBool,
    /// The client gets this error instead of the general 57P01.
    termination_error: OnceLock<SqlError>,
    has_mail: AtomicBool,
    /// Changed under the lock of `Sessions::table`.
    is_listening: AtomicBool,
    inbox: Mutex<VecDeque<Notification>>,
    /// Its own notifications, on their way to the other nodes.
    outbox: Mutex<Vec<Pending<()>>>,
    has_outgoing: AtomicBool,
    /// What the session does; its own lock, held for a copy at most.
    pub activity: Mutex<Activity>,
    progress: waits::Progress,
}

impl SessionHandle {
    fn new(pid: i32, secret: [u8; 4], client: Option<Peer>) -> SessionHandle {
        SessionHandle {
            pid,
            secret,
            cancel: CancelToken::default(),
            place: Place::default(),
            system_user: OnceLock::new(),
            running: AtomicWaker::new(),
            idle: AtomicWaker::new(),
            push: AtomicBool::new(false),
            terminated: AtomicBool::new(false),
            termination_error: OnceLock::new(),
            has_mail: AtomicBool::new(false),
            is_listening: AtomicBool::new(false),
            inbox: Mutex::default(),
            outbox: Mutex::default(),
            has_outgoing: AtomicBool::new(false),
            activity: Mutex::new(Activity::begin(client)),
            progress: waits::Progress::default(),
        }
    }

    /// The address at which the client reached the server.
    pub fn set_server(&self, address: Option<SocketAddr>) {
        self.activity.lock().server = address;
    }

    /// The connection is by TLS.
    pub fn set_encrypted(&self) {
        self.activity.lock().is_encrypted = true;
    }

    /// The role that logged in.
    pub fn role(&self) -> Oid {
        self.activity.lock().role
    }

    /// Stops the running statement, if there is one.
    pub fn interrupt(&self, reason: CancelReason) {
        self.cancel.cancel(reason);
        self.running.wake();
    }

    /// Ends the session with 57P01, at once when it is idle or waiting.
    pub fn terminate(&self) {
        self.terminated.store(true, Ordering::Release);
        self.interrupt(CancelReason::Shutdown);
        self.push();
    }

    /// As `terminate`, because its transaction has taken too long.
    pub fn time_out(&self) {
        self.terminate_with(SqlError::new(
            SqlState::TRANSACTION_TIMEOUT,
            "terminating connection due to transaction timeout",
        ));
    }

    /// As `terminate`, with another error for the client.
    pub fn terminate_with(&self, error: SqlError) {
        self.termination_error.get_or_init(|| error);
        self.terminate();
    }

    /// Returns why the session was terminated, unless an administrator or a shutdown did it.
    pub fn termination_error(&self) -> Option<&SqlError> {
        self.termination_error.get()
    }

    /// How long it has been on this node.
    pub fn age(&self) -> Duration {
        Duration::from_micros(u64::try_from(now() - self.activity.lock().backend_start).unwrap_or_default())
    }

    /// The client's end is closed: what runs for it ends, and the session with it.
    pub fn lose_client(&self) {
        self.terminated.store(true, Ordering::Release);
        self.interrupt(CancelReason::ClientGone);
        self.push();
    }

    fn push(&self) {
        self.push.store(true, Ordering::Release);
        self.idle.wake();
    }

    /// Whether something was pushed since the last call.
    fn was_pushed(&self) -> bool {
        self.push.load(Ordering::Acquire) && self.push.swap(false, Ordering::AcqRel)
    }

    pub fn is_terminated(&self) -> bool {
        self.terminated.load(Ordering::Acquire)
    }

    /// Waits until there is something to push: a notification or the end.
    pub async fn pushed(&self) {
        std::future::poll_fn(|cx| {
            self.idle.register(cx.waker());
            if self.was_pushed() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Whether it listens to any channel.
    pub fn is_listening(&self) -> bool {
        self.is_listening.load(Ordering::Acquire)
    }

    /// Whether notifications wait.
    pub fn has_mail(&self) -> bool {
        self.has_mail.load(Ordering::Acquire)
    }

    pub fn take_notifications(&self) -> VecDeque<Notification> {
        self.has_mail.store(false, Ordering::Release);
        std::mem::take(&mut *self.inbox.lock())
    }

    fn deliver(&self, notification: Notification) {
        let mut inbox = self.inbox.lock();
        if inbox.len() == MAX_PENDING_NOTIFICATIONS {
            return self.miss_notification(&notification.channel);
        }
        inbox.push_back(notification);
        self.has_mail.store(true, Ordering::Release);
        drop(inbox);
        self.push();
    }

    /// Runs `future` until it ends or the session is interrupted. Costs one atomic load while the
    /// future never waits.
    pub async fn or_interrupt<F: Future>(&self, mut future: Pin<&mut F>) -> Result<F::Output, SqlError> {
        let mut lacks_memory = false;
        std::future::poll_fn(|cx| {
            if let Poll::Ready(output) = future.as_mut().poll(cx) {
                return Poll::Ready(Ok(output));
            }
            self.running.register(cx.waker());
            match self.cancel.check() {
                Ok(()) => lacks_memory = false,
                // A query starts again if it sees this cancel itself, which may have come just after its poll.
                Err(error) if error.code() == SqlState::OUT_OF_MEMORY && !lacks_memory => {
                    lacks_memory = true;
                    cx.waker().wake_by_ref();
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
            Poll::Pending
        })
        .await
    }
}

impl SessionHandle {
    /// Runs `future` until it ends, or until the statement is asked to stop (`None`), even if that is deferred.
    pub async fn or_cancel_request<F: Future>(&self, mut future: Pin<&mut F>) -> Option<F::Output> {
        std::future::poll_fn(|cx| {
            if let Poll::Ready(output) = future.as_mut().poll(cx) {
                return Poll::Ready(Some(output));
            }
            self.running.register(cx.waker());
            if self.cancel.is_requested() { Poll::Ready(None) } else { Poll::Pending }
        })
        .await
    }

    /// Runs `future`, which sends to the client, until it ends or the session is terminated (`None`): a client that
    /// reads nothing must not keep its session, nor its place.
    pub async fn or_terminated<F: Future>(&self, mut future: Pin<&mut F>) -> Option<F::Output> {
        let mut shown = None;
        std::future::poll_fn(|cx| {
            if let Poll::Ready(output) = future.as_mut().poll(cx) {
                return Poll::Ready(Some(output));
            }
            self.place.lend();
            shown.get_or_insert_with(|| self.show_wait(WaitEvent::ClientWrite));
            self.running.register(cx.waker());
            if self.is_terminated() { Poll::Ready(None) } else { Poll::Pending }
        })
        .await
    }
}

#[derive(Default)]
struct Table {
    by_pid: FxHashMap<i32, Arc<SessionHandle>>,
    /// How many of them have clients.
    clients: usize,
    /// How many of those are not superusers.
    others: usize,
    logins: LoginCounts,
    /// (database, channel) -> listeners.
    listeners: FxHashMap<(u32, Arc<str>), Vec<Arc<SessionHandle>>>,
    closing: bool,
}

/// How many clients there may be at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionSlots {
    pub all: usize,
    /// Of them, those that only superusers get.
    pub reserved: usize,
}

/// A client that requests a session.
#[derive(Clone, Copy, Debug)]
pub struct Client {
    pub address: Peer,
    pub rank: Rank,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rank {
    Superuser,
    Other,
}

/// All sessions of a node.
#[derive(Default)]
pub struct Sessions {
    table: RwLock<Table>,
    next_pid: AtomicI32,
    places: ConnectionSlots,
    admission: Arc<Admission>,
    remote_logins: Mutex<Option<RemoteCounts>>,
    started: i64,
    configured: RwLock<(i64, Configured)>,
    /// Signals a request to reload the configuration.
    reload: Notify,
    peers: OnceLock<Peers>,
    /// At a gateway: the process ids that it may give.
    borrowed_pids: Mutex<Range<u64>>,
    /// At the meta leader: held while notifications go to all nodes.
    notifying: Mutex<()>,
}

impl std::fmt::Debug for Sessions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} sessions", self.len())
    }
}

/// Why a session may not begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejected {
    TooMany,
    /// Only the slots reserved for superusers are free.
    Reserved,
    ShuttingDown,
}

impl From<Rejected> for SqlError {
    fn from(rejected: Rejected) -> SqlError {
        match rejected {
            Rejected::TooMany => {
                SqlError::new(SqlState::TOO_MANY_CONNECTIONS, "sorry, too many clients already")
            }
            Rejected::Reserved => SqlError::new(
                SqlState::TOO_MANY_CONNECTIONS,
                "remaining connection slots are reserved for non-replication superuser connections",
            ),
            Rejected::ShuttingDown => {
                SqlError::new(SqlState::CANNOT_CONNECT_NOW, "the database system is shutting down")
            }
        }
    }
}

impl Sessions {
    pub fn new(places: ConnectionSlots, configured: Configured) -> Arc<Sessions> {
        Arc::new(Sessions {
            next_pid: AtomicI32::new(1000),
            places,
            admission: Arc::new(Admission::new(places.reserved)),
            started: now(),
            configured: RwLock::new((now(), configured)),
            ..Sessions::default()
        })
    }

    /// Registers a new session until the guard is dropped. The server's own sessions have no client, and do not count.
    pub fn enter(self: &Arc<Sessions>, client: Option<Client>) -> Result<SessionEntry, Rejected> {
        let (pid, mut table) = loop {
            let (pid, table) = (self.take_pid()? & i32::MAX, self.table.write());
            if pid != 0 && !table.by_pid.contains_key(&pid) {
                break (pid, table);
            }
        };
        let taken = table.clients;
        self.admit(&mut table, client, taken, pid, rand::random())
    }

    /// Registers a migrated session; 55006 while its process id is in use.
    pub fn reenter(
        self: &Arc<Sessions>,
        client: Client,
        pid: i32,
        secret: [u8; 4],
    ) -> Result<SessionEntry, SqlError> {
        let mut table = self.table.write();
        if table.by_pid.contains_key(&pid) {
            return Err(SqlError::new(SqlState::OBJECT_IN_USE, format!("process ID {pid} is in use")));
        }
        // A migrated session already had a slot, whatever the order of arrival. Reserved slots remain for superusers.
        let taken = table.others;
        Ok(self.admit(&mut table, Some(client), taken, pid, secret)?)
    }

    /// `taken`: the slots that count against the unreserved limit.
    fn admit(
        self: &Arc<Sessions>,
        table: &mut Table,
        client: Option<Client>,
        taken: usize,
        pid: i32,
        secret: [u8; 4],
    ) -> Result<SessionEntry, Rejected> {
        if table.closing {
            return Err(Rejected::ShuttingDown);
        }
        if let Some(client) = client {
            if table.clients >= self.places.all {
                return Err(Rejected::TooMany);
            }
            if client.rank == Rank::Other && taken + self.places.reserved >= self.places.all {
                return Err(Rejected::Reserved);
            }
            table.clients += 1;
            table.others += usize::from(client.rank == Rank::Other);
        }
        let handle = Arc::new(SessionHandle::new(pid, secret, client.map(|client| client.address)));
        table.by_pid.insert(pid, handle.clone());
        Ok(SessionEntry {
            sessions: self.clone(),
            handle,
            rank: client.map(|client| client.rank),
            login: None,
        })
    }

    /// Sets the first process id of new sessions, clear of the ids of sessions that may still migrate here.
    pub fn begin_pids_at(&self, first: i32) {
        self.next_pid.store(first, Ordering::Relaxed);
    }

    /// What new sessions show of the node's configuration.
    pub fn configured(&self) -> Configured {
        self.configured.read().1.clone()
    }

    /// The configuration has been reloaded.
    pub fn configure(&self, configured: Configured) {
        *self.configured.write() = (now(), configured);
    }

    /// When the configuration was read last, microseconds since 2000-01-01 UTC.
    pub fn configured_at(&self) -> i64 {
        self.configured.read().0
    }

    /// Requests a configuration reload.
    pub fn request_reload(&self) {
        self.reload.notify_one();
    }

    /// Waits for a reload request.
    pub async fn reload_requested(&self) {
        self.reload.notified().await;
    }

    /// When the node began to take sessions, microseconds since 2000-01-01 UTC.
    pub fn started(&self) -> i64 {
        self.started
    }

    pub fn len(&self) -> usize {
        self.table.read().by_pid.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn find(&self, pid: i32) -> Option<Arc<SessionHandle>> {
        self.table.read().by_pid.get(&pid).cloned()
    }

    pub fn handles(&self) -> Vec<Arc<SessionHandle>> {
        self.table.read().by_pid.values().cloned().collect()
    }

    pub fn admission(&self) -> &Arc<Admission> {
        &self.admission
    }

    /// The clients' sessions of this node, by role.
    pub fn pools(&self) -> BTreeMap<Oid, PoolStats> {
        self.admission.stats(&self.handles())
    }

    /// What a session of this node does now.
    pub fn activity_of(&self, pid: i32) -> Option<Activity> {
        Some(self.find(pid)?.current_activity())
    }

    /// What every session of this node does now.
    pub fn activity(&self) -> Vec<(i32, Activity)> {
        self.handles().iter().map(|handle| (handle.pid, handle.current_activity())).collect()
    }

    /// Rejects new sessions from now on.
    pub fn close(&self) {
        self.table.write().closing = true;
    }

    /// Wakes the sessions that are waiting for their clients.
    pub fn wake_all(&self) {
        self.table.read().by_pid.values().for_each(|handle| handle.push());
    }

    /// How many sessions have clients.
    pub fn clients(&self) -> usize {
        self.table.read().clients
    }

    pub fn terminate_all(&self) {
        self.handles().iter().for_each(|handle| handle.terminate());
    }

    /// Delivers a committed NOTIFY to the listeners of this node.
    pub fn deliver(&self, database: u32, notification: &Notification) {
        let listeners = self.listeners(database, notification.channel.clone());
        listeners.iter().for_each(|handle| handle.deliver(notification.clone()));
    }

    fn listeners(&self, database: u32, channel: Arc<str>) -> Vec<Arc<SessionHandle>> {
        self.table.read().listeners.get(&(database, channel)).cloned().unwrap_or_default()
    }

    pub fn listen(&self, database: u32, channel: &Arc<str>, handle: &Arc<SessionHandle>) {
        let mut table = self.table.write();
        // Its commit may have ended after the session.
        if !table.by_pid.get(&handle.pid).is_some_and(|there| Arc::ptr_eq(there, handle)) {
            return;
        }
        let listeners = table.listeners.entry((database, channel.clone())).or_default();
        if !listeners.iter().any(|other| Arc::ptr_eq(other, handle)) {
            listeners.push(handle.clone());
        }
        handle.is_listening.store(true, Ordering::Release);
    }

    /// The channels that a session listens to.
    pub fn channels(&self, pid: i32) -> Vec<Arc<str>> {
        let table = self.table.read();
        let own = table.listeners.iter().filter(|(_, all)| all.iter().any(|handle| handle.pid == pid));
        let mut channels: Vec<Arc<str>> = own.map(|((_, channel), _)| channel.clone()).collect();
        channels.sort_unstable();
        channels
    }

    /// Stops listening to one channel, or to all.
    pub fn unlisten(&self, channel: Option<&str>, handle: &Arc<SessionHandle>) {
        let mut table = self.table.write();
        table.listeners.retain(|(_, name), listeners| {
            if channel.is_none_or(|channel| channel == &**name) {
                listeners.retain(|other| !Arc::ptr_eq(other, handle));
            }
            !listeners.is_empty()
        });
        let goes_on =
            channel.is_some() && table.listeners.values().flatten().any(|other| Arc::ptr_eq(other, handle));
        handle.is_listening.store(goes_on, Ordering::Release);
    }
}

/// A session's registration, removed on drop.
pub struct SessionEntry {
    pub sessions: Arc<Sessions>,
    pub handle: Arc<SessionHandle>,
    /// Of its client, if it has one.
    rank: Option<Rank>,
    /// The role and the database that it counts for.
    login: Option<(Oid, Oid)>,
}

impl SessionEntry {
    pub fn has_client(&self) -> bool {
        self.rank.is_some()
    }
}

impl Drop for SessionEntry {
    fn drop(&mut self) {
        self.handle.place.leave();
        let mut table = self.sessions.table.write();
        table.by_pid.remove(&self.handle.pid);
        table.clients -= usize::from(self.rank.is_some());
        table.others -= usize::from(self.rank == Some(Rank::Other));
        if let Some((role, database)) = self.login {
            table.logins.remove(role, database);
        }
        drop(table);
        if self.handle.is_listening() {
            self.sessions.unlisten(None, &self.handle);
        }
    }
}
