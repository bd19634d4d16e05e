//! `phantomdb top`.

use crate::print::{Style, say};
use crate::{Client, Command, Exit, manage, terminal};
use std::io::{self, IsTerminal, Write};
use std::time::Duration;
use transfer::{Connection, Result};

/// Ctrl-C is noticed this many times a second.
const TICKS_PER_SECOND: u32 = 10;

const NODES: &str = "SELECT id AS node, role, live, statements_per_s, p99_ms, commits_per_s, errors_per_s, cpu_cores, memory_mib
    FROM pg_nodes LEFT JOIN (
      SELECT node,
        round(max(value) FILTER (WHERE metric = 'statements_per_second')) AS statements_per_s,
        round(max(value) FILTER (WHERE metric = 'statement_p99_seconds') * 1000, 1) AS p99_ms,
        round(max(value) FILTER (WHERE metric = 'commits_per_second')) AS commits_per_s,
        round(max(value) FILTER (WHERE metric = 'errors_per_second'), 1) AS errors_per_s,
        round(max(value) FILTER (WHERE metric = 'cpu_cores'), 2) AS cpu_cores,
        round(max(value) FILTER (WHERE metric = 'memory_bytes') / 1048576) AS memory_mib
      FROM (SELECT DISTINCT ON (node, metric) node, metric, value::numeric
            FROM pg_metrics_history(now() - interval '30 seconds', now()) ORDER BY node, metric, time DESC) newest
      GROUP BY node) metrics ON node = id
    WHERE state <> 'removed' ORDER BY id";

#[derive(clap::Args)]
pub struct Top {
    /// The time between two samples
    #[arg(long, value_name = "SECONDS", default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=3600))]
    interval: u32,
    /// The number of samples [default: 1, or in a terminal until Ctrl-C]
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    /// Print a line of JSON for each sample
    #[arg(long)]
    json: bool,
}

impl Command for Top {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let mut connection = client.connect_to_catalog()?;
        match self.watch(&mut connection) {
            Err(error) if connection.check_interrupt().is_ok() => Err(error),
            _ => Ok(Exit::Success),
        }
    }
}

impl Top {
    fn watch(&self, connection: &mut Connection) -> Result<()> {
        let (style, is_live) =
            (Style::json_if(self.json), io::stdout().is_terminal() && !self.json && self.count.is_none());
        for sample in 0..self.count.unwrap_or(if is_live { u64::MAX } else { 1 }) {
            for _ in 0..if sample > 0 { self.interval * TICKS_PER_SECOND } else { 0 } {
                std::thread::sleep(Duration::from_secs(1) / TICKS_PER_SECOND);
                connection.check_interrupt()?;
            }
            let nodes = style.render(&connection.query(NODES)?);
            let sessions = style.render(&connection.query(&manage::sessions("state <> 'idle'", self.json))?);
            if self.json {
                say(&format!(r#"{{"nodes":{nodes},"sessions":{sessions}}}"#).replace("\n ", ""))?;
            } else if is_live {
                let lines = nodes.lines().chain([""]).chain(sessions.lines()).take(terminal::height() - 1);
                // This clears the screen, and cuts long lines instead of wrapping them.
                writeln!(io::stdout(), "\x1b[H\x1b[J\x1b[?7l{}\x1b[?7h", Vec::from_iter(lines).join("\n"))?;
            } else {
                say(&format!("{nodes}\n\n{sessions}\n"))?;
            }
        }
        Ok(())
    }
}
