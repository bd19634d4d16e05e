//! A bank: money moves between accounts, and whoever adds them up finds what was there at the start.

use launcher::wire::WireError;
use rand::RngExt;

use super::leaders::Leaders;
use super::sessions::{Client, Record, numbers, run};
use super::site::Site;
use super::{Level, Plan, Round};

const ACCOUNTS: u64 = 12;
const START: u64 = 1_000_000_000;

/// Every sum that a transaction saw, also one that was rolled back: a snapshot is whole in any case.
type Totals = Vec<u64>;

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let made = site.connect().and_then(|mut wire| {
        wire.simple("DROP TABLE IF EXISTS history_bank")?;
        wire.simple("CREATE TABLE history_bank (id int PRIMARY KEY, balance bigint NOT NULL)")?;
        wire.simple(&format!(
            "INSERT INTO history_bank SELECT i, {START} FROM generate_series(1, {ACCOUNTS}) i"
        ))
    });
    made.map_err(|error| format!("making the accounts: {error}"))?;
    site.split("history_bank", plan.splits(ACCOUNTS / plan.shards).map(|id| id + 1))?;
    let (records, across_nodes) = Leaders::watch(site, plan, "history_bank", |leaders| {
        run(site, plan, &[], |client, totals| transaction(client, leaders, totals))
    });
    let records = records?;
    let end = site.connect().and_then(|mut wire| numbers(&mut wire, "SELECT sum(balance) FROM history_bank"));
    let end = end.map_err(|error| format!("adding up the accounts: {error}"))?;
    let mut anomalies = check(&records);
    if end != [[Some(ACCOUNTS * START)]] {
        anomalies.push(format!("bank: at the end the total is {end:?}, not {}", ACCOUNTS * START));
    }
    Ok(Round { across_nodes, ..Round::new(&records, anomalies) })
}

fn transaction(client: &mut Client<'_>, leaders: &Leaders, totals: &mut Totals) -> Result<(), WireError> {
    let from = client.random.random_range(1..=ACCOUNTS);
    let to = (from + client.random.random_range(1..ACCOUNTS) - 1) % ACCOUNTS + 1;
    let amount = client.random.random_range(1..100);
    let reading = if client.level > Level::ReadCommitted { 0..5 } else { 0..4 };
    let kind = client.choose(0..10, reading.clone());
    if reading.contains(&kind) {
        leaders.note(1..=ACCOUNTS);
    } else {
        leaders.note([from, to]);
    }
    match kind {
        0..4 => totals.push(sum(client.rows("SELECT balance FROM history_bank")?)),
        4 if client.level > Level::ReadCommitted => {
            let mut rows = Vec::new();
            for id in 1..=ACCOUNTS {
                rows.extend(client.rows(&format!("SELECT balance FROM history_bank WHERE id = {id}"))?);
            }
            totals.push(sum(rows));
        }
        // Computed here and written back: a lost update would make or destroy money.
        4..7 => {
            let lock = if client.level == Level::ReadCommitted { " FOR UPDATE" } else { "" };
            for (id, change) in [(from.min(to), amount), (from.max(to), -amount)] {
                let rows = client.rows(&format!("SELECT balance FROM history_bank WHERE id = {id}{lock}"))?;
                let balance = sum(rows).wrapping_add_signed(change);
                client.run(&format!("UPDATE history_bank SET balance = {balance} WHERE id = {id}"))?;
            }
        }
        _ => {
            for (id, change) in [(from, -amount), (to, amount)] {
                client
                    .run(&format!("UPDATE history_bank SET balance = balance + {change} WHERE id = {id}"))?;
            }
        }
    }
    Ok(())
}

fn sum(rows: Vec<Vec<Option<u64>>>) -> u64 {
    rows.iter().flatten().flatten().sum()
}

fn check(records: &[Record<Totals>]) -> Vec<String> {
    let wrong = records.iter().flat_map(|record| &record.seen).filter(|total| **total != ACCOUNTS * START);
    wrong.map(|total| format!("bank: somebody saw a total of {total}, not {}", ACCOUNTS * START)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histories::sessions::Outcome;

    #[test]
    fn a_transfer_seen_by_half_is_reported() {
        let seen = |total| Record { seen: vec![total], outcome: Outcome::Aborted, began: 0, ended: 1 };
        assert!(check(&[seen(ACCOUNTS * START)]).is_empty());
        assert_eq!(check(&[seen(ACCOUNTS * START), seen(ACCOUNTS * START - 5)]).len(), 1);
    }
}
