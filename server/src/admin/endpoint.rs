//! The port that a command sends its requests to. The requests are those of `cluster::net::Operator`.

use super::sql_port::SqlPort;
use super::with_retries;
use crate::cli::Target;
use crate::config::{rpc_address, security};
use crate::start::{StartError, failed};
use cluster::NodeId;
use cluster::members::MemberState;
use cluster::net::{Identity, LostRange, NetError, Operator, Rejection, Status};
use std::path::Path;

const DEFAULT_DATA_DIR: &str = "phantom-data";

pub(super) enum Endpoint {
    Rpc(Operator),
    Sql(SqlPort),
}

/// Whether the command names an SQL port, or has no member of a cluster to ask.
pub(super) fn is_sql(target: &Target) -> bool {
    let has_member = || !matches!(Identity::of_directory(Path::new(DEFAULT_DATA_DIR)), Ok(None));
    target.server.is_given() || (target.host.is_none() && target.data_dir.is_none() && !has_member())
}

impl Endpoint {
    pub(super) async fn open(target: &Target) -> Result<Endpoint, StartError> {
        match is_sql(target) {
            true => SqlPort::open(&target.server).await.map(Endpoint::Sql),
            false => operator(target).map(Endpoint::Rpc),
        }
    }

    /// Makes a request `with_retries`, and words its failure for the operator.
    pub(super) async fn request<T>(
        &self,
        send: impl AsyncFn() -> Result<T, NetError>,
    ) -> Result<T, StartError> {
        with_retries(send).await.map_err(|error| match (error, self) {
            (NetError::Rejected(Rejection::Never(why)), _) => failed(why),
            (error, Endpoint::Rpc(operator)) => failed(format!("{}: {error}", operator.address)),
            (error, Endpoint::Sql(_)) => failed(error),
        })
    }

    pub(super) async fn status(&self) -> Result<Status, NetError> {
        match self {
            Endpoint::Rpc(operator) => operator.status().await,
            Endpoint::Sql(port) => port.status().await,
        }
    }

    pub(super) async fn set_state(&self, node: NodeId, state: MemberState) -> Result<(), NetError> {
        match self {
            Endpoint::Rpc(operator) => operator.set_state(node, state).await,
            Endpoint::Sql(port) => port.set_state(node, state).await,
        }
    }

    pub(super) async fn shrink(&self, node: NodeId) -> Result<(), NetError> {
        match self {
            Endpoint::Rpc(operator) => operator.shrink(node).await,
            Endpoint::Sql(port) => port.shrink(node).await,
        }
    }

    pub(super) async fn recover_ranges(
        &self,
        lost_nodes: &[NodeId],
        accepts_loss: bool,
        after_range: u64,
    ) -> Result<(Vec<LostRange>, u64), NetError> {
        match self {
            Endpoint::Rpc(operator) => {
                operator.recover_ranges(lost_nodes.to_vec(), accepts_loss, after_range).await
            }
            Endpoint::Sql(port) => port.recover_ranges(lost_nodes, accepts_loss, after_range).await,
        }
    }

    /// Turns to another node after a failure. An SQL port does so by itself, among the hosts of its URL.
    pub(super) fn fail_over(&mut self, rpc_address: Option<String>) {
        if let (Endpoint::Rpc(operator), Some(address)) = (self, rpc_address) {
            operator.address = address;
        }
    }
}

pub(super) fn operator(target: &Target) -> Result<Operator, StartError> {
    let Some(host) = &target.host else {
        let dir = target.data_dir.as_deref().unwrap_or(Path::new(DEFAULT_DATA_DIR));
        crate::encryption::unlock(dir, &target.keys).map_err(StartError)?;
        let of_directory = Operator::of_directory(dir);
        return of_directory.map_err(|error| failed(format!("{error}: give --url, --data-dir or --host")));
    };
    let security = security(
        target.insecure.unwrap_or(false),
        target.join_token.as_deref(),
        target.join_token_file.as_deref(),
    );
    Ok(Operator { address: rpc_address("host", host).map_err(failed)?, security: security.map_err(failed)? })
}
