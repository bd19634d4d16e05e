//! The threads of a build.

use crate::{Error, Result};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fmt, panic, thread};

/// A thread takes this many rows at a time, which is work for a few milliseconds.
pub(crate) const ROWS_PER_TASK: usize = 128;

/// How many threads a build uses, the caller's included, and when it stops. Its result does not depend on their number.
#[derive(Clone, Copy)]
pub struct Workers<'a> {
    pub threads: usize,
    pub cancelled: &'a (dyn Fn() -> bool + Sync),
}

impl Workers<'static> {
    /// Only the caller's thread, and no cancellation.
    pub const INLINE: Self = Workers { threads: 1, cancelled: &|| false };
}

impl Workers<'_> {
    pub(crate) fn check(self) -> Result<()> {
        if (self.cancelled)() { Err(Error::Cancelled) } else { Ok(()) }
    }

    /// The result for each item, in their order.
    pub(crate) fn map<I: Sync, O: Send>(
        self,
        items: &[I],
        per_task: usize,
        work: impl Fn(&I) -> Result<O> + Sync,
    ) -> Result<Vec<O>> {
        let next = AtomicUsize::new(0);
        let run = || -> Result<Vec<(usize, Vec<O>)>> {
            let mut done = vec![];
            loop {
                self.check()?;
                let number = next.fetch_add(1, Ordering::Relaxed);
                let Some(task) = items.chunks(per_task).nth(number) else { return Ok(done) };
                done.push((number, task.iter().map(&work).collect::<Result<_>>()?));
            }
        };
        let mut done = thread::scope(|scope| -> Result<_> {
            let spawn = |_| thread::Builder::new().name("vector-build".into()).spawn_scoped(scope, run);
            let others: Vec<_> = (1..self.threads.min(items.len() / per_task)).map(spawn).collect();
            let mut done = run()?;
            for other in others {
                done.extend(other?.join().unwrap_or_else(|cause| panic::resume_unwind(cause))?);
            }
            Ok(done)
        })?;
        done.sort_unstable_by_key(|(number, _)| *number);
        Ok(done.into_iter().flat_map(|(_, results)| results).collect())
    }
}

impl fmt::Debug for Workers<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Workers").field("threads", &self.threads).finish_non_exhaustive()
    }
}
