//! Transactions over a few registers, rows that hold one number. A write leaves nothing of the number before it.

use launcher::wire::WireError;
use rand::RngExt;

use super::check::{Op, add_finals, check};
use super::sessions::{Client, numbers, run};
use super::site::Site;
use super::{Plan, Round};

/// The same ones for the whole round.
const REGISTERS: u64 = 16;
const ALL: &str = "SELECT id, number FROM history_register ORDER BY id";

/// Runs the workload and checks its history.
pub fn round(site: &Site, plan: &Plan) -> Result<Round, String> {
    let made = site.connect().and_then(|mut wire| {
        wire.simple("DROP TABLE IF EXISTS history_register")?;
        wire.simple("CREATE TABLE history_register (id int PRIMARY KEY, number bigint)")?;
        wire.simple(&format!("INSERT INTO history_register SELECT i FROM generate_series(1, {REGISTERS}) i"))
    });
    made.map_err(|error| format!("making the registers: {error}"))?;
    let mut transactions = run(site, plan, &[], transaction)?;
    let counts = Round::new(&transactions, Vec::new());
    let finals = site.connect().and_then(|mut wire| numbers(&mut wire, ALL));
    let finals = finals.map_err(|error| format!("reading the registers: {error}"))?;
    add_finals(&mut transactions, parse(finals));
    let anomalies = check(&transactions, adya::Workload::RwRegister, plan.level);
    Ok(Round { anomalies, ..counts })
}

fn transaction(client: &mut Client<'_>, ops: &mut Vec<Op>) -> Result<(), WireError> {
    for _ in 0..client.random.random_range(1..=3) {
        let register = client.random.random_range(1..=REGISTERS);
        let by_key = format!("SELECT id, number FROM history_register WHERE id = {register}");
        match client.choose(0..10, 5..10) {
            0..4 => {
                let number = client.number();
                ops.push(Op::Write { register, number });
                client
                    .run(&format!("UPDATE history_register SET number = {number} WHERE id = {register}"))?;
            }
            4 => ops.extend(parse(client.rows(&format!("{by_key} FOR UPDATE"))?)),
            5..9 => ops.extend(parse(client.rows(&by_key)?)),
            _ => ops.extend(parse(client.rows(ALL)?)),
        }
    }
    Ok(())
}

fn parse(rows: Vec<Vec<Option<u64>>>) -> Vec<Op> {
    let register =
        |row: Vec<Option<u64>>| Op::Register { register: row[0].unwrap_or_default(), number: row[1] };
    rows.into_iter().map(register).collect()
}
