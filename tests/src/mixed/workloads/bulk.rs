//! A large transaction replaces all rows of a table with COPY. A reader sees all of a batch or none of it.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use launcher::wire::{WireError, frontend};

use super::Workload;
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session, require};

/// A batch of this size exceeds the write buffer of a transaction.
const BATCH_ROWS: usize = 500;
const ROW_BYTES: usize = 21_000;

#[derive(Default)]
pub(super) struct Bulk {
    last_batch: AtomicU64,
    acknowledged_batch: AtomicU64,
}

impl Workload for Bulk {
    fn schema(&self) -> String {
        "CREATE TABLE bulk (id int, batch int, padding text, PRIMARY KEY (id, batch));
         CREATE INDEX ON bulk (batch)"
            .into()
    }

    fn published_tables(&self) -> &'static [&'static str] {
        &["bulk"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["(SELECT id, batch, octet_length(padding) FROM bulk)"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        vec![Client::new("copy", |session| self.replace_rows(session)).every(120)]
    }

    fn invariants(&self) -> Vec<String> {
        vec![format!("SELECT NOT EXISTS (SELECT FROM bulk GROUP BY batch HAVING count(*) <> {BATCH_ROWS})")]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        let known = self.acknowledged_batch.load(SeqCst);
        let found: u64 = session.value("SELECT coalesce(max(batch), 0) FROM bulk")?;
        require(found >= known, || format!("batch {known} is lost"))
    }
}

impl Bulk {
    fn replace_rows(&self, session: &mut Session) -> Attempt {
        self.verify(session)?;
        let (batch, padding) = (self.last_batch.fetch_add(1, SeqCst) + 1, "x".repeat(ROW_BYTES));
        session.execute("BEGIN; DELETE FROM bulk")?;
        let wire = session.wire()?;
        wire.send(&frontend::query("COPY bulk FROM STDIN"))?;
        let response = wire.receive()?;
        if response.tag == b'E' {
            session.disconnect();
            return Err(WireError::Db(Box::new(response.error()?)).into());
        }
        for id in 0..BATCH_ROWS {
            wire.send(&frontend::copy_data(format!("{id}\t{batch}\t{padding}\n").as_bytes()))?;
        }
        wire.send(&frontend::copy_done())?;
        wire.results()?;
        session.execute("COMMIT")?;
        self.acknowledged_batch.store(batch, SeqCst);
        Ok(())
    }
}
