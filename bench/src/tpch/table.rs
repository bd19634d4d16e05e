//! The best of the runs and their ratios, as text.

use serde::Serialize;

/// Queries that a summary names as the worst.
const WORST: usize = 5;

/// What one engine did with one query.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Cell {
    /// Milliseconds of each run.
    pub runs: Vec<f64>,
    /// Why there is no time, or that the rows differ.
    pub note: Option<String>,
}

/// One query on all engines, in their order.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    /// `q01`.
    pub query: &'static str,
    /// A cell an engine.
    pub cells: Vec<Cell>,
}

impl Cell {
    /// The shortest run; `None` when a run failed.
    pub fn best(&self) -> Option<f64> {
        self.runs.iter().copied().min_by(f64::total_cmp)
    }
}

/// The first line of the table.
pub fn heading(engines: &[&str]) -> String {
    let names: Vec<String> = engines.iter().map(|name| format!("{name:>16}")).collect();
    format!("ms   {}", names.join(""))
}

/// One query's times, and a line for each note.
pub fn line(engines: &[&str], row: &Row) -> String {
    let time = |cell: &Cell| match (cell.best(), &cell.note) {
        (Some(ms), None) => format!("{ms:>16.1}"),
        (Some(ms), Some(_)) => format!("{ms:>15.1}!"),
        (None, _) => format!("{:>16}", "-"),
    };
    let note = |(cell, engine): (&Cell, &&str)| Some(format!("\n     {engine}: {}", cell.note.as_ref()?));
    let notes = row.cells.iter().zip(engines).filter_map(note);
    format!("{}  {}", row.query, row.cells.iter().map(time).chain(notes).collect::<String>())
}

/// How the first milliseconds of each query compare with the second: less than 1 is faster.
pub fn ratios(mut times: Vec<(&str, f64, f64)>) -> String {
    times.sort_by(|a, b| (b.1 / b.2).total_cmp(&(a.1 / a.2)));
    let (ours, theirs) = times.iter().fold((0.0, 0.0), |sum, time| (sum.0 + time.1, sum.1 + time.2));
    let logs: f64 = times.iter().map(|(_, ours, theirs)| (ours / theirs).ln()).sum();
    let worst =
        times.iter().take(WORST).map(|(query, ours, theirs)| format!("{query} {:.2}x", ours / theirs));
    format!(
        "{} queries, {:.2} s / {:.2} s = {:.2}x, geometric mean {:.2}x, worst {}",
        times.len(),
        ours / 1e3,
        theirs / 1e3,
        ours / theirs,
        (logs / times.len() as f64).exp(),
        worst.collect::<Vec<_>>().join(", "),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mean_weighs_queries_alike_and_the_total_by_their_time() {
        assert_eq!(
            ratios(vec![("a", 1000.0, 2000.0), ("b", 80.0, 10.0)]),
            "2 queries, 1.08 s / 2.01 s = 0.54x, geometric mean 2.00x, worst b 8.00x, a 0.50x"
        );
    }
}
