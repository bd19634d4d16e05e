//! The sessions of one role on one node, and what `pg_stat_pools` and the metrics show of them.

use super::{Admission, Quota};
use crate::shared::SessionHandle;
use crate::shared::activity::BackendState;
use sql_types::Oid;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

#[derive(Default)]
pub(super) struct Pool {
    /// Admitted transactions of those sessions that have a `Quota::Role`.
    pub(super) open: AtomicU32,
    pub(super) timeouts: AtomicU64,
    waits: AtomicU64,
    wait_micros: AtomicU64,
}

impl Pool {
    pub(super) fn count_wait(&self, waited: Duration) {
        self.waits.fetch_add(1, Relaxed);
        self.wait_micros.fetch_add(u64::try_from(waited.as_micros()).unwrap_or(u64::MAX), Relaxed);
    }
}

/// A role's sessions by state, and its waits for admission that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolStats {
    pub active: u64,
    pub idle_in_transaction: u64,
    pub idle: u64,
    pub queued: u64,
    /// The highest limit that one of the sessions has for the role.
    pub limit: Option<u32>,
    pub waits: u64,
    pub wait_micros: u64,
    pub timeouts: u64,
}

impl PoolStats {
    pub fn sessions(&self) -> u64 {
        self.active + self.idle_in_transaction + self.idle + self.queued
    }

    /// Adds those of the same role on another node.
    pub fn add(&mut self, other: &PoolStats) {
        self.active += other.active;
        self.idle_in_transaction += other.idle_in_transaction;
        self.idle += other.idle;
        self.queued += other.queued;
        self.limit = self.limit.max(other.limit);
        self.waits += other.waits;
        self.wait_micros += other.wait_micros;
        self.timeouts += other.timeouts;
    }
}

impl Admission {
    /// By role, for every role that has logged in.
    pub(in crate::shared) fn stats(&self, sessions: &[Arc<SessionHandle>]) -> BTreeMap<Oid, PoolStats> {
        let counted = |pool: &Pool| PoolStats {
            waits: pool.waits.load(Relaxed),
            wait_micros: pool.wait_micros.load(Relaxed),
            timeouts: pool.timeouts.load(Relaxed),
            ..PoolStats::default()
        };
        let mut all: BTreeMap<Oid, PoolStats> =
            self.pools.lock().iter().map(|(role, pool)| (*role, counted(pool))).collect();
        for session in sessions {
            let Some(quota) = session.place.quota() else { continue };
            let activity = session.activity.lock();
            let stats = all.entry(activity.role).or_default();
            *match activity.state {
                _ if activity.is_queued => &mut stats.queued,
                BackendState::Active => &mut stats.active,
                BackendState::Idle => &mut stats.idle,
                BackendState::InTransaction | BackendState::InFailedTransaction => {
                    &mut stats.idle_in_transaction
                }
            } += 1;
            if let Quota::Role(limit) = quota {
                stats.limit = stats.limit.max(Some(limit));
            }
        }
        all
    }
}
