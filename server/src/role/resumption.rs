//! Which sessions may resume from their serialized states.
//!
//! A follower keeps the serialized state of an idle session, and may never hear that the session has ended. Two rules keep it
//! from bringing such a session back, or one that no operator could see and terminate:
//! - A leader *revokes* each idle session of a follower that ends against its client's will.
//! - Sessions of earlier leases have `RESUME_WINDOW` to arrive. Then the *horizon* moves to the start of this lease.
//!
//! Both are stored in one row, the JSON of `Record`, so that they bind later leaders too. The row is written in the background.

use serde::{Deserialize, Serialize};
use sql::catalog::store::system_key;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::watch;
use txn::{TxnDb, TxnOptions};

const ROW: &str = "session-resumption";
/// As long as a leader keeps the sessions of a silent follower.
const RESUME_WINDOW: Duration = Duration::from_secs(8);
/// Beyond this the oldest revocations are dropped: more than the default of `max_connections`, and a row of about 160 kB.
const MAX_REVOKED: usize = 16_384;
/// After a write that failed, as on a full disk.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The timestamp at which a lease began to serve. Unlike a term, it also grows over a restore into a new cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LeaseStart(pub(crate) u64);

#[derive(Default, Serialize, Deserialize)]
struct Record {
    horizon: LeaseStart,
    /// Process ids, oldest first.
    revoked: VecDeque<i32>,
    /// How many of them earlier leases have revoked.
    #[serde(skip)]
    inherited: usize,
    /// Counts the changes in this lease.
    #[serde(skip)]
    version: u64,
}

impl Record {
    fn revoke(&mut self, pid: i32) {
        if self.revoked.len() >= MAX_REVOKED {
            self.revoked.pop_front();
            self.inherited = self.inherited.saturating_sub(1);
        }
        self.revoked.push_back(pid);
        self.version += 1;
    }

    /// The new horizon covers what earlier leases have revoked.
    fn close_window(&mut self, start: LeaseStart) {
        self.horizon = start;
        self.revoked.drain(..std::mem::take(&mut self.inherited));
        self.version += 1;
    }
}

/// See the module. There is one for each lease.
pub(crate) struct Resumption {
    pub(crate) start: LeaseStart,
    record: watch::Sender<Record>,
    saved_version: AtomicU64,
}

impl Resumption {
    pub(super) async fn load(db: &Arc<TxnDb>) -> Result<Arc<Resumption>, String> {
        let now = db.snapshot_ts();
        let row = db.view(now).get(&system_key(ROW)).await.map_err(|error| error.to_string())?;
        let record = row.map_or(Ok(Record::default()), |row| serde_json::from_slice(&row));
        let record = record.map_err(|error| error.to_string())?;
        Ok(Arc::new(Resumption {
            start: LeaseStart(now.0),
            record: watch::Sender::new(Record { inherited: record.revoked.len(), ..record }),
            saved_version: AtomicU64::new(0),
        }))
    }

    /// The error says why the session may not resume. `lease` is the one that made its serialized state.
    pub(crate) fn check(&self, pid: i32, lease: LeaseStart) -> Result<(), &'static str> {
        let record = self.record.borrow();
        if record.revoked.contains(&pid) {
            return Err("The leader ended the session while its node was unreachable.");
        }
        if lease < record.horizon {
            return Err("The session's node did not reach the new leader in time.");
        }
        Ok(())
    }

    pub(crate) fn revoke(&self, pid: i32) {
        self.record.send_modify(|record| record.revoke(pid));
    }

    /// Whether the next leader would know all that this one does.
    pub(super) fn is_saved(&self) -> bool {
        self.saved_version.load(SeqCst) == self.record.borrow().version
    }

    /// Moves the horizon when it is time, and stores every change, until the lease is over.
    pub(super) async fn maintain(self: Arc<Self>, db: Arc<TxnDb>, lease: Arc<cluster::Lease>) {
        let close_window = async {
            tokio::time::sleep(RESUME_WINDOW).await;
            self.record.send_modify(|record| record.close_window(self.start));
            tracing::info!("sessions of earlier leaders can no longer resume");
        };
        tokio::select! {
            biased;
            () = lease.ended() => {}
            _ = futures::future::join(close_window, self.save_changes(&db)) => {}
        }
    }

    async fn save_changes(&self, db: &Arc<TxnDb>) {
        let (mut changes, mut has_warned) = (self.record.subscribe(), false);
        while changes.wait_for(|record| record.version != self.saved_version.load(SeqCst)).await.is_ok() {
            let Err(error) = self.save(db).await else {
                has_warned = false;
                continue;
            };
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(%error, "cannot store which sessions have ended; retrying");
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn save(&self, db: &Arc<TxnDb>) -> txn::Result<()> {
        let (version, row) = {
            let record = self.record.borrow();
            (record.version, serde_json::to_vec(&*record).expect("a record holds only numbers"))
        };
        let mut txn = db.begin(TxnOptions::default());
        txn.start_statement();
        txn.put(system_key(ROW), row.into());
        txn.commit().await?;
        self.saved_version.store(version, SeqCst);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_horizon_replaces_only_the_revocations_of_earlier_leases() {
        let mut record = Record { revoked: [-1, -2].into(), inherited: 2, ..Record::default() };
        let own = 1..i32::try_from(MAX_REVOKED).unwrap();
        own.clone().for_each(|pid| record.revoke(pid));
        assert_eq!((record.revoked.len(), record.revoked[0]), (MAX_REVOKED, -2));
        record.close_window(LeaseStart(7));
        assert!(record.revoked.into_iter().eq(own));
    }
}
