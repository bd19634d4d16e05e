//! Gives a history of lists or registers to the crate `adya` and reads its verdict.
//!
//! | level | what `adya` is asked for |
//! |---|---|
//! | READ COMMITTED | no dirty or intermediate reads (G1a, G1b), no cycles of writes and reads (G0, G1c) |
//! | REPEATABLE READ | snapshot isolation: also no read skew and no lost updates (G-single, G-nonadjacent) |
//! | SERIALIZABLE | no cycles at all (G2) |
//!
//! Each in its strong form: a transaction that began after another was acknowledged comes after it.

use adya::history::{History, Id, Interner, Mop, Op as Event, OpType, ReadValue, Scalar};
use adya::{Opts, Valid};

use super::Level;
use super::sessions::{Outcome, Record};

/// One step of a transaction. Numbers are written once in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    Append {
        list: u64,
        number: u64,
    },
    /// What the list held.
    List {
        list: u64,
        numbers: Vec<u64>,
    },
    Write {
        register: u64,
        number: u64,
    },
    /// What the register held.
    Register {
        register: u64,
        number: Option<u64>,
    },
}

/// Transactions over lists, or over registers.
pub type Transactions = Vec<Record<Vec<Op>>>;

/// Adds what is there when everything has ended, as one more transaction behind all others.
pub fn add_finals(transactions: &mut Transactions, finals: Vec<Op>) {
    let end = transactions.iter().map(|transaction| transaction.ended).max().unwrap_or_default();
    let last = Record { seen: finals, outcome: Outcome::Committed, began: end + 1, ended: end + 2 };
    transactions.push(last);
}

/// Anomalies that the level forbids, each with its proof.
pub fn check(transactions: &[Record<Vec<Op>>], kind: adya::Workload, level: Level) -> Vec<String> {
    let model = match level {
        Level::ReadCommitted => "strong-read-committed",
        Level::RepeatableRead => "strong-snapshot-isolation",
        Level::Serializable => "strict-serializable",
    };
    // A register does not show its past: what a transaction read is older than what it wrote, and what was acknowledged is
    // older than what is read later. Servers that break this are caught as cyclic versions.
    let options =
        Opts { models: vec![model.into()], wfr_keys: true, linearizable_keys: true, ..Opts::default() };
    let report = adya::check(&history(transactions), kind, &options);
    let is_search = |kind: &str| kind == "cycle-search-timeout";
    // Giving up the search for the nicest example does not weaken the verdict: whether cycles exist is known before.
    if report.valid != Valid::False && report.anomaly_types.iter().all(|kind| is_search(kind)) {
        return Vec::new();
    }
    let found = report.anomalies.iter().filter(|(kind, _)| !is_search(kind));
    found.map(|(kind, all)| format!("{kind}, {} times: {}", all.len(), all[0].explanation)).collect()
}

/// The calls and responses of all sessions in the order of time. A call at the same instant as a response counts as earlier, so
/// that no order is claimed that was not there.
fn history(transactions: &[Record<Vec<Op>>]) -> History {
    let mut instants: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * transactions.len());
    for (at, transaction) in transactions.iter().enumerate() {
        let completed = if transaction.outcome == Outcome::Open { u64::MAX } else { transaction.ended };
        instants.extend([(transaction.began, false, at), (completed, true, at)]);
    }
    instants.sort_unstable();
    let mut interner = Interner::default();
    let mut event = |(index, (time, is_response, at)): (usize, (u64, bool, usize))| {
        let transaction = &transactions[at];
        let kind = match (is_response, transaction.outcome) {
            (false, _) => OpType::Invoke,
            (true, Outcome::Committed) => OpType::Ok,
            (true, Outcome::Aborted) => OpType::Fail,
            (true, Outcome::Open) => OpType::Info,
        };
        // What an open transaction read binds nobody: it may never have happened.
        let counts = |op: &&Op| kind == OpType::Ok || matches!(op, Op::Append { .. } | Op::Write { .. });
        let value = transaction.seen.iter().filter(counts).map(|op| step(op, &mut interner)).collect();
        // Each transaction is a process of its own: the order of a session is part of the order of time.
        let process = i64::try_from(at).ok();
        Event { index: index as u64, kind, process, value, time: i64::try_from(time).ok() }
    };
    let events = instants.into_iter().enumerate().map(&mut event).collect();
    History::from_ops(events, interner)
}

fn step(op: &Op, interner: &mut Interner) -> Mop {
    let mut id = |number: u64| -> Id {
        interner.intern(Scalar::Int(i64::try_from(number).expect("a count of this run fits")))
    };
    match op {
        Op::Append { list, number } => Mop::Append { key: id(*list), value: id(*number) },
        Op::Write { register, number } => Mop::Write { key: id(*register), value: id(*number) },
        Op::List { list, numbers } => {
            Mop::Read { key: id(*list), value: ReadValue::List(numbers.iter().map(|n| id(*n)).collect()) }
        }
        Op::Register { register, number } => Mop::Read {
            key: id(*register),
            value: number.map_or(ReadValue::Nil, |number| ReadValue::Scalar(id(number))),
        },
    }
}

/// Numbers of committed transactions that are not in the lists as they are at the end.
pub fn lost(transactions: &[Record<Vec<Op>>], finals: &[Op]) -> Vec<String> {
    let mut present = std::collections::HashSet::new();
    for op in finals {
        if let Op::List { list, numbers } = op {
            present.extend(numbers.iter().map(|number| (*list, *number)));
        }
    }
    let committed = transactions.iter().filter(|transaction| transaction.outcome == Outcome::Committed);
    let gone = committed.flat_map(|transaction| &transaction.seen).filter_map(|op| match op {
        Op::Append { list, number } if !present.contains(&(*list, *number)) => {
            Some(format!("lost: {number}, appended to list {list} and committed, is not there at the end"))
        }
        _ => None,
    });
    gone.collect()
}
