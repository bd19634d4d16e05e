//! What a recovery with data loss may have changed, for the layer above, which has to check its indexes and constraints there.

use std::sync::Arc;

use cluster::health::Availability;
use cluster::keys::META;
use cluster::{Descriptor, SpanSet};
use storage::Ts;

use crate::db::off_thread;
use crate::parallel_commit::orphans;
use crate::reserved::span_of;
use crate::{Error, Result, TxnDb};

impl TxnDb {
    /// See [`cluster::Leader::last_torn_recovery`]. A store without a cluster has had none.
    pub fn last_torn_recovery(&self) -> Result<Option<Ts>> {
        Ok(self.backend.leader().map(|leader| leader.last_torn_recovery()).transpose()?.flatten())
    }

    /// At the meta leader: the keys that may lose commits when these ranges are reset.
    ///
    /// Those are their own keys, and the parts in other ranges of the commits whose records they hold. Without its record such a
    /// part is rolled back, while a part whose intent is resolved already stays. This reads the intents of all other ranges.
    pub async fn keys_affected_by_reset(self: &Arc<Self>, lost: Vec<Arc<Descriptor>>) -> Result<SpanSet> {
        let (db, health) = (self.clone(), self.backend.leader().ok_or(Error::NotLeader)?.health());
        let health = health.ok_or(Error::NotLeader)?;
        off_thread(move || {
            let is_lost = |range| lost.iter().any(|it| it.range == range);
            let mut spans = Vec::from_iter(lost.iter().flat_map(|range| range.spans.to_vec()));
            for (range, state) in &health.ranges {
                if *range != META && !is_lost(*range) && state.availability != Availability::Unavailable {
                    let keys = orphans::keys_with_record_in(&db.backend.intents(*range)?, is_lost)?;
                    spans.extend(keys.iter().map(span_of));
                }
            }
            Ok(spans.into_iter().collect())
        })
        .await
    }
}
