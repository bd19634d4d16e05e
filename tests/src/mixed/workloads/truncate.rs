//! A transaction truncates and refills a table of a split group. Its new storage makes placed ranges split and merge.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use super::{ROWS, Workload};
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session, require};

pub(in crate::mixed) const TRUNCATING_CLIENT: &str = "truncate";
const SHELVES: usize = 60;

#[derive(Default)]
pub(super) struct Truncate {
    last_refill: AtomicU64,
    acknowledged_refill: AtomicU64,
}

impl Workload for Truncate {
    fn schema(&self) -> String {
        format!(
            "CREATE TABLE shelf (id int PRIMARY KEY);
             INSERT INTO shelf SELECT generate_series(0, {ROWS} - 1, {ROWS} / {SHELVES});
             CREATE TABLE stock (shelf int PRIMARY KEY REFERENCES shelf, refill int);
             INSERT INTO stock SELECT id, 0 FROM shelf"
        )
    }

    fn split_tables(&self) -> &'static [&'static str] {
        &["shelf"]
    }

    fn published_tables(&self) -> &'static [&'static str] {
        &["stock"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["shelf", "stock"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        vec![Client::new(TRUNCATING_CLIENT, |session| self.refill(session)).every(25)]
    }

    fn invariants(&self) -> Vec<String> {
        vec![format!("SELECT count(*) = {SHELVES} AND min(refill) = max(refill) FROM stock")]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        let known = self.acknowledged_refill.load(SeqCst);
        let found: u64 = session.value("SELECT min(refill) FROM stock")?;
        require(found >= known, || format!("refill {known} is lost"))
    }
}

impl Truncate {
    fn refill(&self, session: &mut Session) -> Attempt {
        self.verify(session)?;
        let refill = self.last_refill.fetch_add(1, SeqCst) + 1;
        session
            .execute(&format!("BEGIN; TRUNCATE stock; INSERT INTO stock SELECT id, {refill} FROM shelf"))?;
        session.execute("COMMIT")?;
        self.acknowledged_refill.store(refill, SeqCst);
        Ok(())
    }
}
