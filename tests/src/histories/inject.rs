//! Anomalies put into a history: each is found at the levels that forbid it, and at no other.

use super::Level::{self, ReadCommitted, RepeatableRead, Serializable};
use super::check::{Op, Transactions, check};
use super::sessions::{Outcome, Record};

/// Lists, registers and numbers of injected transactions lie above those of any real one.
const BEYOND: u64 = 1 << 40;

/// A known anomaly in a few transactions.
pub struct Anomaly {
    pub name: &'static str,
    /// The weakest level that forbids it.
    pub level: Level,
    pub kind: adya::Workload,
    /// When each began, in steps of 10, and what it did; each takes 15, so that neighbours overlap.
    steps: &'static [(u64, Outcome, &'static [Step])],
}

/// A short form of [`Op`].
#[derive(Clone, Copy)]
enum Step {
    Append(u64, u64),
    List(u64, &'static [u64]),
    Write(u64, u64),
    Register(u64, Option<u64>),
}

use Outcome::{Aborted, Committed};
use Step::{Append, List, Register, Write};
use adya::Workload::{ListAppend, RwRegister};

/// All that are known.
pub const ANOMALIES: &[Anomaly] = &[
    Anomaly {
        name: "writes of two transactions in opposite orders (G0)",
        level: ReadCommitted,
        kind: ListAppend,
        steps: &[
            (0, Committed, &[Append(1, 11), Append(2, 12)]),
            (0, Committed, &[Append(1, 13), Append(2, 14)]),
            (9, Committed, &[List(1, &[11, 13]), List(2, &[14, 12])]),
        ],
    },
    Anomaly {
        name: "a read of what was rolled back (G1a)",
        level: ReadCommitted,
        kind: ListAppend,
        steps: &[(0, Aborted, &[Append(1, 11)]), (0, Committed, &[List(1, &[11])])],
    },
    Anomaly {
        name: "a read in the middle of a transaction (G1b)",
        level: ReadCommitted,
        kind: ListAppend,
        steps: &[(0, Committed, &[Append(1, 11), Append(1, 12)]), (0, Committed, &[List(1, &[11])])],
    },
    Anomaly {
        name: "two transactions that read each other (G1c)",
        level: ReadCommitted,
        kind: ListAppend,
        steps: &[
            (0, Committed, &[Append(1, 11), List(2, &[12])]),
            (0, Committed, &[Append(2, 12), List(1, &[11])]),
        ],
    },
    Anomaly {
        name: "a number doubled by a commit that was done twice",
        level: ReadCommitted,
        kind: ListAppend,
        steps: &[(0, Committed, &[Append(1, 11)]), (9, Committed, &[List(1, &[11, 11])])],
    },
    Anomaly {
        name: "a later write put before an earlier one",
        level: ReadCommitted,
        kind: ListAppend,
        steps: &[
            (0, Committed, &[Append(1, 11)]),
            (5, Committed, &[Append(1, 12)]),
            (9, Committed, &[List(1, &[12, 11])]),
        ],
    },
    Anomaly {
        name: "half of a transaction (read skew, G-single)",
        level: RepeatableRead,
        kind: ListAppend,
        steps: &[
            (0, Committed, &[Append(1, 11), Append(2, 12)]),
            (0, Committed, &[List(1, &[]), List(2, &[12])]),
        ],
    },
    Anomaly {
        name: "a lost update",
        level: RepeatableRead,
        kind: ListAppend,
        steps: &[
            (0, Committed, &[List(1, &[]), Append(1, 11)]),
            (0, Committed, &[List(1, &[]), Append(1, 12)]),
            (9, Committed, &[List(1, &[11, 12])]),
        ],
    },
    Anomaly {
        name: "two readers who see two writes in opposite orders (long fork)",
        level: RepeatableRead,
        kind: ListAppend,
        steps: &[
            (0, Committed, &[Append(1, 11)]),
            (0, Committed, &[Append(2, 12)]),
            (0, Committed, &[List(1, &[11]), List(2, &[])]),
            (0, Committed, &[List(1, &[]), List(2, &[12])]),
        ],
    },
    Anomaly {
        name: "a read that misses what was acknowledged before (stale read)",
        level: RepeatableRead,
        kind: ListAppend,
        steps: &[(0, Committed, &[Append(1, 11)]), (5, Committed, &[List(1, &[])])],
    },
    Anomaly {
        name: "write skew (G2)",
        level: Serializable,
        kind: ListAppend,
        steps: &[
            (0, Committed, &[List(1, &[]), Append(2, 12)]),
            (0, Committed, &[List(2, &[]), Append(1, 11)]),
        ],
    },
    Anomaly {
        name: "a register read after a rollback",
        level: ReadCommitted,
        kind: RwRegister,
        steps: &[(0, Aborted, &[Write(1, 11)]), (0, Committed, &[Register(1, Some(11))])],
    },
    Anomaly {
        name: "a stale register",
        level: ReadCommitted,
        kind: RwRegister,
        steps: &[
            (0, Committed, &[Write(1, 11)]),
            (3, Committed, &[Write(1, 12)]),
            (6, Committed, &[Register(1, Some(11))]),
        ],
    },
    Anomaly {
        name: "a lost update of a register",
        level: RepeatableRead,
        kind: RwRegister,
        steps: &[
            (0, Committed, &[Register(1, None), Write(1, 11)]),
            (0, Committed, &[Register(1, None), Write(1, 12)]),
        ],
    },
    Anomaly {
        name: "write skew of registers",
        level: Serializable,
        kind: RwRegister,
        steps: &[
            (0, Committed, &[Register(1, None), Write(2, 12)]),
            (0, Committed, &[Register(2, None), Write(1, 11)]),
        ],
    },
];

impl Anomaly {
    /// The transactions, beginning at `time`.
    fn transactions(&self, time: u64) -> Transactions {
        let one = |(at, outcome, steps): &(u64, Outcome, &[Step])| Record {
            seen: steps.iter().map(|step| step.op()).collect(),
            outcome: *outcome,
            began: time + at * 10,
            ended: time + at * 10 + 15,
        };
        self.steps.iter().map(one).collect()
    }
}

impl Step {
    fn op(self) -> Op {
        let above = |number: u64| BEYOND + number;
        match self {
            Append(list, number) => Op::Append { list: above(list), number: above(number) },
            List(list, numbers) => {
                Op::List { list: above(list), numbers: numbers.iter().copied().map(above).collect() }
            }
            Write(register, number) => Op::Write { register: above(register), number: above(number) },
            Register(register, number) => {
                Op::Register { register: above(register), number: number.map(above) }
            }
        }
    }
}

/// Puts each anomaly of this kind into the middle of a history in which `level` finds none; returns how many there were, or the
/// first that was not found, or was where it is allowed.
pub fn prove(history: &Transactions, kind: adya::Workload, level: Level) -> Result<usize, String> {
    let middle = history.get(history.len() / 2).map_or(0, |transaction| transaction.began);
    let injected = ANOMALIES.iter().filter(|anomaly| anomaly.kind == kind);
    let mut count = 0;
    for anomaly in injected {
        let mut history = history.clone();
        history.extend(anomaly.transactions(middle));
        let found = check(&history, kind, level);
        if found.is_empty() == (level >= anomaly.level) {
            return Err(format!("injected at {}: {}: found {found:?}", level.sql(), anomaly.name));
        }
        count += 1;
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_level_finds_what_it_forbids_and_nothing_else() {
        // Something innocent must be there: a history without any dependency is rejected.
        let lists = vec![
            Record { seen: vec![Append(8, 81).op()], outcome: Committed, began: 0, ended: 10 },
            Record { seen: vec![List(8, &[81]).op()], outcome: Committed, began: 20, ended: 30 },
        ];
        let registers = vec![
            Record { seen: vec![Write(8, 81).op()], outcome: Committed, began: 0, ended: 10 },
            Record { seen: vec![Register(8, Some(81)).op()], outcome: Committed, began: 20, ended: 30 },
        ];
        for level in [ReadCommitted, RepeatableRead, Serializable] {
            assert!(
                check(&lists, ListAppend, level).is_empty()
                    && check(&registers, RwRegister, level).is_empty()
            );
            assert_eq!(prove(&lists, ListAppend, level), Ok(11));
            assert_eq!(prove(&registers, RwRegister, level), Ok(4));
        }
    }

    #[test]
    fn an_open_commit_may_have_happened_or_not() {
        let open = Record {
            seen: vec![List(1, &[]).op(), Append(1, 11).op(), Append(2, 21).op()],
            outcome: Outcome::Open,
            began: 0,
            ended: 10,
        };
        let after = |seen: &[Step]| Record {
            seen: seen.iter().map(|step| step.op()).collect(),
            outcome: Committed,
            began: 20,
            ended: 30,
        };
        for (wrong, seen) in [
            (false, [List(1, &[]), List(2, &[])]),
            (false, [List(1, &[11]), List(2, &[21])]),
            (true, [List(1, &[11]), List(2, &[])]),
        ] {
            let history = vec![open.clone(), after(&seen), after(&[Append(8, 81)]), after(&[List(8, &[81])])];
            let found = check(&history, ListAppend, Serializable);
            assert_eq!(!found.is_empty(), wrong, "{found:?}");
        }
    }
}
