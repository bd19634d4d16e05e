//! What terminals saw, added up.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

/// The five transactions, in the order of the specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Kind {
    NewOrder,
    Payment,
    OrderStatus,
    Delivery,
    StockLevel,
}

/// Transactions of some terminals.
#[derive(Clone, Debug, Default)]
pub struct Stats {
    /// From the first attempt to the response of the last, in microseconds.
    latencies: BTreeMap<Kind, Vec<u64>>,
    /// Attempts that were rejected, by SQLSTATE.
    pub rejected: BTreeMap<String, u64>,
    /// Committed orders.
    pub orders: u64,
}

/// The latency of one kind of transaction in milliseconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Latency {
    pub kind: Kind,
    pub count: usize,
    pub p50: f64,
    pub p95: f64,
    pub p99: f64,
}

impl Stats {
    /// A transaction that has ended well, or was rolled back as it had to be.
    pub fn done(&mut self, kind: Kind, time: Duration) {
        self.latencies.entry(kind).or_default().push(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
    }

    /// An attempt that has to be retried.
    pub fn rejected(&mut self, sqlstate: &str) {
        *self.rejected.entry(sqlstate.to_owned()).or_default() += 1;
    }

    pub fn add(&mut self, other: Stats) {
        for (kind, latencies) in other.latencies {
            self.latencies.entry(kind).or_default().extend(latencies);
        }
        for (sqlstate, count) in other.rejected {
            *self.rejected.entry(sqlstate).or_default() += count;
        }
        self.orders += other.orders;
    }

    /// All transactions.
    pub fn transactions(&self) -> usize {
        self.latencies.values().map(Vec::len).sum()
    }

    /// New orders, those included that were rolled back as they had to be: the count of tpmC (clause 5.4.2).
    pub fn new_orders(&self) -> usize {
        self.latencies.get(&Kind::NewOrder).map_or(0, Vec::len)
    }

    /// Rejected attempts of a hundred transactions.
    pub fn rejected_percent(&self) -> f64 {
        100.0 * self.rejected.values().sum::<u64>() as f64 / self.transactions().max(1) as f64
    }

    /// The milliseconds that 99 of a hundred transactions of any kind took at most.
    pub fn p99(&self) -> f64 {
        let mut all: Vec<u64> = self.latencies.values().flatten().copied().collect();
        all.sort_unstable();
        all.get(all.len().saturating_sub(1) * 99 / 100).map_or(f64::NAN, |micros| *micros as f64 / 1000.0)
    }

    pub fn latencies(&self) -> Vec<Latency> {
        let of = |(kind, latencies): (&Kind, &Vec<u64>)| {
            let mut sorted = latencies.clone();
            sorted.sort_unstable();
            let at = |percent: usize| sorted[(sorted.len() - 1) * percent / 100] as f64 / 1000.0;
            Latency { kind: *kind, count: sorted.len(), p50: at(50), p95: at(95), p99: at(99) }
        };
        self.latencies.iter().map(of).collect()
    }
}
