//! A set that grows by pairs: each acknowledged pair is there once and wholly, whether it is looked for in the table or in its
//! index, at the end and by everybody who begins after the response.

use std::collections::{BTreeMap, BTreeSet};

use launcher::wire::WireError;
use rand::RngExt;

use super::sessions::{Client, Outcome, Record, numbers, run};
use super::site::Site;
use super::{Plan, Round};

/// Pairs that are read together.
const CHUNK: u64 = 32;

#[derive(Clone, Debug)]
enum Observation {
    Added {
        pair: u64,
    },
    /// The pairs of a chunk, by how many of their halves were there.
    Read {
        chunk: u64,
        halves: BTreeMap<u64, usize>,
    },
}

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let made = site.connect().and_then(|mut wire| {
        wire.simple("DROP TABLE IF EXISTS history_set")?;
        wire.simple(
            "CREATE TABLE history_set (half int, pair int, chunk int NOT NULL, PRIMARY KEY (half, pair))",
        )?;
        wire.simple("CREATE INDEX ON history_set (chunk)")
    });
    made.map_err(|error| format!("making the set: {error}"))?;
    let records = run(site, plan, &[], transaction)?;
    let ends = site.connect().and_then(|mut wire| {
        let by_table = numbers(&mut wire, "SELECT pair FROM history_set")?;
        let by_index = numbers(&mut wire, "SELECT pair FROM history_set WHERE chunk >= 0 ORDER BY chunk")?;
        Ok([("table", by_table), ("index", by_index)])
    });
    let mut anomalies = check(&records);
    for (place, rows) in ends.map_err(|error| format!("reading the set: {error}"))? {
        let halves = count(rows);
        anomalies.extend(missing(&records, &halves, place));
    }
    Ok(Round::new(&records, anomalies))
}

fn transaction(client: &mut Client<'_>, observations: &mut Vec<Observation>) -> Result<(), WireError> {
    if client.writes(0.6) {
        let pair = client.number();
        observations.push(Observation::Added { pair });
        for half in 0..2 {
            client.run(&format!("INSERT INTO history_set VALUES ({half}, {pair}, {})", pair / CHUNK))?;
        }
        return Ok(());
    }
    let newest = client.next_number() / CHUNK;
    let chunk = newest.saturating_sub(client.random.random_range(0..2));
    let halves = count(client.rows(&format!("SELECT pair FROM history_set WHERE chunk = {chunk}"))?);
    observations.push(Observation::Read { chunk, halves });
    Ok(())
}

fn count(rows: Vec<Vec<Option<u64>>>) -> BTreeMap<u64, usize> {
    let mut halves = BTreeMap::new();
    rows.into_iter().flatten().flatten().for_each(|pair| *halves.entry(pair).or_default() += 1);
    halves
}

/// What every reader must and must not have seen.
fn check(records: &[Record<Vec<Observation>>]) -> Vec<String> {
    let mut chunks: BTreeMap<u64, Vec<(u64, &Record<Vec<Observation>>)>> = BTreeMap::new();
    for record in records {
        for observation in &record.seen {
            if let Observation::Added { pair } = observation {
                chunks.entry(pair / CHUNK).or_default().push((*pair, record));
            }
        }
    }
    let mut anomalies = Vec::new();
    for reader in records {
        for observation in &reader.seen {
            let Observation::Read { chunk, halves } = observation else { continue };
            for (pair, writer) in chunks.get(chunk).into_iter().flatten() {
                let seen = halves.get(pair).copied().unwrap_or_default();
                let is_due = writer.outcome == Outcome::Committed && writer.ended < reader.began;
                let wrong = match seen {
                    0 => is_due,
                    2 => writer.outcome == Outcome::Aborted,
                    _ => true,
                };
                if wrong {
                    let outcome = writer.outcome;
                    anomalies.push(format!("set: a reader saw {seen} halves of pair {pair} ({outcome:?})"));
                }
            }
        }
    }
    anomalies
}

/// At the end the set holds what was committed, and of the open pairs what it likes, wholly.
fn missing(records: &[Record<Vec<Observation>>], halves: &BTreeMap<u64, usize>, place: &str) -> Vec<String> {
    let mut strangers: BTreeSet<u64> = halves.keys().copied().collect();
    let mut anomalies = Vec::new();
    for record in records {
        for observation in &record.seen {
            let Observation::Added { pair } = observation else { continue };
            strangers.remove(pair);
            let there = halves.get(pair).copied().unwrap_or_default();
            let is_right = match record.outcome {
                Outcome::Committed => there == 2,
                Outcome::Aborted => there == 0,
                Outcome::Open => there == 0 || there == 2,
            };
            if !is_right {
                let outcome = record.outcome;
                anomalies.push(format!("set: the {place} has {there} halves of pair {pair} ({outcome:?})"));
            }
        }
    }
    anomalies
        .extend(strangers.iter().map(|pair| format!("set: the {place} has pair {pair}, which nobody added")));
    anomalies
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(observation: Observation, outcome: Outcome, began: u64) -> Record<Vec<Observation>> {
        Record { seen: vec![observation], outcome, began, ended: began + 10 }
    }

    #[test]
    fn halves_and_lost_pairs_are_reported() {
        let read = |halves: &[(u64, usize)]| Observation::Read {
            chunk: 0,
            halves: halves.iter().copied().collect(),
        };
        let added = record(Observation::Added { pair: 3 }, Outcome::Committed, 0);
        let at = |observation, began| vec![added.clone(), record(observation, Outcome::Committed, began)];
        assert!(check(&at(read(&[(3, 2)]), 20)).is_empty() && check(&at(read(&[]), 5)).is_empty());
        assert_eq!(check(&at(read(&[]), 20)).len(), 1);
        assert_eq!(check(&at(read(&[(3, 1)]), 5)).len(), 1);
        assert!(missing(std::slice::from_ref(&added), &BTreeMap::from([(3, 2)]), "table").is_empty());
        assert_eq!(missing(std::slice::from_ref(&added), &BTreeMap::new(), "table").len(), 1);
        assert_eq!(missing(&[added], &BTreeMap::from([(3, 2), (4, 2)]), "table").len(), 1);
    }
}
