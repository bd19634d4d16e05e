//! The queue of queries over large tables: more than a few at once would only take memory and CPUs from each other.
//!
//! The deadlock detector does not see this queue, and a query with a slot may call a function that waits for a lock of a queued
//! session. So the head of the queue goes on without a slot if none is released for a while. Time behind the head does not
//! count: all queries of a long queue would start at once.

use super::threads::Priority;
use std::time::Duration;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::timeout;

#[derive(Debug)]
pub(super) struct Slots {
    free: Semaphore,
    pub(super) total: usize,
    /// Held by the head of the queue; tokio grants it in the order of arrival.
    head: Mutex<()>,
    timeout: Duration,
}

impl Slots {
    pub(super) fn new(total: usize, timeout: Duration) -> Slots {
        Slots { free: Semaphore::new(total), total, head: Mutex::new(()), timeout }
    }

    /// Returns fewer than `count` after a timeout. At normal priority others may wait for the query, so all its waiting counts.
    pub(super) async fn acquire(&self, count: usize, priority: Priority) -> Vec<SemaphorePermit<'_>> {
        match priority {
            _ if count == 0 => vec![],
            Priority::Normal => timeout(self.timeout, self.queue(count)).await.unwrap_or_default(),
            Priority::Low => self.queue(count).await,
        }
    }

    async fn queue(&self, count: usize) -> Vec<SemaphorePermit<'_>> {
        let _head = self.head.lock().await;
        let mut held = vec![];
        while held.len() < count
            && let Ok(Ok(slot)) = timeout(self.timeout, self.free.acquire()).await
        {
            held.push(slot);
        }
        held
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::pin::pin;
    use tokio::time::sleep;

    // The runtime of these tests has one thread, so timers fire only while a test awaits.
    const TIMEOUT: Duration = Duration::from_millis(5);

    #[tokio::test]
    async fn only_the_head_and_holders_of_locks_time_out() {
        let slots = Slots::new(1, TIMEOUT);
        let running = slots.acquire(1, Priority::Low).await;
        let mut queue =
            [Priority::Low, Priority::Low, Priority::Normal].map(|p| Box::pin(slots.acquire(1, p)));
        let mut poll = || queue.each_mut().map(|query| query.now_or_never().map(|held| held.len()));
        assert_eq!(poll(), [None; 3]);
        assert!(slots.acquire(0, Priority::Low).now_or_never().is_some());
        sleep(2 * TIMEOUT).await;
        assert_eq!(poll(), [Some(0), None, Some(0)]);
        drop(running);
        assert_eq!(queue[1].as_mut().await.len(), 1);
    }

    #[tokio::test]
    async fn a_query_waits_for_all_slots_as_long_as_they_are_released() {
        let slots = Slots::new(3, TIMEOUT);
        let running = slots.acquire(3, Priority::Low).await;
        let mut alone = pin!(slots.acquire(3, Priority::Low));
        for slot in running {
            assert!(alone.as_mut().now_or_never().is_none());
            drop(slot);
            sleep(2 * TIMEOUT).await;
        }
        assert_eq!(alone.await.len(), 3);
    }

    #[tokio::test]
    async fn a_cancelled_head_passes_its_slots_on() {
        let slots = Slots::new(2, TIMEOUT);
        let _running = slots.acquire(1, Priority::Low).await;
        let [mut alone, mut next] = [2, 1].map(|count| Box::pin(slots.acquire(count, Priority::Low)));
        assert!(alone.as_mut().now_or_never().is_none() && next.as_mut().now_or_never().is_none());
        drop(alone);
        assert_eq!(next.await.len(), 1);
    }
}
