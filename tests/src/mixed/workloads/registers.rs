//! Counters only grow, so no read on any node or path may return less than a write that was acknowledged before it.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use rand::RngExt;

use super::{ROWS, Workload};
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session, require};

/// Each register is a table and a key. The first changes so rarely that gateways get read leases on its table.
const REGISTERS: [(&str, usize); 4] =
    [("quiet_register", 0), ("register", 0), ("register", ROWS / 2), ("register", ROWS - 1)];
/// These lead to a lookup, a scan and an index scan.
const PREDICATES: [&str; 3] = ["id", "id + 0", "n > 0 AND id + 0"];

#[derive(Default)]
pub(super) struct Registers {
    acknowledged: [AtomicU64; REGISTERS.len()],
}

impl Workload for Registers {
    fn schema(&self) -> String {
        format!(
            "CREATE TABLE register (id int PRIMARY KEY, n int) WITH (columnar = on);
             CREATE INDEX ON register (n);
             INSERT INTO register SELECT generate_series(0, {ROWS} - 1), 0;
             CREATE TABLE quiet_register (id int PRIMARY KEY, n int);
             INSERT INTO quiet_register VALUES (0, 0)"
        )
    }

    fn split_tables(&self) -> &'static [&'static str] {
        &["register"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["register", "quiet_register"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        vec![
            Client::new("write", |session| self.increment(session, 1..REGISTERS.len())),
            Client::new("rare write", |session| self.increment(session, 0..1)).every(30),
            Client::new("read", |session| self.read_any(session)),
            Client::new("read", |session| self.read_any(session)),
        ]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        (0..REGISTERS.len()).try_for_each(|at| self.read(session, at))
    }
}

impl Registers {
    fn increment(&self, session: &mut Session, among: Range<usize>) -> Attempt {
        let at = session.rng.random_range(among);
        let (table, id) = REGISTERS[at];
        let n: u64 = session.value(&format!("UPDATE {table} SET n = n + 1 WHERE id = {id} RETURNING n"))?;
        let known = self.acknowledged[at].swap(n, SeqCst);
        require(n > known, || format!("an increment returned {n} after {known}"))
    }

    fn read_any(&self, session: &mut Session) -> Attempt {
        let at = session.rng.random_range(0..REGISTERS.len());
        session.vary_read_path()?;
        self.read(session, at)
    }

    fn read(&self, session: &mut Session, at: usize) -> Attempt {
        let ((table, id), predicate) = (REGISTERS[at], session.choose(&PREDICATES));
        let known = self.acknowledged[at].load(SeqCst);
        let n: u64 =
            session.value(&format!("SELECT coalesce(sum(n), 0) FROM {table} WHERE {predicate} = {id}"))?;
        require(n >= known, || format!("a stale read returned {n} after {known}"))
    }
}
