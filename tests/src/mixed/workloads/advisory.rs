//! Clients number rows under an advisory lock, so no number appears twice.

use super::{THINK_TIME, Workload};
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session};

pub(super) struct Advisory;

impl Workload for Advisory {
    fn schema(&self) -> String {
        "CREATE TABLE ticket (id serial PRIMARY KEY, number int)".into()
    }

    fn contents(&self) -> &'static [&'static str] {
        &["ticket"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        vec![Client::new("advisory", draw_ticket), Client::new("advisory", draw_ticket)]
    }

    fn invariants(&self) -> Vec<String> {
        vec!["SELECT count(*) = count(DISTINCT number) FROM ticket".into()]
    }
}

fn draw_ticket(session: &mut Session) -> Attempt {
    session.execute("BEGIN; SELECT pg_advisory_xact_lock(1)")?;
    let number: u64 = session.value("SELECT count(*) FROM ticket")?;
    std::thread::sleep(THINK_TIME);
    session.execute(&format!("INSERT INTO ticket (number) VALUES ({number}); COMMIT"))
}
