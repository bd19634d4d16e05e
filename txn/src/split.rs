//! Splits of ranges, for the layer that knows which keys belong together.

use std::sync::Arc;

use cluster::{Descriptor, Ranges, SpanSet, SplitAt};

use crate::backend::QUEUE_PAUSE;
use crate::db::off_thread;
use crate::{Error, Result, TxnDb};

impl TxnDb {
    /// Where keys lie.
    pub fn ranges(&self) -> &Ranges {
        self.backend.ranges()
    }

    /// Gives some keys of a range to a new one. `false`: nothing has happened, because the range has split since `parent`
    /// was read, or is not served yet. The caller may look it up again at once.
    pub async fn split_range(self: &Arc<Self>, parent: &Descriptor, at: SplitAt) -> Result<bool> {
        let (db, range, parent) = (self.clone(), parent.range, parent.clone());
        self.with_range_here(range, async move { db.split_here(&parent, at).await }).await
    }

    async fn split_here(&self, parent: &Descriptor, at: SplitAt) -> Result<bool> {
        match self.backend.split_range(parent, at).await {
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

    /// As `approx_bytes` for several spans, on a thread that may wait for the disk.
    pub async fn approx_bytes_of(self: &Arc<Self>, spans: SpanSet) -> Result<u64> {
        let db = self.clone();
        off_thread(move || spans.iter().map(|span| db.approx_bytes(span)).sum()).await
    }

    /// A key with about as many bytes of the spans below it as above; `None` if no key divides them well enough.
    pub async fn middle_key(self: &Arc<Self>, spans: SpanSet) -> Result<Option<Vec<u8>>> {
        let db = self.clone();
        let choose = move || cluster::split::choose(db.backend.engine(), &spans);
        off_thread(move || choose().map_err(|error| Error::Cluster(Box::new(error)))).await
    }
}
