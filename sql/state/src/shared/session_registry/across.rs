//! What concerns the sessions of all nodes. Without gateways, those are this node's.

use super::{Rejected, SessionHandle, Sessions};
use crate::shared::activity::{Activity, BackendState};
use crate::shared::admission::PoolStats;
use crate::shared::peers::AllNodes;
use crate::shared::{Notification, Peers, Signal};
use sql_types::{Oid, Result};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering;

/// Process ids that a gateway gets at once.
const LENT_PIDS: i32 = 256;

impl Sessions {
    /// Only the first call counts.
    pub fn connect(&self, peers: &Peers) {
        self.peers.get_or_init(|| peers.clone());
    }

    pub(super) fn all_nodes(&self) -> Option<&dyn AllNodes> {
        self.peers.get()?.all()
    }

    /// At the meta leader: process ids for a gateway.
    pub fn lend_pids(&self) -> Range<u64> {
        let first = u64::from(self.next_pid.fetch_add(LENT_PIDS, Ordering::Relaxed).cast_unsigned());
        first..first + LENT_PIDS as u64
    }

    pub(super) fn take_pid(&self) -> Result<i32, Rejected> {
        let Some(meta_leader) = self.peers.get().and_then(Peers::meta_leader) else {
            return Ok(self.next_pid.fetch_add(1, Ordering::Relaxed));
        };
        loop {
            if let Some(pid) = self.borrowed_pids.lock().next() {
                return Ok(pid as i32);
            }
            // It fails when the epoch has ended.
            let borrowed = meta_leader.borrow_pids().map_err(|_| Rejected::ShuttingDown)?;
            *self.borrowed_pids.lock() = borrowed;
        }
    }

    /// What every session of the cluster does now.
    pub fn all_activity(&self) -> Result<Vec<(i32, Activity)>> {
        self.all_nodes().map_or_else(|| Ok(self.activity()), AllNodes::activity)
    }

    /// The role that has logged in to a session.
    pub fn role_of(&self, pid: i32) -> Result<Option<Oid>> {
        if let Some(handle) = self.find(pid) {
            return Ok(Some(handle.role()));
        }
        Ok(self
            .all_activity()?
            .into_iter()
            .find(|(other, _)| *other == pid)
            .map(|(_, activity)| activity.role))
    }

    /// The clients' sessions of the cluster, by role.
    pub fn all_pools(&self) -> Result<BTreeMap<Oid, PoolStats>> {
        let Some(all_nodes) = self.all_nodes() else { return Ok(self.pools()) };
        let mut sums: BTreeMap<Oid, PoolStats> = BTreeMap::new();
        for (role, stats) in all_nodes.pools()? {
            sums.entry(role).or_default().add(&stats);
        }
        Ok(sums)
    }

    /// How many other sessions are in a database. The server's own count while they work.
    pub fn others_in(&self, database: Oid, this: &SessionHandle) -> Result<usize> {
        let is_there = |a: &Activity| a.client.is_some() || a.state != BackendState::Idle;
        let others = self.all_activity()?.into_iter().filter(|(pid, a)| *pid != this.pid && is_there(a));
        Ok(others.filter(|(_, a)| a.database == database).count())
    }

    /// The caller checks privileges.
    pub fn signal(&self, pid: i32, signal: Signal) -> Result<()> {
        match (self.find(pid), self.all_nodes()) {
            (Some(handle), _) => signal.send(&handle),
            (None, Some(all)) => all.signal(pid, signal)?,
            (None, None) => {}
        }
        Ok(())
    }

    /// A CancelRequest: nothing happens unless the secret fits.
    pub fn cancel(&self, pid: i32, secret: &[u8]) {
        match (self.find(pid), self.all_nodes()) {
            (Some(handle), _) if handle.secret == secret => Signal::Cancel.send(&handle),
            (None, Some(all)) => all.cancel(pid, secret),
            _ => {}
        }
    }

    /// Sends the notifications of a session's commit. `SessionHandle::await_delivery` waits until all nodes have them.
    pub fn notify(&self, database: u32, from: i32, notifications: Vec<Notification>) {
        match self.all_nodes() {
            _ if notifications.is_empty() => {}
            None => notifications.iter().for_each(|notification| self.deliver(database, notification)),
            Some(all) => {
                let delivery = all.notify(database, notifications);
                if let Some(handle) = self.find(from) {
                    handle.outbox.lock().push(delivery);
                    handle.has_outgoing.store(true, Ordering::Release);
                }
            }
        }
    }

    /// At the meta leader: `send` hands the notifications of one commit to all nodes, while no other commit's go out.
    pub fn in_notify_order<T>(&self, send: impl FnOnce() -> T) -> T {
        let _in_order = self.notifying.lock();
        send()
    }
}

impl SessionHandle {
    pub fn has_undelivered(&self) -> bool {
        self.has_outgoing.load(Ordering::Acquire)
    }

    /// Waits until the session's notifications have reached all nodes.
    pub async fn await_delivery(&self) {
        self.has_outgoing.store(false, Ordering::Release);
        let deliveries = std::mem::take(&mut *self.outbox.lock());
        // The transaction has committed, whatever becomes of the epoch.
        futures::future::join_all(deliveries).await;
    }
}
