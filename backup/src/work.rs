//! Blocking work for a future. The work is notified when the future is dropped.

use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::{Error, Result};

/// See the module.
pub struct Work {
    runtime: Handle,
    given_up: CancellationToken,
}

impl Work {
    /// Runs `work` on a thread that may block.
    pub async fn run<T: Send + 'static>(work: impl FnOnce(&Work) -> Result<T> + Send + 'static) -> Result<T> {
        let given_up = CancellationToken::new();
        let _when_dropped = given_up.clone().drop_guard();
        let own = Work { runtime: Handle::current(), given_up };
        match tokio::task::spawn_blocking(move || work(&own)).await {
            Ok(answer) => answer,
            Err(ended) if ended.is_panic() => Err(txn::Error::Cluster(Box::new(ended)).into()),
            Err(_) => Err(Error::GivenUp),
        }
    }

    /// Fails when the work is given up.
    pub(crate) fn check(&self) -> Result<()> {
        if self.given_up.is_cancelled() { Err(Error::GivenUp) } else { Ok(()) }
    }

    /// Waits for `future` for as long as the work is wanted.
    pub(crate) fn wait<T>(&self, future: impl Future<Output = Result<T>>) -> Result<T> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                () = self.given_up.cancelled() => Err(Error::GivenUp),
                answer = future => answer,
            }
        })
    }
}
