//! A column with a default comes and goes while rows are inserted that do not name it: nobody ever sees one without it.

use launcher::wire::WireError;

use super::sessions::{Client, Record, run};
use super::site::Site;
use super::{Plan, Round};

const DEFAULT: u64 = 7;
/// One transaction in so many changes the table.
const CHANGES: u64 = 50;
/// What a session may get as an error for a column that another one adds or drops: it is there already, it is gone, and a
/// result would have other columns than were announced.
const REJECTIONS: [&str; 3] = ["42701", "42703", "0A000"];

/// Rows that were read: the number, and what the column held if there was one.
type Rows = Vec<Vec<Option<u64>>>;

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let made = site.connect().and_then(|mut wire| {
        wire.simple("DROP TABLE IF EXISTS history_column")?;
        wire.simple("CREATE TABLE history_column (id int PRIMARY KEY)")
    });
    made.map_err(|error| format!("making the table: {error}"))?;
    let records = run(site, plan, &REJECTIONS, transaction)?;
    let anomalies = check(&records);
    Ok(Round::new(&records, anomalies))
}

fn transaction(client: &mut Client<'_>, rows: &mut Rows) -> Result<(), WireError> {
    let newest = client.next_number();
    match client.choose(0..CHANGES, 25..CHANGES) {
        0 => {
            let column = client.rows(
                "SELECT count(*) FROM pg_attribute WHERE attrelid = 'history_column'::regclass \
                                      AND attname = 'value' AND NOT attisdropped",
            )?;
            let is_there = column == [[Some(1)]];
            let change = if is_there { "DROP value" } else { "ADD value int NOT NULL DEFAULT 7" };
            client.run(&format!("ALTER TABLE history_column {change}"))
        }
        1..25 => {
            let id = client.number();
            client.run(&format!("INSERT INTO history_column (id) VALUES ({id})"))
        }
        _ => {
            let first = newest.saturating_sub(20);
            rows.extend(client.rows(&format!("SELECT * FROM history_column WHERE id >= {first}"))?);
            Ok(())
        }
    }
}

fn check(records: &[Record<Rows>]) -> Vec<String> {
    let rows = records.iter().flat_map(|record| &record.seen);
    let wrong = rows.filter(|row| row.iter().skip(1).any(|value| *value != Some(DEFAULT)));
    wrong.map(|row| format!("columns: a row was seen as {row:?}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histories::sessions::Outcome;

    #[test]
    fn a_row_without_its_default_is_reported() {
        let seen = |rows| [Record { seen: rows, outcome: Outcome::Committed, began: 0, ended: 1 }];
        assert!(check(&seen(vec![vec![Some(1)], vec![Some(2), Some(DEFAULT)]])).is_empty());
        assert_eq!(check(&seen(vec![vec![Some(1), None]])).len(), 1);
    }
}
