//! What a node knows of its sagas beside their tables.

use sql_catalog::memo::Memo;
use sql_plan::plan::Plans;
use sql_types::Oid;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::{Notify, RwLock, watch};

/// What a node knows of its sagas beside their tables.
pub struct Sagas {
    pub bell: Notify,
    closing: watch::Sender<bool>,
    /// Saga drivers hold it shared, so an exclusive holder knows that none runs.
    pub driving: Arc<RwLock<()>>,
    /// Plans of the statements on the tables.
    pub statements: Plans,
    /// By database and number.
    pub definitions: Memo<(Oid, i64)>,
    counts: Counts,
}

#[derive(Default)]
struct Counts {
    running: AtomicU64,
    compensating: AtomicU64,
    stuck: AtomicU64,
    completed: AtomicU64,
    compensated: AtomicU64,
}

/// How many sagas there are in each state, and how many have ended since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SagaMetrics {
    pub running: u64,
    pub compensating: u64,
    pub stuck: u64,
    pub completed: u64,
    pub compensated: u64,
}

impl Default for Sagas {
    fn default() -> Sagas {
        Sagas {
            bell: Notify::new(),
            closing: watch::Sender::new(false),
            driving: Arc::default(),
            statements: Plans::default(),
            definitions: Memo::default(),
            counts: Counts::default(),
        }
    }
}

impl Sagas {
    /// There may be sagas to take up.
    pub fn ring(&self) {
        self.bell.notify_one();
    }

    /// No saga gets any further; they go on when the node restarts. To be followed by `stopped`.
    pub fn close(&self) {
        self.closing.send_replace(true);
    }

    /// Waits until nobody drives a saga any more.
    pub async fn stopped(&self) {
        self.close();
        drop(self.driving.write().await);
    }

    pub fn is_closing(&self) -> bool {
        *self.closing.borrow()
    }

    pub async fn closes(&self) {
        // The sender lives as long as this does.
        let _ = self.closing.subscribe().wait_for(|closing| *closing).await;
    }

    pub fn count_completed(&self) {
        self.counts.completed.fetch_add(1, Relaxed);
    }

    pub fn count_compensated(&self) {
        self.counts.compensated.fetch_add(1, Relaxed);
    }

    /// Running, compensating and stuck ones.
    pub fn set_counts(&self, [running, compensating, stuck]: [u64; 3]) {
        self.counts.running.store(running, Relaxed);
        self.counts.compensating.store(compensating, Relaxed);
        self.counts.stuck.store(stuck, Relaxed);
    }

    pub fn metrics(&self) -> SagaMetrics {
        let counts = &self.counts;
        SagaMetrics {
            running: counts.running.load(Relaxed),
            compensating: counts.compensating.load(Relaxed),
            stuck: counts.stuck.load(Relaxed),
            completed: counts.completed.load(Relaxed),
            compensated: counts.compensated.load(Relaxed),
        }
    }
}
