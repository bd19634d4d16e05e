//! `phantomdb node` and `phantomdb cluster`: admin commands, sent to an `endpoint` of any node: its rpc port or its `sql_port`.
//!
//! A request is stored as a state in the cluster's records. The command waits for its effect. If the command is interrupted,
//! the cluster continues, and repeating the command resumes the wait. `stop` tells whether a node may be stopped.
//! `sql_status` reads the system views, which a standalone node has too. `rotate` replaces the cluster's credentials.

mod endpoint;
mod rotate;
mod sql_port;
mod sql_status;
mod stop;

use crate::cli::{ClusterCommand, NodeCommand, OneNode, Target};
use crate::start::{StartError, failed, print};
use cluster::members::MemberState;
use cluster::net::{LostRange, NetError, Rejection, Status};
use cluster::{NodeId, NodeStatus};
use endpoint::{Endpoint, is_sql};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// `pg_ranges` and `--json` have the others.
const SHOWN_RANGES: usize = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a request waits for a leader, and for a node that responds.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after which a command reports what it is waiting for.
const REPORT_AFTER: Duration = Duration::from_secs(10);

pub async fn node(command: NodeCommand) -> Result<(), StartError> {
    match command {
        NodeCommand::Status(show) if is_sql(&show.target) => sql_status::nodes(show).await,
        NodeCommand::Status(show) => {
            let status = status_of(&show.target).await?;
            print(&if show.json { json(&status.nodes)? } else { table(&status.nodes) });
            Ok(())
        }
        NodeCommand::CanStop { id, show } => stop::can_stop(NodeId(id), &show).await,
        NodeCommand::Drain(OneNode { id, target }) => {
            request_state(Endpoint::open(&target).await?, NodeId(id), MemberState::Draining, "is drained")
                .await
        }
        NodeCommand::Decommission { node: OneNode { id, target }, allow_fewer } => {
            let endpoint = Endpoint::open(&target).await?;
            if allow_fewer {
                endpoint.request(async || endpoint.shrink(NodeId(id)).await).await?;
            }
            request_state(endpoint, NodeId(id), MemberState::Decommissioning, "is removed").await
        }
        NodeCommand::Recommission(OneNode { id, target }) => {
            request_state(Endpoint::open(&target).await?, NodeId(id), MemberState::Active, "is active").await
        }
    }
}

pub async fn cluster(command: ClusterCommand) -> Result<(), StartError> {
    match command {
        ClusterCommand::Status(show) if is_sql(&show.target) => sql_status::cluster(show).await,
        ClusterCommand::Status(show) => {
            let status = status_of(&show.target).await?;
            print(&if show.json { json(&status)? } else { summary(&status) });
            status.leader.map(drop).ok_or_else(|| failed("the contacted node knows no leader"))
        }
        ClusterCommand::Rotate(command) => rotate::run(&command).await,
        ClusterCommand::Recover { lost_nodes, accept_data_loss, target } => {
            let endpoint = Endpoint::open(&target).await?;
            recover(&endpoint, lost_nodes.into_iter().map(NodeId).collect(), accept_data_loss).await
        }
    }
}

async fn recover(endpoint: &Endpoint, lost_nodes: Vec<NodeId>, accepts_loss: bool) -> Result<(), StartError> {
    let line = |LostRange { range, survivor, contents }| {
        let fate = match survivor {
            _ if contents.is_empty() => "holds no table".to_owned(),
            Some(node) => format!("keeps what node {node} has, and may lose its last commits"),
            None => "loses all its rows".to_owned(),
        };
        format!(
            "range {range} {fate}\n{}",
            String::from_iter(contents.iter().map(|it| format!("    {it}\n")))
        )
    };
    let mut after_range = 0;
    loop {
        let request = async || endpoint.recover_ranges(&lost_nodes, accepts_loss, after_range).await;
        let (mut ranges, further) = endpoint.request(request).await?;
        // A leader of version 0.2.0 repeats its first page.
        ranges.retain(|lost| lost.range > after_range);
        let last = ranges.last().map(|lost| lost.range);
        print(&String::from_iter(ranges.into_iter().map(line)));
        match (accepts_loss, further) {
            (true, 0) => {
                print("Done. The lost nodes are being decommissioned: see phantomdb cluster status\n");
                print(
                    "The indexes above, and those of the tables above, are invalid until the server has rebuilt them. It also validates their foreign keys.\n",
                );
            }
            (true, _) => continue,
            (false, _) if last.is_none() && after_range == 0 => {
                print("Every range has a majority without these nodes: decommission them.\n")
            }
            (false, 0) => print("Nothing was changed. Add --accept-data-loss to go on.\n"),
            (false, _) => {
                if let Some(last) = last {
                    after_range = last;
                    continue;
                }
                print(&format!("and {further} more\nNothing was changed. Add --accept-data-loss to go on.\n"))
            }
        }
        return Ok(());
    }
}

async fn status_of(target: &Target) -> Result<Status, StartError> {
    let endpoint = Endpoint::open(target).await?;
    endpoint.request(async || endpoint.status().await).await
}

/// Retries while the response is "later", as it is during a failover.
async fn with_retries<T>(send_request: impl AsyncFn() -> Result<T, NetError>) -> Result<T, NetError> {
    let began = Instant::now();
    loop {
        match send_request().await {
            Err(NetError::Rejected(Rejection::Later(_))) if began.elapsed() < TIMEOUT => {
                sleep(POLL_INTERVAL).await
            }
            response => return response,
        }
    }
}

async fn request_state(
    mut endpoint: Endpoint,
    id: NodeId,
    state: MemberState,
    done: &str,
) -> Result<(), StartError> {
    let began = Instant::now();
    endpoint.request(async || endpoint.set_state(id, state).await).await?;
    let (mut heard_at, mut is_reported, mut others) = (Instant::now(), false, vec![]);
    loop {
        match endpoint.status().await {
            Ok(status) if has_followed(&status, id, state)? => break,
            Ok(status) => {
                heard_at = status.leader.map_or(heard_at, |_| Instant::now());
                others = status.nodes.into_iter().filter(|n| n.state.stays()).map(|n| n.address).collect();
            }
            // The contacted node may be the one that leaves.
            Err(_) => endpoint.fail_over(others.pop()),
        }
        if heard_at.elapsed() > TIMEOUT {
            return Err(failed(
                "no leader responds; the request remains in effect, and the same command, sent to an active node, waits for it again",
            ));
        }
        if began.elapsed() > REPORT_AFTER && !std::mem::replace(&mut is_reported, true) {
            print(
                "waiting for its replicas to move to nodes that are live and caught up: see phantomdb cluster status\n\
                 a range that is unavailable cannot move before its nodes return, or phantomdb cluster recover\n",
            );
        }
        sleep(POLL_INTERVAL).await;
    }
    let obstacle =
        if state == MemberState::Draining { stop::await_drain(&endpoint, id).await? } else { None };
    let warning = obstacle.map(|why| format!(", but cannot stop: {why}")).unwrap_or_default();
    print(&format!("node {} {done}{warning}\n", id.0));
    Ok(())
}

fn has_followed(status: &Status, id: NodeId, requested: MemberState) -> Result<bool, StartError> {
    let Some(node) = status.nodes.iter().find(|node| node.id == id).filter(|_| status.leader.is_some())
    else {
        return Ok(false);
    };
    match (requested, node.state) {
        (MemberState::Decommissioning, MemberState::Removed) | (MemberState::Active, MemberState::Active) => {
            Ok(true)
        }
        (MemberState::Draining, MemberState::Draining) => Ok(status.leader != Some(id)),
        (MemberState::Decommissioning, MemberState::Decommissioning) => Ok(false),
        (_, other) => Err(failed(format!("node {} has become {} meanwhile", id.0, other.name()))),
    }
}

pub(crate) fn json(value: &impl serde::Serialize) -> Result<String, StartError> {
    Ok(serde_json::to_string_pretty(value).map_err(failed)? + "\n")
}

fn is_catching_up(node: &NodeStatus) -> bool {
    node.live == Some(true) && node.caught_up == Some(false)
}

fn summary(status: &Status) -> String {
    let voters: Vec<_> =
        status.nodes.iter().filter(|node| matches!(node.role.as_str(), "leader" | "voter")).collect();
    let live = voters.iter().filter(|node| node.live == Some(true)).count();
    let behind = voters.iter().filter(|node| is_catching_up(node)).count();
    let (may_fail, notes) = match &status.failure_tolerance {
        Some(it) => {
            let limit = it.limited_by.as_ref().map(|range| format!("the limit is {range}"));
            (it.current, Vec::from_iter(limit.into_iter().chain(it.placement_warning())))
        }
        // The leader has only just got or lost its lease.
        None => (0, vec![]),
    };
    let notes = String::from_iter(notes.iter().map(|note| format!("\n         {note}")));
    let leader = status.leader.zip(status.term).map(|(id, term)| format!("node {}, term {term}", id.0));
    let health = match leader {
        Some(_) if status.nodes.iter().any(|node| node.role == "changing") => "votes are changing".to_owned(),
        Some(_) if behind > 0 => format!("{live} live, {behind} catching up, {may_fail} more may fail"),
        Some(_) => format!("{live} live, {may_fail} more may fail"),
        None => format!("{} have to run and reach each other", voters.len() / 2 + 1),
    };
    let (cluster, leader) = (status.cluster, leader.unwrap_or_else(|| "none".to_owned()));
    let (nodes, voters) =
        (status.nodes.iter().filter(|node| node.state != MemberState::Removed).count(), voters.len());
    let rotation = status.credentials.as_ref().filter(|it| it.generation > 1);
    let rotation = rotation.map(|it| format!("rotation {}\n", rotate::describe(it))).unwrap_or_default();
    format!(
        "cluster  {cluster}\nleader   {leader}\nnodes    {nodes}\nvoters   {voters}: {health}{notes}\nranges   {}\n{rotation}",
        range_summary(status)
    )
}

/// Their number, how many are in each state but `ok`, and the first of these with their reasons.
fn range_summary(status: &Status) -> String {
    let (mut counts, mut notes) = (BTreeMap::<&str, usize>::new(), Vec::from_iter(&status.range_notes));
    notes.iter().for_each(|note| *counts.entry(&note.state).or_default() += 1);
    notes.sort_by_key(|note| note.state != "unavailable");
    let counts = Vec::from_iter(counts.iter().map(|(state, count)| format!("{count} {state}")));
    let mut text = status.ranges.to_string() + if counts.is_empty() { "" } else { ": " } + &counts.join(", ");
    for note in notes.into_iter().take(SHOWN_RANGES) {
        text += &format!("\n         range {} is {}: {}", note.range, note.state, note.reason);
    }
    text
}

pub(crate) fn table(nodes: &[NodeStatus]) -> String {
    let row = |node: &NodeStatus| {
        [
            node.id.0.to_string(),
            node.address.clone(),
            node.sql_address.clone(),
            node.locality.to_string(),
            node.state.name().to_owned(),
            node.role.clone(),
            match node.live {
                _ if node.disk_full => "disk full",
                Some(true) => "yes",
                Some(false) => "no",
                None => "?",
            }
            .to_owned(),
            node.lag.map_or("?".to_owned(), |lag| lag.to_string()),
            node.version.clone(),
            node.lag_bytes.map_or("?".to_owned(), |bytes| bytes.to_string()),
            node.caught_up.map_or("?", |is| if is { "yes" } else { "no" }).to_owned(),
        ]
    };
    columns(
        [
            "id",
            "address",
            "sql",
            "locality",
            "state",
            "role",
            "live",
            "lag",
            "version",
            "lag_bytes",
            "caught_up",
        ],
        nodes.iter().map(row),
    )
}

/// Lines of cells, one below the other.
pub(crate) fn columns<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let shown = |cell: String| if cell.is_empty() { "-".to_owned() } else { cell.escape_debug().to_string() };
    let rows: Vec<_> = [head.map(str::to_owned)].into_iter().chain(rows.map(|row| row.map(shown))).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let line = |row: &[String; N]| {
        let cells = row.iter().enumerate().map(|(column, cell)| format!("{cell:<0$}  ", width(column)));
        cells.collect::<String>().trim_end().to_owned() + "\n"
    };
    rows.iter().map(line).collect()
}
