//! The workloads. Each has its own tables, clients and invariants, and `registry` lists and combines them.
//!
//! To add one, implement `Workload` in a new file, and give it a variant of [`WorkloadKind`].

mod advisory;
mod bank;
mod bulk;
mod constraints;
mod indexes;
mod large_objects;
mod notify;
mod queue;
mod registers;
mod registry;
mod scratch;
mod sequence;
mod stream;
mod timeline;
mod truncate;
mod write_skew;

use std::time::Duration;

use rand::RngExt;

use super::clients::Client;
use super::session::{Attempt, Session};
pub use registry::WorkloadKind;
pub(super) use registry::{Checksums, DUPLICATE_TABLE, Workloads};
pub(super) use truncate::TRUNCATING_CLIENT;

/// The keys of a table that is split lie below this number.
pub(super) const ROWS: usize = 1800;
/// A transaction stays open for this long, so that it overlaps with others.
const THINK_TIME: Duration = Duration::from_millis(100);

trait Workload: Sync {
    /// The statements that create and fill the tables. They run as one transaction.
    fn schema(&self) -> String;

    /// Runs once all tables exist, before any client.
    fn prepare(&self, _: &mut Session) -> Result<(), String> {
        Ok(())
    }

    /// The tables that the workload `stream` follows. Each has a primary key, and keeps its columns.
    fn published_tables(&self) -> &'static [&'static str] {
        &[]
    }

    /// The tables that begin with two ranges, and that faults split further and move. Their keys begin with an integer.
    fn split_tables(&self) -> &'static [&'static str] {
        &[]
    }

    /// The tables or subqueries whose rows must be equal on all nodes and in restores.
    fn contents(&self) -> &'static [&'static str];

    fn clients(&self) -> Vec<Client<'_>>;

    /// Queries that return true in every snapshot.
    fn invariants(&self) -> Vec<String> {
        vec![]
    }

    /// Finishes what stopped clients have left open. It is called until all clients have ended.
    fn settle(&self, _: &mut Session) -> Attempt {
        Ok(())
    }

    /// Compares the database with what the clients were told, after they have ended.
    fn verify(&self, _: &mut Session) -> Attempt {
        Ok(())
    }
}

/// Chooses among `count` keys that are spread evenly over the ranges of a table.
fn hot_key(session: &mut Session, count: usize) -> usize {
    session.rng.random_range(0..count) * (ROWS / count)
}

/// Runs one of the statements in a transaction that stays open for a while.
fn commit_one_of(session: &mut Session, statements: &[String]) -> Attempt {
    let sql = session.choose(statements);
    session.begin()?;
    session.execute(&sql)?;
    std::thread::sleep(THINK_TIME);
    session.execute("COMMIT")
}
