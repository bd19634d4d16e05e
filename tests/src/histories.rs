//! Does the server keep what an isolation level guarantees, also when it is killed in the middle? Histories of transactions
//! tell.
//!
//! 1. [`site`] is the server: one that runs already, or one of our own that is killed and restarted. Or it is a
//!    cluster, whose nodes are killed too and cut apart ([`partition`]). [`leaders`] counts the transactions that
//!    go across its nodes.
//! 2. [`sessions`] runs the transactions of a workload from several sessions at once and records each result.
//!    A commit whose response never came stays open: it may have happened or not, to the end of the history.
//! 3. Workloads of lists ([`lists`], each list a row; [`tables`], each list a table made on the way) and [`registers`]
//!    are checked by their dependencies: [`check`] gives the history to the crate `adya`, which makes a graph of who
//!    wrote after whom, who read whom, who overwrote what another one had read and who began after another was
//!    acknowledged. Adya's anomalies are cycles in it; which cycles are forbidden is what a level guarantees.
//! 4. The others each know one guarantee: [`bank`] (a total that never changes), [`fork`] (all see inserts in one order),
//!    [`monotonic`] (nothing acknowledged is unseen later), [`set`] (each acknowledged row once, by table and by index),
//!    [`columns`] (no row without the default of a column that is being added).
//! 5. [`inject`] puts anomalies into a history that was recorded: a checker that does not find them proves nothing.
//!
//! The method is Kingsbury's and Alvaro's ("Elle", VLDB 2020), the anomalies are those of Adya's thesis.
//! `src/commands/histories.rs` is the command.

pub mod bank;
pub mod check;
pub mod columns;
pub mod fork;
pub mod inject;
pub mod leaders;
pub mod lists;
pub mod monotonic;
pub mod partition;
pub mod registers;
pub mod sessions;
pub mod set;
pub mod site;
pub mod tables;

pub use bench::isolation::Level;
use clap::ValueEnum;

use sessions::{Outcome, Record};
use site::{Fault, Site};

/// What the transactions do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    Lists,
    Registers,
    Bank,
    Fork,
    Monotonic,
    Set,
    Columns,
    Tables,
}

impl Workload {
    /// DDL takes longer than DML: such workloads get a tenth of the transactions.
    pub fn share(self) -> u64 {
        match self {
            Workload::Columns | Workload::Tables => 10,
            _ => 1,
        }
    }

    /// Runs one round on fresh tables and checks it.
    pub fn round(self, site: &Site, plan: &Plan) -> Result<Round, String> {
        match self {
            Workload::Lists => lists::round(site, plan),
            Workload::Registers => registers::round(site, plan),
            Workload::Bank => bank::round(site, plan),
            Workload::Fork => fork::round(site, plan),
            Workload::Monotonic => monotonic::round(site, plan),
            Workload::Set => set::round(site, plan),
            Workload::Columns => columns::round(site, plan),
            Workload::Tables => tables::round(site, plan),
        }
    }
}

/// One round: what is kept in memory and checked at once.
#[derive(Clone, Debug)]
pub struct Plan {
    pub level: Level,
    pub sessions: usize,
    /// Transactions of all sessions together; more are run while a fault is still to come or lasts.
    pub transactions: u64,
    /// What is done to the site meanwhile.
    pub faults: Vec<Fault>,
    /// The share of transactions, from 0 to 1, that only read, and ask for a follower to do it.
    pub follower_share: f64,
    /// Over how many ranges the lists and the accounts are divided; 1: the server is not asked to split.
    pub shards: u64,
    pub seed: u64,
}

impl Plan {
    /// The first key of each shard, when shards have so many keys.
    fn splits(&self, keys: u64) -> impl Iterator<Item = u64> {
        (0..self.shards).filter(|_| self.shards > 1).map(move |shard| shard * keys)
    }
}

/// What a round showed.
#[derive(Debug, Default)]
pub struct Round {
    pub committed: usize,
    pub aborted: usize,
    pub open: usize,
    /// Those of all three whose rows had more than one leader.
    pub across_nodes: usize,
    /// Each violated guarantee in a sentence.
    pub anomalies: Vec<String>,
}

impl Round {
    fn new<T>(records: &[Record<T>], anomalies: Vec<String>) -> Round {
        let count = |outcome| records.iter().filter(|record| record.outcome == outcome).count();
        Round {
            committed: count(Outcome::Committed),
            aborted: count(Outcome::Aborted),
            open: count(Outcome::Open),
            across_nodes: 0,
            anomalies,
        }
    }

    /// Adds another round.
    pub fn add(&mut self, other: Round) {
        self.committed += other.committed;
        self.aborted += other.aborted;
        self.open += other.open;
        self.across_nodes += other.across_nodes;
        self.anomalies.extend(other.anomalies);
    }
}
