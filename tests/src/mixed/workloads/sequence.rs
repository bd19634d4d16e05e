//! A sequence returns no value twice, and none below a value that any node has returned before.

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::Workload;
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session, require};

#[derive(Default)]
pub(super) struct Sequence {
    values: Mutex<BTreeSet<u64>>,
}

impl Workload for Sequence {
    fn schema(&self) -> String {
        "CREATE SEQUENCE counter".into()
    }

    fn contents(&self) -> &'static [&'static str] {
        &[]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        let client = || Client::new("nextval", |session| self.draw(session));
        vec![client(), client()]
    }
}

impl Sequence {
    fn draw(&self, session: &mut Session) -> Attempt {
        let values = || self.values.lock().expect("a client does not panic");
        let known = values().last().copied().unwrap_or(0);
        let value: u64 = session.value("SELECT nextval('counter')")?;
        require(value > known, || format!("nextval returned {value} after {known}"))?;
        require(values().insert(value), || format!("nextval returned {value} twice"))
    }
}
