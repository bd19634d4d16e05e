//! `phantomdb node status` and `phantomdb cluster status` through the SQL port, from `pg_nodes` and `pg_ranges`.
//!
//! This needs a role instead of the join token, and works with a standalone node, which has no rpc port.

use crate::admin::{columns, json};
use crate::cli::Show;
use crate::sql_client::{connect, describe};
use crate::start::{StartError, failed, print};
use cluster::net::Identity;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// The names are those that `--json` has through the rpc port.
const STATUS: &str = "SELECT json_build_object(
    'leader', (SELECT min(id) FROM pg_nodes WHERE role = 'leader'),
    'ranges', (SELECT count(*) FROM pg_ranges),
    'nodes', (SELECT json_agg(n ORDER BY id) FROM pg_nodes n),
    'range_notes', (SELECT coalesce(json_agg(json_build_object('range', id, 'state', state, 'reason', reason) ORDER BY id), '[]')
                    FROM pg_ranges WHERE state <> 'ok'))::text";

/// Whether the command names an SQL port, or has no member of a cluster to ask.
pub(crate) fn applies(Show { server, target, .. }: &Show) -> bool {
    let has_member = || !matches!(Identity::of_directory(Path::new("phantom-data")), Ok(None));
    server.is_given() || (target.host.is_none() && target.data_dir.is_none() && !has_member())
}

pub(crate) async fn nodes(show: Show) -> Result<(), StartError> {
    let status = read(&show).await?;
    let head = ["id", "address", "sql", "locality", "state", "role", "live", "lag", "version", "caught_up"];
    let row = |node: &Value| head.map(|name| cell(&node[if name == "sql" { "sql_address" } else { name }]));
    let nodes = &status["nodes"];
    print(&if show.json { json(nodes)? } else { columns(head, items(nodes).map(row)) });
    Ok(())
}

pub(crate) async fn cluster(show: Show) -> Result<(), StartError> {
    let status = read(&show).await?;
    if status["leader"].is_null() {
        return Err(failed("the contacted node knows no leader"));
    }
    print(&if show.json { json(&status)? } else { summary(&status) });
    Ok(())
}

async fn read(show: &Show) -> Result<Value, StartError> {
    let hint = if show.server.url.is_some() { "" } else { "; give --url, --data-dir or --host" };
    let client =
        connect(&show.server, "phantomdb status").await.map_err(|error| failed(format!("{error}{hint}")))?;
    let query_failed = |error: tokio_postgres::Error| failed(describe(&error));
    client.batch_execute("SET search_path = pg_catalog").await.map_err(query_failed)?;
    let row = client.query_one(STATUS, &[]).await.map_err(query_failed)?;
    let text: String = row.try_get(0).map_err(query_failed)?;
    serde_json::from_str(&text).map_err(failed)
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
