//! Counters that only grow: each increment gives a number of its own, and nobody who begins after a number was returned sees a
//! smaller one.

use std::collections::BTreeMap;

use launcher::wire::WireError;
use rand::RngExt;

use super::sessions::{Client, Outcome, Record, run};
use super::site::Site;
use super::{Plan, Round};

const COUNTERS: u64 = 12;

/// What one transaction saw of one counter.
#[derive(Clone, Copy, Debug)]
enum Observation {
    Read { counter: u64, value: u64 },
    Made { counter: u64, value: u64 },
}

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let made = site.connect().and_then(|mut wire| {
        wire.simple("DROP TABLE IF EXISTS history_counter")?;
        wire.simple("CREATE TABLE history_counter (id int PRIMARY KEY, value bigint NOT NULL)")?;
        wire.simple(&format!("INSERT INTO history_counter SELECT i, 0 FROM generate_series(1, {COUNTERS}) i"))
    });
    made.map_err(|error| format!("making the counters: {error}"))?;
    let records = run(site, plan, &[], transaction)?;
    let anomalies = check(&records);
    Ok(Round::new(&records, anomalies))
}

fn transaction(client: &mut Client<'_>, observations: &mut Vec<Observation>) -> Result<(), WireError> {
    let counter = client.random.random_range(1..=COUNTERS);
    if client.writes(0.5) {
        let sql =
            format!("UPDATE history_counter SET value = value + 1 WHERE id = {counter} RETURNING value");
        let value = single(client.rows(&sql)?)?;
        observations.push(Observation::Made { counter, value });
    } else {
        let value = single(client.rows(&format!("SELECT value FROM history_counter WHERE id = {counter}"))?)?;
        observations.push(Observation::Read { counter, value });
    }
    Ok(())
}

fn single(rows: Vec<Vec<Option<u64>>>) -> Result<u64, WireError> {
    let value = rows.first().and_then(|row| *row.first()?);
    value.ok_or_else(|| WireError::Protocol("a counter is gone".into()))
}

fn check(records: &[Record<Vec<Observation>>]) -> Vec<String> {
    let mut anomalies = Vec::new();
    let mut made: BTreeMap<(u64, u64), usize> = BTreeMap::new();
    // Per counter: when something began and what it saw at least, and when it was acknowledged and what is known since.
    let mut began: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
    let mut known: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
    for record in records.iter().filter(|record| record.outcome == Outcome::Committed) {
        for observation in &record.seen {
            let (Observation::Read { counter, value } | Observation::Made { counter, value }) = *observation;
            // An increment must lie above what is known, a read may equal it.
            let min = value - u64::from(matches!(observation, Observation::Made { .. }));
            began.entry(counter).or_default().push((record.began, min));
            known.entry(counter).or_default().push((record.ended, value));
            if matches!(observation, Observation::Made { .. }) {
                *made.entry((counter, value)).or_default() += 1;
            }
        }
    }
    for ((counter, value), times) in made.into_iter().filter(|(_, times)| *times > 1) {
        anomalies.push(format!("monotonic: counter {counter} was made {value} by {times} transactions"));
    }
    for (counter, mut began) in began {
        let mut known = known.remove(&counter).unwrap_or_default();
        began.sort_unstable();
        known.sort_unstable();
        let mut known = known.into_iter().peekable();
        let mut max = 0;
        for (time, seen) in began {
            while let Some((_, value)) = known.next_if(|(ended, _)| *ended < time) {
                max = max.max(value);
            }
            if seen < max {
                anomalies.push(format!(
                    "monotonic: counter {counter} was {seen} after {max} had been acknowledged"
                ));
            }
        }
    }
    anomalies
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(began: u64, observation: Observation) -> Record<Vec<Observation>> {
        Record { seen: vec![observation], outcome: Outcome::Committed, began, ended: began + 10 }
    }

    #[test]
    fn steps_back_are_reported() {
        let made = |value| Observation::Made { counter: 1, value };
        let read = |value| Observation::Read { counter: 1, value };
        assert!(check(&[at(0, made(1)), at(5, read(0)), at(20, read(1)), at(20, made(2))]).is_empty());
        assert_eq!(check(&[at(0, made(1)), at(20, read(0))]).len(), 1);
        // The second one is both a number that was given out and not above what is known.
        assert_eq!(check(&[at(0, made(1)), at(20, made(1))]).len(), 2);
    }
}
