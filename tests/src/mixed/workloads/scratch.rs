//! The table that the fault `lose-range` makes unavailable. Its transactions also write to the catalog, so one that is stuck
//! in its commit has a part in a global range.

use super::{THINK_TIME, Workload};
use crate::mixed::clients::Client;
use crate::mixed::outcomes::Outcomes;
use crate::mixed::session::{Attempt, Session};

#[derive(Default)]
pub(super) struct Scratch {
    rows: Outcomes,
}

impl Workload for Scratch {
    fn schema(&self) -> String {
        "CREATE TABLE scratch (id int PRIMARY KEY)".into()
    }

    fn split_tables(&self) -> &'static [&'static str] {
        &["scratch"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["scratch"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        vec![Client::new("scratch", |session| self.insert(session)).every(2).needing_scratch()]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        self.rows.verify(&session.column::<usize>("SELECT id FROM scratch")?)
    }
}

impl Scratch {
    fn insert(&self, session: &mut Session) -> Attempt {
        let key = self.rows.begin();
        session
            .execute(&format!("BEGIN; CREATE TEMP TABLE t{key} (); INSERT INTO scratch VALUES ({key})"))?;
        std::thread::sleep(THINK_TIME);
        self.rows.commit(session, key, "COMMIT")?;
        session.execute(&format!("DROP TABLE t{key}"))
    }
}
