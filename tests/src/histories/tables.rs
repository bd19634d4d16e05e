//! Lists again, each a table of its own that is made by whoever needs it first, inside of a transaction.

use launcher::wire::WireError;
use rand::RngExt;

use super::check::{Op, add_finals, check, lost};
use super::sessions::{Client, numbers, run};
use super::site::Site;
use super::{Plan, Round};

/// Lists that are in use at one time.
const ACTIVE: u64 = 8;
/// Transactions after which one list retires and a new one begins.
const RETIRE: u64 = 100;
/// Two made the same table, or gave the same place in a list; or somebody made a table and took it back, or
/// reads one that is not made yet.
const REJECTIONS: [&str; 3] = ["23505", "42P07", "42P01"];

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let schema = site.connect().and_then(|mut wire| {
        wire.simple("DROP SCHEMA IF EXISTS history_tables CASCADE")?;
        wire.simple("CREATE SCHEMA history_tables")
    });
    schema.map_err(|error| format!("making the schema: {error}"))?;
    let mut transactions = run(site, plan, &REJECTIONS, transaction)?;
    let counts = Round::new(&transactions, Vec::new());
    let finals = all(site).map_err(|error| format!("reading the tables: {error}"))?;
    let mut anomalies = lost(&transactions, &finals);
    add_finals(&mut transactions, finals);
    anomalies.extend(check(&transactions, adya::Workload::ListAppend, plan.level));
    Ok(Round { anomalies, ..counts })
}

fn transaction(client: &mut Client<'_>, ops: &mut Vec<Op>) -> Result<(), WireError> {
    let first = client.done() / RETIRE;
    for _ in 0..client.random.random_range(1..=3) {
        let list = client.random.random_range(first..first + ACTIVE);
        let table = format!("history_tables.list_{list}");
        if !client.reads_only {
            client.run(&format!(
                "CREATE TABLE IF NOT EXISTS {table} (place int PRIMARY KEY, number int NOT NULL)"
            ))?;
        }
        if client.writes(0.4) {
            let number = client.number();
            ops.push(Op::Append { list, number });
            client.run(&format!(
                "INSERT INTO {table} SELECT coalesce(max(place), 0) + 1, {number} FROM {table}"
            ))?;
        } else {
            let rows = client.rows(&format!("SELECT number FROM {table} ORDER BY place"))?;
            ops.push(Op::List { list, numbers: rows.into_iter().flatten().flatten().collect() });
        }
    }
    Ok(())
}

fn all(site: &Site) -> Result<Vec<Op>, WireError> {
    let mut wire = site.connect()?;
    let names = "SELECT substr(relname, 6)::int FROM pg_class \
                 WHERE relkind = 'r' AND relnamespace = 'history_tables'::regnamespace ORDER BY 1";
    let mut lists = Vec::new();
    for list in numbers(&mut wire, names)?.into_iter().flatten().flatten() {
        let rows =
            numbers(&mut wire, &format!("SELECT number FROM history_tables.list_{list} ORDER BY place"))?;
        lists.push(Op::List { list, numbers: rows.into_iter().flatten().flatten().collect() });
    }
    Ok(lists)
}
