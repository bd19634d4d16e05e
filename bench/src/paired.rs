//! pgbench on two sides alternately, so that what else the machine does hits both alike.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use launcher::Server;
use launcher::wire::{Target, Wire, WireError};

use crate::cpu;
use crate::pgbench::{self, Cell};
use crate::report::{Row, Run};

/// Where pgbench connects, and whose CPU time counts.
#[derive(Debug, Clone)]
pub struct Side {
    pub target: Target,
    /// The first process of each server.
    pub pids: Vec<u32>,
}

impl Side {
    /// One server alone.
    pub fn of(server: &Server) -> Side {
        Side { target: server.target.clone(), pids: vec![server.pid()] }
    }

    /// One run of `program`, which is pgbench.
    pub fn run(&self, program: &Path, cell: Cell, seconds: u32) -> Result<Run, String> {
        let cpu = || self.pids.iter().map(|pid| cpu::of_tree(*pid)).sum::<Duration>();
        let before = cpu();
        let outcome = pgbench::run(program, &self.target, cell, seconds)?;
        Ok(Run {
            tps: outcome.tps,
            latency_ms: outcome.latency_ms,
            cpu_us: cpu().saturating_sub(before).as_secs_f64() * 1e6 / outcome.transactions.max(1) as f64,
            transactions: outcome.transactions,
            failed: outcome.failed,
        })
    }
}

/// Runs both alternately; who goes first alternates too, so that neither has the warmer disk.
pub fn alternate(
    cell: Cell,
    runs: u32,
    mut subject: impl FnMut() -> Result<Run, String>,
    mut peer: impl FnMut() -> Result<Run, String>,
) -> Result<Row, String> {
    let (mut first, mut second) = (Vec::new(), Vec::new());
    for iteration in 0..runs {
        if iteration % 2 == 0 {
            first.push(subject()?);
            second.push(peer()?);
        } else {
            second.push(peer()?);
            first.push(subject()?);
        }
    }
    Ok(Row::new(cell, first, second))
}

/// simple-update leaves tellers and branches alone, so the sums agree in pairs.
pub fn balance_check(target: &Target) -> Result<String, String> {
    let sum = |column: &str, table: &str| {
        statement(target, &format!("SELECT coalesce(sum({column}), 0) FROM {table}"))
    };
    let (accounts, history) = (sum("abalance", "pgbench_accounts")?, sum("delta", "pgbench_history")?);
    let (tellers, branches) = (sum("tbalance", "pgbench_tellers")?, sum("bbalance", "pgbench_branches")?);
    if accounts == history && tellers == branches {
        return Ok("consistent".into());
    }
    Err(format!(
        "balances differ: accounts {accounts}, history {history}, tellers {tellers}, branches {branches}"
    ))
}

/// Runs a statement on a connection of its own; returns its first value.
pub fn statement(target: &Target, sql: &str) -> Result<String, String> {
    let run = || -> Result<String, WireError> {
        let mut wire = Wire::connect(target, Duration::from_secs(600))?;
        let results = wire.simple(sql)?;
        Ok(results.first().and_then(|result| result.single()).unwrap_or_default().to_owned())
    };
    run().map_err(|error| format!("{sql}: {error}"))
}

/// Does `work` while `noise` is repeated on another thread; the last repetition is waited for.
pub fn beside<T>(
    work: impl FnOnce() -> Result<T, String>,
    mut noise: impl FnMut() -> Result<(), String> + Send,
) -> Result<T, String> {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let noise = scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                noise()?;
            }
            Ok(())
        });
        let result = work();
        done.store(true, Ordering::Relaxed);
        noise.join().expect("a client does not panic").and(result)
    })
}
