//! Splits of ranges and moves of spans between them, for the layer that knows which keys belong together.

use std::sync::Arc;

use cluster::spill::Count;
use cluster::{Descriptor, Ranges, Route, SpanSet, SplitAt};
use storage::engine::{RangeId, Span};

use crate::backend::QUEUE_PAUSE;
use crate::change_log::divides_shard;
use crate::db::off_thread;
use crate::{Error, Result, TxnDb};

impl TxnDb {
    /// The format that may be written now. It only rises.
    pub fn format(&self) -> cluster::Format {
        self.backend.node().map_or(cluster::Format::CURRENT, cluster::Node::format)
    }

    /// The node that this runs on. `None`: the engine is used without one.
    pub fn node(&self) -> Option<&cluster::Node> {
        self.backend.node()
    }

    /// Where keys lie.
    pub fn ranges(&self) -> &Ranges {
        self.backend.ranges()
    }

    /// Gives some keys of a range to a new one. `false`: nothing has happened, because the range has split since `parent`
    /// was read, or is not served yet. The caller may look it up again at once.
    pub async fn split_range(self: &Arc<Self>, parent: &Descriptor, at: SplitAt) -> Result<bool> {
        let divides_log = match &at {
            SplitAt::Key(key) => divides_shard(key),
            SplitAt::Spans(spans) => {
                spans.iter().any(|span| divides_shard(&span.lo) || divides_shard(&span.hi))
            }
        };
        if divides_log {
            return Err(Error::Cluster("a split must not divide a shard of the change log".into()));
        }
        let (db, range, parent) = (self.clone(), parent.range, parent.clone());
        let split = async move { db.has_happened(db.backend.split_range(&parent, at).await).await };
        match self.ranges().is_placed(range) {
            true => self.with_ranges_drained([range].into(), split).await,
            false => self.with_ranges_here([range].into(), split).await,
        }
    }

    /// Gives the keys of `source` that lie in `spans` to `target`. `false` as for `split_range`. Between placed ranges it is always
    /// `false`: the keys split off, and that range is merged [in the background](TxnDb::is_moving_spans).
    pub async fn move_spans(self: &Arc<Self>, source: Route, target: Route, spans: SpanSet) -> Result<bool> {
        if self.ranges().is_placed(source.range) || self.ranges().is_placed(target.range) {
            let Some(now) = self.ranges().get(source.range).filter(|now| now.route() == source) else {
                return Ok(false);
            };
            let first = now.spans.intersection(&spans).first().map(|span| span.lo.clone());
            let is_whole = now.spans.difference(&spans).is_empty();
            if (is_whole || self.split_range(&now, SplitAt::Spans(spans)).await?)
                && let Some(moving) = first.and_then(|key| self.ranges().id_of(&key))
                && is_whole == (moving == source.range)
            {
                self.queue_merge(moving, target.range);
            }
            return Ok(false);
        }
        let db = self.clone();
        let moved = async move { db.has_happened(db.backend.move_spans(source, target, spans).await).await };
        self.with_ranges_here([source.range, target.range].into(), moved).await
    }

    /// Takes a step to give a range the keys that are set aside for it. `false`: it has them, or cannot get them.
    pub async fn move_slot(self: &Arc<Self>, range: RangeId, slot: Span) -> Result<bool> {
        if let Some((source, target)) = self.ranges().find(&slot.lo).zip(self.ranges().get(range))
            && source.range != range
            && (target.is_placed() || source.cede(&slot.clone().into(), &target).is_some())
        {
            return self.move_spans(source.route(), target.route(), slot.into()).await.map(|_| true);
        }
        Ok(false)
    }

    /// A span with an upper bound, cut where its range changes.
    pub fn parts_of(&self, mut rest: Span) -> Vec<Span> {
        let mut parts = vec![];
        while rest.lo < rest.hi {
            let part = self.ranges().first_part(&rest).map_or_else(|| rest.clone(), |(_, part)| part);
            rest.lo.clone_from(&part.hi);
            parts.push(part);
        }
        parts
    }

    async fn has_happened(&self, change: cluster::Result<()>) -> Result<bool> {
        match change {
            Ok(()) => Ok(true),
            Err(error) if error.retry() && !self.backend.is_over() => {
                self.backend.pause(QUEUE_PAUSE).await;
                Ok(false)
            }
            Err(_) if self.backend.is_over() => Err(Error::LeadershipLost),
            Err(cluster::Error::Propose(cluster::ProposeError::DiskFull)) => Err(Error::DiskFull),
            Err(error) => Err(Error::Cluster(Box::new(error))),
        }
    }

    /// The room that some spans take, with what is spilled there. It runs on a thread that may wait for the disk.
    pub async fn approx_bytes_of(self: &Arc<Self>, spans: SpanSet) -> Result<u64> {
        let db = self.clone();
        off_thread(move || spans.iter().map(|span| db.backend.approx_bytes(span, Count::RowsAndSpills)).sum())
            .await
    }

    /// A key with about as many bytes of the spans below it as above; `None` if no key divides them well enough.
    pub async fn middle_key(self: &Arc<Self>, spans: SpanSet) -> Result<Option<Vec<u8>>> {
        let db = self.clone();
        off_thread(move || match db.backend.node() {
            Some(node) => Ok(node.middle_key(&spans)?),
            None => Ok(cluster::split::choose(db.backend.engine(), &spans)?),
        })
        .await
    }
}
