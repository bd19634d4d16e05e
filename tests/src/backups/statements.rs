//! pg_stat_statements under pgbench: whether it counts what pgbench counts, and what that costs.

use bench::paired::{Side, alternate, statement};
use bench::pgbench::{Cell, Protocol, Script};
use bench::report::{Row, Run, median};
use launcher::wire::Target;

use super::{Data, Harness, say};

/// How far the calls of a statement may be from pgbench's transactions.
const TOLERANCE_PERCENT: f64 = 3.0;
/// How the statements of TPC-B begin; select-only is the first of them.
const STATEMENTS: [&str; 5] = [
    "SELECT abalance FROM pgbench_accounts",
    "UPDATE pgbench_accounts",
    "UPDATE pgbench_tellers",
    "UPDATE pgbench_branches",
    "INSERT INTO pgbench_history",
];
/// Of each run: the shortest that pgbench has, so that both of a pair meet the same machine.
const RUN_SECONDS: u32 = 1;

#[derive(Debug, Clone)]
pub struct Plan {
    /// Runs with `pg_stat_statements.track = top`, each beside one with `none`.
    pub pairs: u32,
    pub protocols: Vec<Protocol>,
    pub clients: u32,
}

pub fn run(harness: &Harness, data: &Data, plan: &Plan) -> Result<(), String> {
    let (server, _) = harness.start(&harness.path("living"))?;
    let pgbench = Data::pgbench()?;
    statement(&server.target, "CREATE EXTENSION pg_stat_statements")?;
    data.load_pgbench(&server.target)?;
    let side = |track: &str| {
        let mut side = Side::of(&server);
        side.target.options = format!("-c pg_stat_statements.track={track}");
        side
    };
    let (tracked, untracked) = (side("top"), side("none"));
    for (script, statements) in [(Script::SelectOnly, &STATEMENTS[..1]), (Script::TpcbLike, &STATEMENTS[..])]
    {
        for protocol in &plan.protocols {
            let cell = Cell { script, protocol: *protocol, clients: plan.clients };
            let run = |side: &Side| side.run(&pgbench, cell, RUN_SECONDS);
            // Caches fill first.
            run(&tracked)?;
            statement(&server.target, "SELECT pg_stat_statements_reset()")?;
            let row = alternate(cell, plan.pairs, || run(&tracked), || run(&untracked))?;
            say(&format!("{cell}: {}", counts(&server.target, statements, &row)?));
            say(&format!("  tps {}", cost(&row, |run| run.tps)));
            say(&format!("  CPU µs a transaction {}", cost(&row, |run| run.cpu_us)));
        }
    }
    Ok(())
}

/// Runs with `none` must not count, or there are twice as many calls.
fn counts(target: &Target, statements: &[&str], row: &Row) -> Result<String, String> {
    let transactions: u64 = row.subject.iter().map(|run| run.transactions).sum();
    let mut all = Vec::new();
    for text in statements {
        let sql =
            format!("SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query LIKE '{text}%'");
        let calls: u64 = statement(target, &sql)?.parse().map_err(|error| format!("{sql}: {error}"))?;
        if calls == 0 || calls.abs_diff(transactions) as f64 > transactions as f64 * TOLERANCE_PERCENT / 100.0
        {
            return Err(format!("{text}: {calls} calls in {transactions} transactions"));
        }
        all.push(calls);
    }
    Ok(format!("{transactions} transactions by pgbench's count, calls {all:?}"))
}

/// Medians of both sides, and how the pairs differ.
fn cost(row: &Row, field: fn(&Run) -> f64) -> String {
    let pairs = row.subject.iter().zip(&row.peer);
    let mut percents: Vec<f64> = pairs.map(|(top, none)| 100.0 * (field(top) / field(none) - 1.0)).collect();
    percents.sort_by(f64::total_cmp);
    let quartile = |which: usize| percents.get(percents.len() * which / 4).copied().unwrap_or(f64::NAN);
    format!(
        "{:.1} with, {:.1} without: {:+.1} % (median of {} pairs, half of them from {:+.1} to {:+.1})",
        median(&row.subject, field),
        median(&row.peer, field),
        median(&percents, |percent| *percent),
        percents.len(),
        quartile(1),
        quartile(3)
    )
}
