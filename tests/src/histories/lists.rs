//! Transactions over lists of numbers, each list a row. Every number is appended once in a round, so that a list that
//! was read shows who wrote before whom.

use launcher::wire::{Wire, WireError};
use rand::RngExt;

use super::check::{Op, Transactions, add_finals, check, lost};
use super::leaders::Leaders;
use super::sessions::{Client, run};
use super::site::Site;
use super::{Plan, Round};

/// Lists that are in use at one time: few, so that transactions meet.
const ACTIVE: u64 = 5;
/// Transactions after which one list retires and a new one begins, so that none grows long.
const RETIRE: u64 = 60;
/// The ids of one shard. Lists go to the shards in turn, so that the active ones lie in all of them.
const SHARD_IDS: u64 = 1_000_000;

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let Recording { mut transactions, finals, across_nodes } = record(site, plan)?;
    let mut anomalies = lost(&transactions, &finals);
    let counts = Round::new(&transactions, Vec::new());
    add_finals(&mut transactions, finals);
    anomalies.extend(check(&transactions, adya::Workload::ListAppend, plan.level));
    Ok(Round { across_nodes, anomalies, ..counts })
}

/// A history that has not been checked.
pub struct Recording {
    pub transactions: Transactions,
    /// What the lists hold at the end.
    pub finals: Vec<Op>,
    across_nodes: usize,
}

/// Runs the transactions.
pub fn record(site: &Site, plan: &Plan) -> Result<Recording, String> {
    let made = site.connect().and_then(|mut wire| {
        wire.simple("DROP TABLE IF EXISTS history_list")?;
        // `twin` is the list's number, like `id` without shards: reads by it go through an index of its own.
        wire.simple(
            "CREATE TABLE history_list (id int PRIMARY KEY, twin int NOT NULL, numbers text NOT NULL)",
        )?;
        wire.simple("CREATE INDEX ON history_list (twin)")
    });
    made.map_err(|error| format!("making the lists: {error}"))?;
    site.split("history_list", plan.splits(SHARD_IDS))?;
    let (transactions, across_nodes) = Leaders::watch(site, plan, "history_list", |leaders| {
        run(site, plan, &[], |client, ops| {
            let ended = transaction(client, plan.shards, ops);
            leaders.note(ops.iter().filter_map(list_of).map(|list| id_of(list, plan.shards)));
            ended
        })
    });
    let transactions = transactions?;
    let finals = site.connect().and_then(|mut wire| all(&mut wire));
    let finals = finals.map_err(|error| format!("reading the lists: {error}"))?;
    Ok(Recording { transactions, finals, across_nodes })
}

fn id_of(list: u64, shards: u64) -> u64 {
    list % shards * SHARD_IDS + list / shards
}

fn list_of(op: &Op) -> Option<u64> {
    match op {
        Op::Append { list, .. } | Op::List { list, .. } => Some(*list),
        Op::Write { .. } | Op::Register { .. } => None,
    }
}

/// Reads of single lists and of all active ones, by key, by index and by range, and appends.
fn transaction(client: &mut Client<'_>, shards: u64, ops: &mut Vec<Op>) -> Result<(), WireError> {
    let id = |list: u64| id_of(list, shards);
    let ordered = if shards == 1 { "id" } else { "twin" };
    let first = client.done() / RETIRE;
    let last = first + ACTIVE - 1;
    for _ in 0..client.random.random_range(1..=4) {
        let list = client.random.random_range(first..=last);
        match client.choose(0..10, 5..10) {
            0..5 => append(client, id(list), list, ops)?,
            5..7 => read(client, &format!("id = {}", id(list)), &[list], ops)?,
            7 => read(client, &format!("twin = {list}"), &[list], ops)?,
            8 => {
                let range: Vec<u64> = (first..=last).collect();
                read(client, &format!("{ordered} BETWEEN {first} AND {last}"), &range, ops)?;
            }
            _ if list == last => read(client, &format!("id = {}", id(last)), &[last], ops)?,
            _ => read(client, &format!("id IN ({}, {})", id(list), id(last)), &[list, last], ops)?,
        }
    }
    Ok(())
}

/// A list is there from its first number on.
fn append(client: &mut Client<'_>, id: u64, list: u64, ops: &mut Vec<Op>) -> Result<(), WireError> {
    let number = client.number();
    // Noted first: an append whose statement failed must never be seen.
    ops.push(Op::Append { list, number });
    client.run(&format!(
        "INSERT INTO history_list VALUES ({id}, {list}, '{number} ') \
         ON CONFLICT (id) DO UPDATE SET numbers = history_list.numbers || excluded.numbers"
    ))
}

/// A list without a row is an empty one.
fn read(client: &mut Client<'_>, condition: &str, lists: &[u64], ops: &mut Vec<Op>) -> Result<(), WireError> {
    let rows = client.texts(&format!("SELECT twin, numbers FROM history_list WHERE {condition}"))?;
    let found = parse(rows)?;
    let empty =
        |list: &&u64| !found.iter().any(|op| matches!(op, Op::List { list: there, .. } if there == *list));
    ops.extend(lists.iter().filter(empty).map(|list| Op::List { list: *list, numbers: Vec::new() }));
    ops.extend(found);
    Ok(())
}

fn all(wire: &mut Wire) -> Result<Vec<Op>, WireError> {
    let result = wire.simple("SELECT twin, numbers FROM history_list ORDER BY id")?.pop().unwrap_or_default();
    parse(result.rows)
}

fn parse(rows: Vec<Vec<Option<String>>>) -> Result<Vec<Op>, WireError> {
    let list = |row: Vec<Option<String>>| {
        let [Some(id), Some(numbers)] = &row[..] else { return None };
        let numbers: Result<Vec<u64>, _> = numbers.split_whitespace().map(str::parse).collect();
        Some(Op::List { list: id.parse().ok()?, numbers: numbers.ok()? })
    };
    let malformed = || WireError::Protocol("a list that is no list of numbers".into());
    rows.into_iter().map(|row| list(row).ok_or_else(malformed)).collect()
}
