//! Compares the rows of both sides while the source takes writes.
//!
//! A temporary slot gives a snapshot of the source together with its LSN. The subscription stops at that LSN for just as long as
//! the target needs to take its own snapshot.

use super::command::Migration;
use super::server::{Server, number};
use super::subscription::PAUSED;
use super::tables::{self, Columns, Name};
use crate::import::progress_bar;
use crate::print::{count, say};
use postgres_protocol::escape::escape_literal;
use transfer::{Error, Result};

const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

#[derive(PartialEq, Eq)]
struct Checksum {
    rows: u64,
    /// A sum ignores the order of rows. Unlike XOR, it does not cancel duplicates.
    sum_of_hashes: String,
}

impl Migration<'_, '_> {
    pub(super) fn verify(&mut self) -> Result<()> {
        let tables = tables::imported(&mut self.source, &mut self.target)?;
        let mut reader = Server::target(self.client)?;
        reader.adopt_version(&self.source)?;
        let taken = self.take_snapshots(&mut reader);
        if taken.is_err() {
            self.target.recover()?;
        }
        taken.and(self.unpause())?;

        let (bar, mut rows, mut different) = (progress_bar().with_prefix("verifying"), 0, 0);
        bar.set_length(tables.len() as u64);
        for (name, columns) in &tables {
            let (theirs, ours) = std::thread::scope(|scope| {
                let ours = scope.spawn(|| checksum(&mut reader, name, columns));
                (checksum(&mut self.source, name, columns), ours.join().expect("a query does not panic"))
            });
            let (theirs, ours) = (theirs?, ours?);
            if theirs != ours {
                let counts =
                    format!("{} on the source, {} in PhantomDB", count(theirs.rows, "row"), ours.rows);
                bar.suspend(|| say(&format!("{name} differs: {counts}")))?;
                different += 1;
            }
            rows += theirs.rows;
            bar.inc(1);
        }
        drop(bar);
        self.source.execute("COMMIT")?;
        if different > 0 {
            return Err(Error::input(format!("found differences in {}", count(different, "table"))));
        }
        Ok(say(&format!("verified {} of {}", count(rows, "row"), count(tables.len() as u64, "table")))?)
    }

    /// Leaves the source's session and `reader` in transactions that see the same commits.
    fn take_snapshots(&mut self, reader: &mut Server) -> Result<()> {
        let mut exporter = self.source.replication_session(self.client)?;
        let slot = format!("{}_{}", self.state.name(), number(&exporter.value("SELECT pg_backend_pid()")?)?);
        self.stop_at(PAUSED)?;
        let [_, lsn, snapshot, _] = exporter
            .row::<4>(&format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT"))?
            .map(|text| escape_literal(&text));
        // The marker takes the stream of an idle source past the LSN.
        self.source.emit_marker()?;
        self.stop_at(&lsn)?;
        self.await_lsn(&lsn)?;
        self.source.execute(&format!("{BEGIN}; SET TRANSACTION SNAPSHOT {snapshot}"))?;
        reader.execute(&format!("{BEGIN}; SELECT id FROM phantomdb_import.state"))
    }
}

fn checksum(server: &mut Server, table: &Name, columns: &Columns) -> Result<Checksum> {
    let columns = Vec::from_iter(columns.keys().map(String::as_str)).join(", ");
    let hash = format!("('x' || left(md5(convert_to(ROW({columns})::text, 'UTF8')), 16))::bit(64)::int8");
    let [rows, sum_of_hashes] =
        server.row(&format!("SELECT count(*), sum({hash}) FROM ONLY {}", table.sql))?;
    Ok(Checksum { rows: number(&rows)?, sum_of_hashes })
}
