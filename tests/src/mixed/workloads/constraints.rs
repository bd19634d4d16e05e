//! Concurrent transactions try to break a foreign key and an exclusion constraint.

use rand::RngExt;

use super::{Workload, commit_one_of, hot_key};
use crate::mixed::clients::Client;
use crate::mixed::session::{Attempt, Session};

const CONSTRAINT_VIOLATIONS: &[&str] = &["23503", "23505", "23P01"];

pub(super) struct Constraints;

impl Workload for Constraints {
    fn schema(&self) -> String {
        "CREATE TABLE parent (id int PRIMARY KEY);
         CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE);
         CREATE TABLE booking (id serial PRIMARY KEY, slots int4range, EXCLUDE USING gist (slots WITH &&))"
            .into()
    }

    fn split_tables(&self) -> &'static [&'static str] {
        &["parent"]
    }

    fn published_tables(&self) -> &'static [&'static str] {
        &["child"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["parent", "child", "booking"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        let client = || Client::new("constraints", change_row).expecting(CONSTRAINT_VIOLATIONS);
        vec![client(), client()]
    }

    fn invariants(&self) -> Vec<String> {
        vec![
            "SELECT count(*) = 0 FROM child WHERE parent NOT IN (SELECT id + 0 FROM parent)".into(),
            "SELECT count(*) = 0 FROM booking a JOIN booking b ON a.id < b.id AND a.slots && b.slots".into(),
        ]
    }
}

fn change_row(session: &mut Session) -> Attempt {
    let (parent, child) = (hot_key(session, 2), hot_key(session, 30));
    let slot: u32 = session.rng.random_range(0..12);
    let statements = [
        format!("INSERT INTO parent VALUES ({parent}) ON CONFLICT DO NOTHING"),
        format!("DELETE FROM parent WHERE id = {parent}"),
        format!("INSERT INTO child VALUES ({child}, {parent})"),
        format!("INSERT INTO booking (slots) VALUES (int4range({slot}, {slot} + 5))"),
        format!("DELETE FROM booking WHERE slots @> {slot}"),
    ];
    commit_one_of(session, &statements)
}
