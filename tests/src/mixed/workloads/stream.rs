//! A consumer keeps a copy of other workloads' tables through a replication slot. The copy must have the old row of each change,
//! and equal the tables at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use super::Workload;
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Failure, Session, require};

const DUPLICATE_OBJECT: &str = "42710";
/// The last session of the consumer holds the slot until the loss of its node is noticed.
const OBJECT_IN_USE: &str = "55006";
const CHANGES: &str = "SELECT format('%s,%s,%s,%s,%s', end_lsn - '0/0', operation, table_name, md5(old_row::text), \
                       md5(new_row::text)) FROM pg_changes('consumer')";

pub(super) struct Stream {
    tables: Vec<&'static str>,
    replica: Mutex<Replica>,
}

#[derive(Default)]
struct Replica {
    /// The hashes of each table's rows.
    tables: BTreeMap<String, BTreeSet<String>>,
    /// The end of the last transaction that was applied.
    lsn: u64,
}

impl Workload for Stream {
    fn schema(&self) -> String {
        let add = |table| {
            format!("ALTER TABLE {table} REPLICA IDENTITY FULL; ALTER PUBLICATION copied ADD TABLE {table};")
        };
        format!(
            "DROP PUBLICATION IF EXISTS copied; CREATE PUBLICATION copied; {}",
            String::from_iter(self.tables.iter().map(add))
        )
    }

    fn prepare(&self, session: &mut Session) -> Result<(), String> {
        if self.tables.is_empty() {
            return Err("the workload stream needs another one that publishes tables, such as bank".into());
        }
        session.apply(
            "SELECT pg_create_logical_replication_slot('consumer', 'pgoutput')",
            &[DUPLICATE_OBJECT],
        )?;
        for table in &self.tables {
            let rows = session.retry(|session| hashes(session, table))?;
            self.replica().tables.insert((*table).to_owned(), rows);
        }
        Ok(())
    }

    fn contents(&self) -> &'static [&'static str] {
        &[]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        // The range of `scratch` may hold a shard of the change log.
        let consumer = Client::new("consume", |session| self.consume(session).map(drop));
        vec![consumer.expecting(&[OBJECT_IN_USE]).needing_scratch()]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        loop {
            match self.consume(session) {
                Ok(0) => break,
                Err(failure) if failure.has_sqlstate(&[OBJECT_IN_USE]) => {
                    return Err(Failure::Pending("the slot".into()));
                }
                more => more.map(drop)?,
            }
        }
        self.replica().tables.iter().try_for_each(|(table, copied)| {
            let different = hashes(session, table)?.symmetric_difference(copied).count();
            require(different == 0, || format!("the consumer's copy of {table} differs in {different} rows"))
        })
    }
}

impl Stream {
    pub(super) fn new(tables: Vec<&'static str>) -> Stream {
        Stream { tables, replica: Mutex::default() }
    }

    /// Acknowledges what has been applied, applies the next transactions, and returns the number of their changes.
    fn consume(&self, session: &mut Session) -> Attempt<usize> {
        let mut replica = self.replica();
        let lsn = format!("'0/0'::pg_lsn + {}", replica.lsn);
        session.execute(&format!(
            "SELECT pg_replication_slot_advance(slot_name, {lsn}) FROM pg_replication_slots WHERE confirmed_flush_lsn < {lsn}"
        ))?;
        let changes = session.column::<String>(CHANGES)?;
        for change in &changes {
            require(replica.apply(change).is_some(), || {
                format!("the change {change} does not fit the consumer's copy")
            })?;
        }
        Ok(changes.len())
    }

    fn replica(&self) -> MutexGuard<'_, Replica> {
        self.replica.lock().expect("a client does not panic")
    }
}

impl Replica {
    /// Takes a row of `CHANGES`. Returns `None` if it is out of order, its old row is missing, or its new row exists.
    fn apply(&mut self, change: &str) -> Option<()> {
        let [lsn, operation, table, old, new] = Vec::from_iter(change.split(','))[..] else { return None };
        self.lsn = lsn.parse::<u64>().ok().filter(|lsn| *lsn >= self.lsn)?;
        let rows = self.tables.get_mut(table)?;
        if operation == "truncate" {
            rows.clear();
        }
        ((old.is_empty() || rows.remove(old)) && (new.is_empty() || rows.insert(new.to_owned())))
            .then_some(())
    }
}

fn hashes(session: &mut Session, table: &str) -> Attempt<BTreeSet<String>> {
    session
        .column::<String>(&format!("SELECT md5(to_jsonb(t)::text) FROM {table} t"))
        .map(BTreeSet::from_iter)
}
