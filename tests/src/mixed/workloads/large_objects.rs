//! Large objects and commit marks, which belong to no table. An object exists exactly if the mark of its transaction does.

use rand::RngExt;

use super::Workload;
use crate::mixed::clients::Client;
use crate::mixed::outcomes::Outcomes;
use crate::mixed::session::{Attempt, Session, require};

/// An object's OID is this number plus the key of its transaction.
const FIRST_OID: usize = 1_000_000_000;

#[derive(Default)]
pub(super) struct LargeObjects {
    objects: Outcomes,
}

impl Workload for LargeObjects {
    fn schema(&self) -> String {
        String::new()
    }

    fn contents(&self) -> &'static [&'static str] {
        &["(SELECT loid, pageno, data FROM pg_largeobject)"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        vec![Client::new("large objects", |session| self.write_and_read(session)).every(2)]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        let sql = format!("SELECT oid::bigint - {FIRST_OID} FROM pg_largeobject_metadata");
        self.objects.verify(&session.column::<usize>(&sql)?)
    }
}

impl LargeObjects {
    fn write_and_read(&self, session: &mut Session) -> Attempt {
        let key = self.objects.begin();
        let oid = FIRST_OID + key;
        let sql = format!("SELECT pg_commit_mark('object {key}'), lo_from_bytea({oid}, '{key}')");
        self.objects.commit(session, key, &sql)?;
        let earlier = session.rng.random_range(0..=key);
        self.read(session, earlier)
    }

    fn read(&self, session: &mut Session, key: usize) -> Attempt {
        let is_committed = session.is_true(&format!("SELECT pg_commit_resolve('object {key}')"))?;
        self.objects.resolve(key, is_committed)?;
        let is_intact =
            !is_committed || session.is_true(&format!("SELECT lo_get({}) = '{key}'", FIRST_OID + key))?;
        require(is_intact, || format!("object {key} has changed"))
    }
}
