//! Long forks: rows are inserted one by one, and of any two readers one must have seen all that the other saw.
//! (Under "parallel snapshots" two readers may see two inserts in opposite orders.)

use std::collections::BTreeMap;

use launcher::wire::WireError;
use rand::RngExt;

use super::sessions::{Client, Record, run};
use super::site::Site;
use super::{Level, Plan, Round};

/// Rows that are read together.
const GROUP: u64 = 8;

/// The group that was read and its rows that were there, a bit each.
type Observations = Vec<(u64, u8)>;

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let made = site.connect().and_then(|mut wire| {
        wire.simple("DROP TABLE IF EXISTS history_fork")?;
        wire.simple("CREATE TABLE history_fork (id int PRIMARY KEY)")
    });
    made.map_err(|error| format!("making the table: {error}"))?;
    let records = run(site, plan, &[], transaction)?;
    let anomalies = check(&records);
    Ok(Round::new(&records, anomalies))
}

fn transaction(client: &mut Client<'_>, observations: &mut Observations) -> Result<(), WireError> {
    if client.writes(0.4) {
        let id = client.number();
        return client.run(&format!("INSERT INTO history_fork VALUES ({id})"));
    }
    let group = client.next_number() / GROUP;
    let (first, last) = (group * GROUP, group * GROUP + GROUP - 1);
    let mut rows = Vec::new();
    // One statement sees one snapshot at every level, a transaction only at the upper ones.
    if client.level == Level::ReadCommitted || client.random.random_bool(0.5) {
        rows = client.rows(&format!("SELECT id FROM history_fork WHERE id BETWEEN {first} AND {last}"))?;
    } else {
        let backwards = client.random.random_bool(0.5);
        for at in 0..GROUP {
            let id = if backwards { last - at } else { first + at };
            rows.extend(client.rows(&format!("SELECT id FROM history_fork WHERE id = {id}"))?);
        }
    }
    let bits = rows.iter().flatten().flatten().fold(0, |bits, id| bits | 1 << (id % GROUP));
    observations.push((group, bits));
    Ok(())
}

fn check(records: &[Record<Observations>]) -> Vec<String> {
    let mut groups: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
    for (group, bits) in records.iter().flat_map(|record| &record.seen) {
        groups.entry(*group).or_default().push(*bits);
    }
    let mut anomalies = Vec::new();
    for (group, mut observations) in groups {
        observations.sort_unstable_by_key(|bits| (bits.count_ones(), *bits));
        for pair in observations.windows(2).filter(|pair| pair[0] & !pair[1] != 0) {
            let (one, other) = (pair[0], pair[1]);
            anomalies.push(format!("fork: rows of group {group} were seen as {one:08b} and as {other:08b}"));
        }
    }
    anomalies
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histories::sessions::Outcome;

    #[test]
    fn opposite_orders_are_reported() {
        let seen = |bits| Record { seen: vec![(7, bits)], outcome: Outcome::Committed, began: 0, ended: 1 };
        assert!(check(&[seen(0b11), seen(0), seen(0b01), seen(0b01)]).is_empty());
        assert_eq!(check(&[seen(0b01), seen(0b10), seen(0b11)]).len(), 1);
    }
}
