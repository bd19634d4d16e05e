//! A connection that writes what it sends to the run's script, from which a difference can be reproduced.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

use bench::tpch::peer::Rows;
use launcher::wire::{Target, Wire, WireError, frontend};

use super::changes::Change;

/// A statement that takes longer hangs.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Serialization failure and deadlock, which the writer in the background can cause.
const CONFLICTS: [&str; 2] = ["40001", "40P01"];

pub(super) fn is_conflict(error: &WireError) -> bool {
    error.sqlstate().is_some_and(|state| CONFLICTS.contains(&state))
}

pub(super) struct Session<'a> {
    name: &'static str,
    wire: Wire,
    script: &'a File,
}

impl<'a> Session<'a> {
    pub(super) fn open(name: &'static str, target: &Target, script: &'a File) -> Result<Session<'a>, String> {
        let wire = Wire::connect(target, TIMEOUT).map_err(|error| error.to_string())?;
        Ok(Session { name, wire, script })
    }

    pub(super) fn name(&self) -> &'static str {
        self.name
    }

    fn record(&mut self, text: &str) -> Result<(), WireError> {
        Ok(self.script.write_all(format!("/* {} */ {text}\n", self.name).as_bytes())?)
    }

    /// The rows of the last of some statements that change nothing; they are not recorded.
    pub(super) fn read(&mut self, sql: &str) -> Result<Rows, WireError> {
        Ok(self.wire.simple(sql)?.pop().unwrap_or_default().rows)
    }

    /// Sends statements and does not wait.
    pub(super) fn send(&mut self, sql: &str) -> Result<(), WireError> {
        self.record(&format!("{sql};"))?;
        Ok(self.wire.send(&frontend::query(sql))?)
    }

    /// Statements that nothing may keep from succeeding.
    pub(super) fn run(&mut self, sql: &str) -> Result<(), String> {
        self.send(sql).and_then(|()| self.wire.results()).map(drop).map_err(|error| format!("{sql}: {error}"))
    }

    /// `false`: it met a conflict, and its transaction has failed.
    pub(super) fn change(&mut self, change: &Change) -> Result<bool, String> {
        let (what, outcome) = match change {
            Change::Sql(sql) => (sql.as_str(), self.send(sql)),
            Change::Copy(lines) => ("COPY", self.copy(lines)),
        };
        match outcome.and_then(|()| self.wire.results()) {
            Ok(_) => Ok(true),
            Err(error) if is_conflict(&error) => {
                self.record("-- rejected: a conflict").map(|()| false).map_err(|error| error.to_string())
            }
            Err(error) => Err(format!("{what:.2000}: {error}")),
        }
    }

    fn copy(&mut self, lines: &str) -> Result<(), WireError> {
        self.send("COPY t FROM STDIN")?;
        self.script.write_all(format!("{lines}\\.\n").as_bytes())?;
        let result = self.wire.receive()?;
        if result.tag == b'E' {
            let error = WireError::Db(Box::new(result.error()?));
            return self.wire.results().and(Err(error));
        }
        for chunk in lines.as_bytes().chunks(1 << 16) {
            self.wire.send(&frontend::copy_data(chunk))?;
        }
        Ok(self.wire.send(&frontend::copy_done())?)
    }
}
