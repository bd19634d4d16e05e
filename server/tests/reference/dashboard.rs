//! `packaging/monitoring/dashboard.json`, for Grafana. A panel names metrics; their types decide the queries, and their help texts describe it.

use super::registry::{Metric, Registry};
use serde_json::{Value, json};

/// Of the 24 columns of Grafana's grid, and in its rows.
const WIDTH: usize = 8;
const HEIGHT: usize = 7;
const ABREAST: usize = 3;

/// A title, Grafana's name of the unit, and for each line its metric without `phantomdb_` and its legend. Lines are
/// distinguished by the labels that the legend names, and summed over all others.
struct Panel(&'static str, &'static str, &'static [(&'static str, &'static str)]);

const ROWS: &[(&str, &[Panel])] = &[
    (
        "Load",
        &[
            Panel(
                "Transactions",
                "ops",
                &[
                    ("txn_commits_total", "commits"),
                    ("txn_aborts_total", "aborts"),
                    ("txn_conflicts_total", "conflicts"),
                ],
            ),
            Panel("Time of a statement", "s", &[("sql_statement_duration_seconds", "")]),
            Panel("Time of a commit", "s", &[("txn_commit_duration_seconds", "")]),
            Panel("Errors", "ops", &[("sql_errors_total", "{{sqlstate}}")]),
            Panel(
                "Connections",
                "none",
                &[
                    ("connections", "open"),
                    ("connections_limit", "limit"),
                    ("relayed_sessions", "relayed by {{instance}}"),
                ],
            ),
            Panel(
                "Locks",
                "none",
                &[
                    ("txn_waiting", "waiting"),
                    ("txn_lock_waits_total", "waits a second"),
                    ("txn_deadlocks_total", "deadlocks a second"),
                ],
            ),
            Panel(
                "Sagas",
                "none",
                &[
                    ("sagas_running", "running"),
                    ("sagas_compensating", "compensating"),
                    ("sagas_stuck", "stuck"),
                ],
            ),
        ],
    ),
    (
        "Machines",
        &[
            Panel("Time of an fsync", "s", &[("log_sync_duration_seconds", "{{instance}}")]),
            Panel(
                "Disk",
                "bytes",
                &[("disk_free_bytes", "{{instance}} free"), ("disk_total_bytes", "{{instance}} size")],
            ),
            Panel(
                "Memory",
                "bytes",
                &[("memory_resident_bytes", "{{instance}}"), ("memory_budget_bytes", "{{instance}} budget")],
            ),
            Panel("Open files", "none", &[("open_files", "{{instance}}")]),
            Panel(
                "Storage engine",
                "Bps",
                &[
                    ("engine_applied_bytes_total", "{{instance}} applied"),
                    ("engine_compacted_bytes_total", "compacted"),
                    ("gc_bytes_removed_total", "garbage removed"),
                ],
            ),
            Panel("Rejected writes", "ops", &[("proposals_refused_total", "{{instance}}")]),
        ],
    ),
    (
        "Backups",
        &[
            Panel("Age of the last backup", "s", &[("backup_age_seconds", "{{schedule}}")]),
            Panel("Lag of the archive", "s", &[("backup_archive_lag_seconds", "{{schedule}}")]),
            Panel(
                "State of backups",
                "none",
                &[
                    ("backups_running", "running"),
                    ("backup_failing", "{{schedule}} fails"),
                    ("backup_paused", "{{schedule}} paused"),
                ],
            ),
        ],
    ),
    (
        "Cluster",
        &[
            Panel("Leader", "none", &[("leader", "{{instance}}")]),
            Panel("Nodes", "none", &[("nodes_live", "live"), ("nodes", "members"), ("voters", "voters")]),
            Panel("Replication lag", "bytes", &[("replication_lag_bytes", "node {{node}}")]),
            Panel("Lease remaining", "s", &[("lease_remaining_seconds", "{{instance}}")]),
            Panel(
                "Elections and leases",
                "ops",
                &[("elections_total", "elections"), ("leases_total", "leases")],
            ),
            Panel("Follower reads", "ops", &[("follower_reads_total", "{{instance}}")]),
            Panel("Tasks of distributed queries", "ops", &[("distributed_tasks_total", "{{instance}}")]),
        ],
    ),
];

pub(super) fn file(registry: &Registry) -> String {
    let (mut panels, mut top) = (Vec::new(), 0);
    for (title, row) in ROWS {
        let place = json!({"x": 0, "y": top, "w": WIDTH * ABREAST, "h": 1});
        panels.push(json!({"id": panels.len() + 1, "type": "row", "title": title, "gridPos": place}));
        for (at, shown) in row.iter().enumerate() {
            let place = json!({"x": at % ABREAST * WIDTH, "y": top + 1 + at / ABREAST * HEIGHT, "w": WIDTH, "h": HEIGHT});
            panels.push(panel(registry, shown, panels.len() + 1, place));
        }
        top += 1 + row.len().div_ceil(ABREAST) * HEIGHT;
    }
    let jobs = "label_values(phantomdb_node_id, job)";
    registry.named_in(jobs).unwrap();
    let dashboard = json!({
        "uid": "phantomdb",
        "title": "PhantomDB",
        "schemaVersion": 39,
        "refresh": "10s",
        "graphTooltip": 1,
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": [
            {"name": "datasource", "label": "Prometheus", "type": "datasource", "query": "prometheus"},
            {"name": "job", "label": "Cluster", "type": "query", "datasource": source(), "query": jobs, "refresh": 2},
        ]},
        "panels": panels,
    });
    format!("{dashboard:#}\n")
}

fn source() -> Value {
    json!({"type": "prometheus", "uid": "${datasource}"})
}

fn panel(registry: &Registry, Panel(title, unit, lines): &Panel, id: usize, place: Value) -> Value {
    let (mut described, mut panel_queries) = (Vec::new(), Vec::new());
    for (name, legend) in *lines {
        let name = format!("phantomdb_{name}");
        let metric = registry.all().iter().find(|metric| metric.name == name);
        let metric = metric.unwrap_or_else(|| panic!("{title}: there is no {name}"));
        described.push(format!("`{name}`: {}.", metric.help));
        panel_queries.extend(queries(metric, legend));
    }
    let target = |(id, (query, legend)): (char, (String, String))| json!({"refId": id, "expr": query, "legendFormat": legend});
    json!({
        "id": id,
        "type": "timeseries",
        "title": title,
        "description": described.join("\n\n"),
        "datasource": source(),
        "gridPos": place,
        "targets": ('A'..).zip(panel_queries).map(target).collect::<Vec<_>>(),
        "fieldConfig": {"defaults": {"unit": unit, "min": 0}, "overrides": []},
    })
}

/// Each with its legend: the value of a gauge, the rate of a counter, two quantiles of a histogram.
fn queries(Metric { name, kind, .. }: &Metric, legend: &str) -> Vec<(String, String)> {
    let label =
        legend.split_once("{{").and_then(|(_, rest)| rest.split_once("}}")).map_or("job", |(label, _)| label);
    let rate = |name: &str| format!(r#"rate({name}{{job="$job"}}[$__rate_interval])"#);
    let quantile = |(share, word): (f64, &str)| {
        let query = format!(
            "histogram_quantile({share}, sum by ({label}, le) ({}))",
            rate(&format!("{name}_bucket"))
        );
        (query, format!("{legend} {word}").trim().to_owned())
    };
    match kind.as_str() {
        "gauge" => vec![(format!(r#"sum by ({label}) ({name}{{job="$job"}})"#), legend.to_owned())],
        "counter" => vec![(format!("sum by ({label}) ({})", rate(name)), legend.to_owned())],
        _ => [(0.5, "median"), (0.99, "99 %")].map(quantile).into(),
    }
}
