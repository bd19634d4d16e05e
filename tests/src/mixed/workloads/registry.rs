//! The list of all workloads, and the operations on those that a run has chosen.

use std::collections::BTreeSet;

use clap::ValueEnum;

use super::{
    ROWS, Workload, advisory, bank, bulk, constraints, indexes, large_objects, notify, queue, registers,
    scratch, sequence, stream, timeline, truncate, write_skew,
};
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session, require};

/// An earlier attempt, whose outcome was unknown, has created the tables.
pub(in crate::mixed) const DUPLICATE_TABLE: &str = "42P07";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum WorkloadKind {
    Advisory,
    Bank,
    Bulk,
    Constraints,
    Indexes,
    LargeObjects,
    Notify,
    Queue,
    Registers,
    Scratch,
    Sequence,
    Timeline,
    Truncate,
    WriteSkew,
    // It is last, because it follows the tables of those before it.
    Stream,
}

impl WorkloadKind {
    fn build(self, earlier: &[Box<dyn Workload>]) -> Box<dyn Workload> {
        match self {
            WorkloadKind::Advisory => Box::new(advisory::Advisory),
            WorkloadKind::Bank => Box::new(bank::Bank::default()),
            WorkloadKind::Bulk => Box::new(bulk::Bulk::default()),
            WorkloadKind::Constraints => Box::new(constraints::Constraints),
            WorkloadKind::Indexes => Box::new(indexes::Indexes),
            WorkloadKind::LargeObjects => Box::new(large_objects::LargeObjects::default()),
            WorkloadKind::Notify => Box::new(notify::Notify::default()),
            WorkloadKind::Queue => Box::new(queue::Queue::default()),
            WorkloadKind::Registers => Box::new(registers::Registers::default()),
            WorkloadKind::Scratch => Box::new(scratch::Scratch::default()),
            WorkloadKind::Sequence => Box::new(sequence::Sequence::default()),
            WorkloadKind::Timeline => Box::new(timeline::Timeline),
            WorkloadKind::Truncate => Box::new(truncate::Truncate::default()),
            WorkloadKind::WriteSkew => Box::new(write_skew::WriteSkew),
            WorkloadKind::Stream => {
                let tables = earlier.iter().flat_map(|workload| workload.published_tables());
                Box::new(stream::Stream::new(tables.copied().collect()))
            }
        }
    }
}

/// The number of rows and the sum of their hashes, for each of the workloads' contents.
pub(in crate::mixed) struct Checksums(Vec<(&'static str, String)>);

impl Checksums {
    pub(in crate::mixed) fn must_equal(&self, expected: &Checksums) -> Attempt {
        self.0.iter().zip(&expected.0).try_for_each(|((table, found), (_, expected))| {
            require(found == expected, || format!("{table} has the count and hash {found}, not {expected}"))
        })
    }
}

pub(in crate::mixed) struct Workloads(Vec<Box<dyn Workload>>);

impl Workloads {
    pub(in crate::mixed) fn new(kinds: &[WorkloadKind]) -> Workloads {
        let kinds: BTreeSet<_> = kinds.iter().copied().chain([WorkloadKind::Scratch]).collect();
        let mut workloads: Vec<Box<dyn Workload>> = vec![];
        for kind in kinds {
            workloads.push(kind.build(&workloads));
        }
        Workloads(workloads)
    }

    pub(in crate::mixed) fn set_up(&self, session: &mut Session) -> Result<(), String> {
        self.0.iter().try_for_each(|workload| session.apply(&workload.schema(), &[DUPLICATE_TABLE]))?;
        self.0.iter().try_for_each(|workload| workload.prepare(session))?;
        let split = |table| format!("SELECT pg_split_range('{table}', {ROWS} / 2)");
        self.split_tables().into_iter().try_for_each(|table| session.apply(&split(table), &[]))
    }

    pub(in crate::mixed) fn split_tables(&self) -> Vec<&'static str> {
        self.0.iter().flat_map(|workload| workload.split_tables()).copied().collect()
    }

    /// Returns the clients of all workloads, and one that checks their invariants in turn.
    pub(in crate::mixed) fn clients(&self) -> Vec<Client<'_>> {
        let mut invariants = self.invariants().into_iter().cycle();
        let auditor = Client::new("audit", move |session| {
            session.vary_read_path()?;
            invariants.next().map_or(Ok(()), |invariant| check(session, &invariant))
        });
        self.0.iter().flat_map(|workload| workload.clients()).chain([auditor]).collect()
    }

    pub(in crate::mixed) fn check_invariants(&self, session: &mut Session) -> Result<(), String> {
        self.invariants().iter().try_for_each(|invariant| session.retry(|session| check(session, invariant)))
    }

    pub(in crate::mixed) fn settle(&self, session: &mut Session) -> Attempt {
        self.0.iter().try_for_each(|workload| workload.settle(session))
    }

    pub(in crate::mixed) fn verify(&self, session: &mut Session) -> Result<(), String> {
        self.0.iter().try_for_each(|workload| session.retry(|session| workload.verify(session)))
    }

    pub(in crate::mixed) fn checksums(&self, session: &mut Session) -> Attempt<Checksums> {
        let mut checksums = Vec::new();
        for table in self.0.iter().flat_map(|workload| workload.contents()) {
            let sql = format!("SELECT (count(*), sum(hashtext(t::text))) FROM {table} t");
            checksums.push((*table, session.value::<String>(&sql)?));
        }
        Ok(Checksums(checksums))
    }

    fn invariants(&self) -> Vec<String> {
        self.0.iter().flat_map(|workload| workload.invariants()).collect()
    }
}

fn check(session: &mut Session, invariant: &str) -> Attempt {
    require(session.is_true(invariant)?, || "an invariant does not hold".into())
}
