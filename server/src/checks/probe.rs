//! Measures one fact for any number of callers. At most one measurement runs at a time, so callers cannot multiply the work, and a
//! hung disk or node holds one thread at most.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};

/// A measured value, or the reason why it is unknown.
pub(super) type Fact<T> = Result<Arc<T>, String>;

/// How recent a caller wants its facts, and how long it waits for them.
#[derive(Clone, Copy)]
pub(crate) struct Demand {
    /// An older fact is measured again.
    max_age: Duration,
    pub(crate) patience: Duration,
    /// If the measurement takes longer than the caller waits, a fact of up to this age will do.
    max_fallback_age: Duration,
}

impl Demand {
    /// A statement sees the effects of everything that ended before it began.
    pub(crate) const FRESH: Demand = Demand {
        max_age: Duration::ZERO,
        patience: Duration::from_secs(5),
        max_fallback_age: Duration::ZERO,
    };
    /// A scrape needs no login, and must stay fast in an outage. It can fall back on what the scrape of a minute ago has started.
    pub(crate) const SCRAPE: Demand = Demand {
        max_age: Duration::from_secs(2),
        patience: Duration::from_millis(500),
        max_fallback_age: Duration::from_secs(90),
    };
}

pub(super) struct Probe<T> {
    runtime: Handle,
    /// The running measurement holds this lock.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// The last fact, with the time at which its measurement began.
    last: Arc<Mutex<Option<(Instant, Fact<T>)>>>,
}

impl<T> Default for Probe<T> {
    fn default() -> Probe<T> {
        Probe { runtime: Handle::current(), turn: Arc::default(), last: Arc::default() }
    }
}

impl<T: Send + Sync + 'static> Probe<T> {
    /// Runs `measure` unless a recent fact is known. A measurement that outlasts the caller goes on.
    pub(super) async fn read(
        &self,
        demand: Demand,
        measure: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Fact<T> {
        let asked = Instant::now();
        let known = |max_age: Duration| {
            self.last.lock().clone().filter(|(began, _)| *began + max_age >= asked).map(|(_, fact)| fact)
        };
        let refresh = async {
            let (turn, last) = (self.turn.clone().lock_owned().await, self.last.clone());
            if known(demand.max_age).is_none() {
                let measurement = self.runtime.spawn(async move {
                    let began = Instant::now();
                    let fact = measure.await.map(Arc::new);
                    *last.lock() = Some((began, fact));
                    drop(turn);
                });
                // A panic leaves no fact, so the checks are unknown.
                let _ = measurement.await;
            }
        };
        let _ = timeout(demand.patience, refresh).await;
        known(demand.max_fallback_age).unwrap_or_else(|| Err("the check did not end in time".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    const HASTY: Demand = Demand { patience: Duration::from_millis(1), ..Demand::FRESH };
    const LENIENT: Demand = Demand { max_fallback_age: Duration::from_secs(3600), ..HASTY };

    #[tokio::test]
    async fn a_hung_measurement_makes_the_fact_unknown_and_is_not_repeated() {
        let probe = Probe::default();
        assert_eq!(probe.read(Demand::FRESH, ready(Ok(1))).await, Ok(Arc::new(1)));
        assert_eq!(probe.read(Demand::FRESH, ready(Ok(2))).await, Ok(Arc::new(2)));
        assert!(probe.read(HASTY, pending()).await.is_err());
        assert!(probe.read(HASTY, ready(Ok(3))).await.is_err());
        assert_eq!(probe.read(LENIENT, ready(Ok(4))).await, Ok(Arc::new(2)));
    }
}
