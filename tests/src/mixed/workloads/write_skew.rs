//! Two doctors in different ranges each go off call only while the other is on call. SERIALIZABLE must keep one on call.

use super::{ROWS, THINK_TIME, Workload, hot_key};
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session, require};

pub(super) struct WriteSkew;

impl Workload for WriteSkew {
    fn schema(&self) -> String {
        format!(
            "CREATE TABLE doctor (id int PRIMARY KEY, is_on_call bool);
             INSERT INTO doctor VALUES (0, true), ({ROWS} / 2, true)"
        )
    }

    fn split_tables(&self) -> &'static [&'static str] {
        &["doctor"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["doctor"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        vec![Client::new("write skew", change_shift), Client::new("write skew", change_shift)]
    }

    fn invariants(&self) -> Vec<String> {
        vec!["SELECT bool_or(is_on_call) FROM doctor".into()]
    }
}

fn change_shift(session: &mut Session) -> Attempt {
    let id = hot_key(session, 2);
    session.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")?;
    let on_call: u32 = session.value("SELECT count(*) FROM doctor WHERE is_on_call")?;
    require(on_call > 0, || "no doctor is on call".into())?;
    session.execute(&format!("UPDATE doctor SET is_on_call = {} WHERE id = {id}", on_call == 1))?;
    std::thread::sleep(THINK_TIME);
    session.execute("COMMIT")
}
