//! Blocking work for a future. The work is notified when the future is dropped.

use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::{Error, Result};

/// See the module documentation.
pub struct Work {
    runtime: Handle,
    cancelled: CancellationToken,
}

impl Work {
    /// Runs `work` on a thread that may block.
    pub async fn run<T: Send + 'static>(work: impl FnOnce(&Work) -> Result<T> + Send + 'static) -> Result<T> {
        let cancelled = CancellationToken::new();
        let _when_dropped = cancelled.clone().drop_guard();
        let own = Work { runtime: Handle::current(), cancelled };
        match tokio::task::spawn_blocking(move || work(&own)).await {
            Ok(result) => result,
            Err(ended) if ended.is_panic() => Err(txn::Error::Cluster(Box::new(ended)).into()),
            Err(_) => Err(Error::Cancelled),
        }
    }

    /// Fails when the work is given up.
    pub(crate) fn check(&self) -> Result<()> {
        if self.cancelled.is_cancelled() { Err(Error::Cancelled) } else { Ok(()) }
    }

    /// Waits for `future` for as long as the work is wanted.
    pub(crate) fn wait<T>(&self, future: impl Future<Output = Result<T>>) -> Result<T> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                () = self.cancelled.cancelled() => Err(Error::Cancelled),
                result = future => result,
            }
        })
    }
}
