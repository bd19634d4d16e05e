//! How fast the clients send: at a given rate, or at the one that keeps a share of the machine busy.

use std::time::{Duration, Instant};

use bench::cpu;

use crate::load::paced::Paced;

/// Transfers a second with which the search begins.
const FIRST_RATE: f64 = 200.0;
/// Corrections of the rate: a commit gets cheaper as more of them share a sync, so one is not enough.
const STEPS: usize = 3;
/// How long the CPUs are watched at each rate.
const WATCH: Duration = Duration::from_secs(1);

/// What the load is to be.
#[derive(Clone, Copy, Debug)]
pub enum Pace {
    /// Transfers a second of all clients together.
    Rate(f64),
    /// A share of all CPUs, from 0 to 1, for nodes and clients together.
    CpuShare(f64),
}

impl Pace {
    /// The time between two transfers of one client, to begin with.
    pub fn first_interval(self, clients: usize) -> Duration {
        interval(self.first_rate(), clients)
    }

    fn first_rate(self) -> f64 {
        match self {
            Pace::Rate(rate) => rate,
            Pace::CpuShare(_) => FIRST_RATE,
        }
    }

    /// Brings a running load to this pace; returns its rate and the share of the CPUs that it takes.
    pub fn settle(self, load: &Paced, clients: usize) -> (f64, f64) {
        let mut rate = self.first_rate();
        if let Pace::CpuShare(wanted) = self {
            for _ in 0..STEPS {
                let (reached, share) = watch(load);
                rate = (reached * wanted / share.max(0.01)).max(clients as f64);
                load.set_interval(interval(rate, clients));
            }
        }
        (rate, watch(load).1)
    }
}

fn interval(rate: f64, clients: usize) -> Duration {
    Duration::from_secs_f64(clients as f64 / rate)
}

/// Commits a second, and the share of the CPUs that this process and the nodes below it use.
fn watch(load: &Paced) -> (f64, f64) {
    let read = || (Instant::now(), load.seen().commits.len(), cpu::of_tree(std::process::id()));
    let before = read();
    std::thread::sleep(WATCH);
    let after = read();
    let seconds = (after.0 - before.0).as_secs_f64();
    let cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
    ((after.1 - before.1) as f64 / seconds, after.2.saturating_sub(before.2).as_secs_f64() / seconds / cores)
}
