//! Makes an operator's requests as calls of SQL functions, which need a role instead of the join token.

use super::with_retries;
use crate::cli::SqlServer;
use crate::sql_client::connect;
use crate::start::{StartError, failed};
use cluster::NodeId;
use cluster::members::MemberState;
use cluster::net::{LostRange, NetError, Rejection, Status};
use serde::Deserialize;
use sql::SqlState;
use std::time::Duration;
use tokio::sync::Mutex;
use transfer::Wire;

/// A node waits 10 s for its leader's reply, and a session may first wait for a failover.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// A failover or the end of a node causes errors with these prefixes.
const TRANSIENT_CODES: [&str; 3] = ["08", "40", "57P"];

pub(super) async fn log_in(server: &SqlServer) -> Result<Wire, StartError> {
    let hint = if server.url.is_some() { "" } else { "; give --url, --data-dir or --host" };
    connect(server, "phantomdb admin").await.map_err(|error| failed(format!("{error}{hint}")))
}

/// After a failure it connects again. Its credentials go only to the hosts that the operator has named.
pub(super) struct SqlPort {
    server: SqlServer,
    client: Mutex<Option<Wire>>,
}

/// The result of `pg_recover_ranges`.
#[derive(Deserialize)]
struct LostRanges {
    ranges: Vec<LostRange>,
    further: u64,
}

impl SqlPort {
    pub(super) async fn open(server: &SqlServer) -> Result<SqlPort, StartError> {
        Ok(SqlPort { server: server.clone(), client: Mutex::new(Some(log_in(server).await?)) })
    }

    pub(super) async fn status(&self) -> Result<Status, NetError> {
        serde_json::from_str(&self.call("pg_cluster_status()").await?).map_err(never)
    }

    pub(super) async fn set_state(&self, node: NodeId, state: MemberState) -> Result<(), NetError> {
        let call = match state {
            MemberState::Active => format!("pg_recommission_node('{}')", node.0),
            MemberState::Draining => format!("pg_drain_node('{}')", node.0),
            MemberState::Decommissioning => format!("pg_decommission_node('{}', false)", node.0),
            MemberState::Removed => return Err(never("a node leaves by being decommissioned")),
        };
        self.call(&call).await.map(drop)
    }

    pub(super) async fn shrink(&self, node: NodeId) -> Result<(), NetError> {
        self.call(&format!("pg_decommission_node('{}', true)", node.0)).await.map(drop)
    }

    /// A recovery ends with a failover, which may take its reply along. So the ranges are listed before they are recovered.
    pub(super) async fn recover_ranges(
        &self,
        lost_nodes: &[NodeId],
        accepts_loss: bool,
        after_range: u64,
    ) -> Result<(Vec<LostRange>, u64), NetError> {
        let nodes = Vec::from_iter(lost_nodes.iter().map(|node| node.0.to_string())).join(",");
        let call =
            |accepts_loss: bool| format!("pg_recover_ranges('{{{nodes}}}', {accepts_loss}, '{after_range}')");
        let LostRanges { ranges, further } =
            serde_json::from_str(&self.call(&call(false)).await?).map_err(never)?;
        if accepts_loss {
            with_retries(async || self.call(&call(true)).await).await.map_err(never)?;
        }
        Ok((ranges, further))
    }

    /// Returns the result of a function of `pg_catalog` as text.
    async fn call(&self, call: &str) -> Result<String, NetError> {
        let mut kept = self.client.lock().await;
        let attempt = async {
            let mut client = match kept.take() {
                Some(client) => client,
                None => log_in(&self.server).await.map_err(later)?,
            };
            let rows = client.query(&format!("SELECT pg_catalog.{call}")).await.map_err(rejection)?;
            *kept = Some(client);
            Ok::<_, NetError>(rows)
        };
        let rows = tokio::time::timeout(CALL_TIMEOUT, attempt)
            .await
            .map_err(|_| later("the server does not respond"))??;
        rows.scalar().map(str::to_owned).ok_or_else(|| never(format!("{call} has no result")))
    }
}

fn rejection(error: transfer::Error) -> NetError {
    match error.code.as_str() {
        code if code.is_empty() || TRANSIENT_CODES.iter().any(|prefix| code.starts_with(prefix)) => {
            later(&error.message)
        }
        code if code == SqlState::UNDEFINED_FUNCTION.code() => {
            never("the server's version takes this command only at its rpc port: give --data-dir or --host")
        }
        code if code == SqlState::INSUFFICIENT_PRIVILEGE.code() => {
            never(format!("{}: log in as a superuser", error.message))
        }
        _ => never(&error.message),
    }
}

fn later(why: impl ToString) -> NetError {
    Rejection::Later(why.to_string()).into()
}

fn never(why: impl ToString) -> NetError {
    Rejection::Never(why.to_string()).into()
}
