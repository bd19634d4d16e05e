//! EXPLAIN: a statement's plan as PostgreSQL shows plans.
//!
//! `run` executes the statement, with ANALYZE under an instrument. Then its plan becomes a tree (`plan::explain`): `row` and
//! `nested` for the row executor and for changes, with `partition_tree` and `outer_columns`, `sql_batch::explain` for the
//! rest; `query` picks one.
//! `actual` and `sample` add what was measured, `follow`, `profile` and `volume` the sections behind the tree. `text` and `document`
//! print it. `creation`: statements that make a table of a query.

mod actual;
mod creation;
mod document;
mod follow;
mod nested;
mod outer_columns;
mod output;
mod partition_tree;
mod profile;
mod query;
mod row;
mod run;
mod sample;
mod text;
mod volume;

pub(crate) use run::{ExplainState, captured, run};

use sql_plan::plan::explain::ExplainPlan;
use sql_runtime::access::instrument::{Instrument, Measured};
use sql_types::Oid;

/// An EXPLAIN, with what its execution has measured.
struct Explaining<'e> {
    of: &'e ExplainPlan,
    instrument: Option<&'e Instrument>,
}

impl Explaining<'_> {
    fn read<T>(&self, part: &T, table: Oid) -> Option<Measured> {
        self.instrument.map(|instrument| instrument.read(part, table))
    }

    fn result<T>(&self, part: &T) -> Option<Measured> {
        self.instrument.map(|instrument| instrument.result(part))
    }
}

impl std::ops::Deref for Explaining<'_> {
    type Target = ExplainPlan;

    fn deref(&self) -> &ExplainPlan {
        self.of
    }
}
