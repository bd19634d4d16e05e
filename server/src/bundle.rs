//! `phantomdb debug bundle`: what is needed to look into a problem, in one archive. It is a client, and has its role's privileges.
//!
//! Without `--include-values` no part has a row, a value of the statistics, or a statement with its constants.

use crate::cli::{Bundle, DebugCommand};
use crate::sql_client::{connect, describe};
use crate::start::{StartError, failed, print};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use transfer::Wire;

/// Where a query has these, they become its span of time, and a test for the schemas of users.
const SPAN: &str = "{span}";
const OWN: &str = "{own}";
/// `{values}` is true or false.
const VALUES: &str = "{values}";

/// Each becomes a file of JSON lines.
const PARTS: [(&str, &str); 17] = [
    ("version", "SELECT version(), now(), current_database(), current_user, pg_postmaster_start_time()"),
    ("settings", "SELECT name, setting, unit, source FROM pg_settings WHERE source <> 'default'"),
    ("nodes", "SELECT * FROM pg_nodes"),
    ("ranges", "SELECT id, leader, voters, learners, bytes, tables, commits_per_second FROM pg_ranges"),
    (
        "tables",
        "SELECT c.oid::regclass AS name, relkind, reltuples, reloptions, amname, relrowsecurity,
           (SELECT json_agg(json_build_object('name', attname, 'type', format_type(atttypid, atttypmod), 'not_null', attnotnull)
              ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns,
           pg_get_partkeydef(c.oid) AS partition_key
         FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN pg_am a ON a.oid = relam
         WHERE relkind IN ('r', 'p', 'm') AND nspname {own}",
    ),
    ("indexes", "SELECT schemaname, tablename, indexdef FROM pg_indexes WHERE schemaname {own}"),
    (
        "constraints",
        "SELECT conrelid::regclass AS relation, conname, pg_get_constraintdef(c.oid) AS definition
         FROM pg_constraint c JOIN pg_namespace n ON n.oid = connamespace WHERE nspname {own}",
    ),
    ("views", "SELECT schemaname, viewname, definition FROM pg_views WHERE schemaname {own}"),
    (
        "functions",
        "SELECT p.oid::regprocedure AS name, provolatile, prosecdef, CASE WHEN {values} THEN prosrc END AS body
         FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname {own}",
    ),
    ("table_statistics", "SELECT * FROM pg_stat_user_tables"),
    (
        "column_statistics",
        "SELECT schemaname, tablename, attname, null_frac, avg_width, n_distinct, correlation, most_common_freqs,
           CASE WHEN {values} THEN most_common_vals::text END AS most_common_vals,
           CASE WHEN {values} THEN histogram_bounds::text END AS histogram_bounds
         FROM pg_stats WHERE schemaname {own}",
    ),
    ("metrics", "SELECT * FROM pg_metrics_history({span}, 60)"),
    ("statements", "SELECT * FROM pg_statement_history({span})"),
    (
        "plans",
        "SELECT userid, dbid, queryid, planid, plan, CASE WHEN {values} OR plan IS NOT NULL THEN query END AS query
         FROM pg_plans({span})",
    ),
    (
        "waits",
        "SELECT date_trunc('minute', time) AS time, node, queryid, state, wait_event_type, wait_event, sum(weight) AS seconds
         FROM pg_activity_history({span}) GROUP BY 1, 2, 3, 4, 5, 6 ORDER BY 1",
    ),
    (
        "conflicts",
        "SELECT time, node, queryid, pid, kind, relname, wait_time, blocker_pid, CASE WHEN {values} THEN key END AS key,
           CASE WHEN {values} THEN query END AS query, CASE WHEN {values} THEN blocker_query END AS blocker_query
         FROM pg_conflicts({span})",
    ),
    (
        "log",
        "SELECT time, node, level, target, message,
           CASE WHEN {values} OR target NOT IN ('statement', 'audit', 'connection') AND level = 'INFO' THEN fields END AS fields
         FROM pg_log({span})",
    ),
];

pub(crate) async fn run(DebugCommand::Bundle(bundle): DebugCommand) -> Result<(), StartError> {
    let read = |file| std::fs::read_to_string(file).map_err(|error| failed(format!("--statement: {error}")));
    let statement = bundle.statement.as_ref().map(read).transpose()?;
    let mut client = connect(&bundle.server, "phantomdb debug").await?;
    let mut parts = vec![];
    for (name, query) in PARTS {
        let query = format!(
            "SET LOCAL search_path = pg_catalog; SELECT row_to_json(r) FROM ({}) r",
            filled(query, &bundle)
        );
        parts.push((format!("{name}.jsonl"), lines(&mut client, &query).await));
    }
    let absent =
        lines(&mut client, "SELECT id FROM pg_catalog.pg_nodes WHERE NOT live").await.unwrap_or_default();
    for node in absent.lines() {
        print(&format!("left out the history of node {node}: it is not live\n"));
    }
    if let Some(statement) = statement {
        parts.push(("plan.json".to_owned(), plan(&mut client, &statement).await));
        parts.push(("statement.sql".to_owned(), Ok(statement)));
    }
    let path = bundle.output.display();
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&bundle.output);
    file.and_then(|file| archive(file, &parts))
        .map_err(|error| failed(format!("cannot write {path}: {error}")))?;
    for (name, error) in parts.iter().filter_map(|(name, part)| Some((name, part.as_ref().err()?))) {
        print(&format!("left out {name}: {error}\n"));
    }
    print(&format!("wrote {path}\n"));
    Ok(())
}

fn filled(query: &str, bundle: &Bundle) -> String {
    query
        .replace(SPAN, &format!("now() - interval '{} hours', now()", bundle.hours))
        .replace(OWN, "!~ '^(pg_|information_schema$)'")
        .replace(VALUES, &bundle.include_values.to_string())
}

async fn lines(client: &mut Wire, query: &str) -> Result<String, String> {
    let rows = client.query(query).await.map_err(|error| describe(&error))?;
    Ok(rows.texts().map(|[value]| value.replace('\n', " ") + "\n").collect())
}

/// The statement does not run, and neither does a second one behind it.
async fn plan(client: &mut Wire, statement: &str) -> Result<String, String> {
    let parsed = sql::syntax::parse(statement).map_err(|error| error.message().to_owned())?;
    let [only] = &parsed[..] else { return Err("the file must have one statement".to_owned()) };
    let text = &statement[only.range.clone()];
    lines(client, &format!("EXPLAIN (VERBOSE, FORMAT JSON, GENERIC_PLAN {}) {text}", only.has_params())).await
}

/// A part that has failed has its error in `NAME.error`.
fn archive(file: File, parts: &[(String, Result<String, String>)]) -> io::Result<()> {
    let mut archive = tar::Builder::new(file);
    for (name, part) in parts {
        let (suffix, content) = part.as_ref().map_or_else(|error| (".error", error), |content| ("", content));
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
        archive.append_data(&mut header, format!("phantomdb-debug/{name}{suffix}"), content.as_bytes())?;
    }
    archive.into_inner()?.sync_all()
}
