//! `phantomdb node status` and `phantomdb cluster status` through the SQL port, from `pg_nodes` and `pg_ranges`.
//!
//! This needs a role instead of the join token, and works with a standalone node, which has no rpc port.

use super::sql_port::log_in;
use super::{columns, json};
use crate::cli::Show;
use crate::sql_client::describe;
use crate::start::{StartError, failed, print};
use serde_json::Value;
use std::collections::BTreeMap;

/// The names are those that `--json` has through the rpc port.
const STATUS: &str = "SELECT json_build_object(
    'leader', (SELECT min(id) FROM pg_nodes WHERE role = 'leader'),
    'ranges', (SELECT count(*) FROM pg_ranges),
    'nodes', (SELECT json_agg(n ORDER BY id) FROM pg_nodes n),
    'range_notes', (SELECT coalesce(json_agg(json_build_object('range', id, 'state', state, 'reason', reason) ORDER BY id), '[]')
                    FROM pg_ranges WHERE state <> 'ok'))::text";

pub(super) async fn nodes(show: Show) -> Result<(), StartError> {
    let status = read(&show).await?;
    let head = ["id", "address", "sql", "locality", "state", "role", "live", "lag", "version", "caught_up"];
    let row = |node: &Value| head.map(|name| cell(&node[if name == "sql" { "sql_address" } else { name }]));
    let nodes = &status["nodes"];
    print(&if show.json { json(nodes)? } else { columns(head, items(nodes).map(row)) });
    Ok(())
}

pub(super) async fn cluster(show: Show) -> Result<(), StartError> {
    let status = read(&show).await?;
    if status["leader"].is_null() {
        return Err(failed("the contacted node knows no leader"));
    }
    print(&if show.json { json(&status)? } else { summary(&status) });
    Ok(())
}

async fn read(show: &Show) -> Result<Value, StartError> {
    let mut client = log_in(&show.target.server).await?;
    let query_failed = |error: transfer::Error| failed(describe(&error));
    client.query("SET search_path = pg_catalog").await.map_err(query_failed)?;
    let rows = client.query(STATUS).await.map_err(query_failed)?;
    serde_json::from_str(rows.scalar().unwrap_or_default()).map_err(failed)
}

fn summary(status: &Value) -> String {
    let nodes = || items(&status["nodes"]).filter(|node| node["state"] != "removed");
    let voters = || nodes().filter(|node| node["role"] == "leader" || node["role"] == "voter");
    let mut states = BTreeMap::<String, usize>::new();
    for note in items(&status["range_notes"]) {
        *states.entry(cell(&note["state"])).or_default() += 1;
    }
    format!(
        "leader   node {}\nnodes    {}\nvoters   {}: {} live\nranges   {}{}{}\n",
        status["leader"],
        nodes().count(),
        voters().count(),
        voters().filter(|node| node["live"] == true).count(),
        status["ranges"],
        if states.is_empty() { "" } else { ": " },
        Vec::from_iter(states.iter().map(|(state, count)| format!("{count} {state}"))).join(", ")
    )
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(true) => "yes".to_owned(),
        Value::Bool(false) => "no".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
