//! Workers take jobs from a `btree` table with SKIP LOCKED. No job is lost or done twice.

use super::{THINK_TIME, Workload};
use crate::mixed::clients::Client;
use crate::mixed::outcomes::Outcomes;
use crate::mixed::session::{Attempt, Session};

#[derive(Default)]
pub(super) struct Queue {
    jobs: Outcomes,
}

impl Workload for Queue {
    fn schema(&self) -> String {
        "CREATE TABLE job (id bigserial PRIMARY KEY, key int) USING btree;
         CREATE TABLE finished_job (key int)"
            .into()
    }

    fn published_tables(&self) -> &'static [&'static str] {
        &["job"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["job", "finished_job"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        let worker = || Client::new("queue", |session| self.add_and_take(session));
        vec![worker(), worker()]
    }

    fn invariants(&self) -> Vec<String> {
        vec![
            "SELECT count(*) = count(DISTINCT key)
             FROM (SELECT key FROM job UNION ALL SELECT key FROM finished_job) jobs"
                .into(),
        ]
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        self.jobs
            .verify(&session.column::<usize>("SELECT key FROM job UNION ALL SELECT key FROM finished_job")?)
    }
}

impl Queue {
    fn add_and_take(&self, session: &mut Session) -> Attempt {
        let key = self.jobs.begin();
        self.jobs.commit(session, key, &format!("INSERT INTO job (key) VALUES ({key})"))?;
        let take = "BEGIN; SELECT key FROM job ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
        for key in session.column::<usize>(take)? {
            std::thread::sleep(THINK_TIME);
            session.execute(&format!(
                "INSERT INTO finished_job VALUES ({key}); DELETE FROM job WHERE key = {key}"
            ))?;
        }
        session.execute("COMMIT")
    }
}
