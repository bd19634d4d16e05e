//! Validates the rows that a commit only refers to, as by a foreign key, together with its parts.
//!
//! Such a row is locked, so it is nearly always still there. And the index entry that refers to it lies in its range. So that range's
//! leader checks the row when it gets its part, which saves the commit a round trip. A commit counts only with all parts, and so
//! only if every check has passed. If any part is refused, the coordinator checks all rows itself before it proposes again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use bytes::Bytes;
use cluster::proto::txn::GetKind;
use cluster::{Route, Spread};
use storage::Ts;

use super::{get, wire};
use crate::commit::{Work, check_required};
use crate::injected::Bug;
use crate::transaction::Require;
use crate::{Key, Lookup, Result, TxnDb};

/// A leader checks them on its connection's thread.
const MAX_REFERENCES: usize = 32;

/// Of one attempt.
pub(super) struct References {
    ts: Ts,
    rows: Vec<(Route, Key)>,
    is_checked: AtomicBool,
}

impl References {
    /// Divides the required reads of a commit into those that go with its parts, and the others.
    pub(super) fn take(
        db: &TxnDb,
        work: &Work,
        spread: &Spread,
        ts: Ts,
    ) -> Option<(Arc<References>, Vec<(Key, Require)>)> {
        let is_written = |route: &Route| match spread {
            Spread::One(only) => only == route,
            Spread::Many(parts) => parts.iter().any(|(part, _)| part == route),
        };
        let route_of = |(key, require): &(Key, Require)| {
            let is_remote = *require == Require::Alive && !db.is_closed(key, ts.prev());
            is_remote.then(|| db.ranges().find(key)).flatten().map(|range| range.route()).filter(is_written)
        };
        let first = work.required.iter().position(|required| route_of(required).is_some())?;
        let (mut rows, mut others) = (vec![], work.required[..first].to_vec());
        for required in &work.required[first..] {
            match route_of(required).filter(|_| rows.len() < MAX_REFERENCES) {
                Some(route) => rows.push((route, required.0.clone())),
                None => others.push(required.clone()),
            }
        }
        Some((Arc::new(References { ts, rows, is_checked: AtomicBool::new(false) }), others))
    }

    /// What the leader of a range has to check before it proposes its part.
    pub(super) fn of(&self, route: Route) -> Vec<Bytes> {
        let unchecked =
            self.rows.iter().filter(|(of, _)| of.range == route.range && !self.is_checked.load(SeqCst));
        unchecked.map(|(_, key)| wire::bytes(key)).collect()
    }

    /// All participants must know the timestamp, because this may wait for earlier commits.
    pub(super) async fn check(&self, db: &Arc<TxnDb>) -> Result<()> {
        if self.is_checked.load(SeqCst) {
            return Ok(());
        }
        let keys = Vec::from_iter(self.rows.iter().map(|(_, key)| key.clone()));
        for (key, version) in
            keys.iter().zip(get::at_leaders(db, &keys, self.ts.prev(), GetKind::Presence).await?)
        {
            check_required(key, &version, Require::Alive)?;
        }
        self.is_checked.store(true, SeqCst);
        Ok(())
    }
}

/// At the leader. `false` also if it would have to wait.
pub(super) fn are_present(db: &TxnDb, keys: &[Bytes], ts: Ts) -> bool {
    keys.iter().all(|key| db.read_cached(key, ts.prev(), |_| ()) == Lookup::Found(()))
        || db.participant.injected.has(Bug::ReferencesBelieved)
}
