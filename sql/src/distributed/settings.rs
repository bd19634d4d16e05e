//! ALTER SYSTEM and `pg_reload_conf`. The meta leader does both, and sends its settings to all gateways before it responds.

use super::proto::gateway_request::Kind as ToGateway;
use super::{Local, proto, wire};
use sql_runtime::node::SqlNode;
use sql_state::shared::system::{Alteration, SettingsCopy};
use sql_types::Result;
use std::sync::Arc;

pub(super) fn put_alteration(alteration: Alteration) -> proto::AlterSystem {
    let (name, value) = match alteration {
        Alteration::Set { name, value } => (Some(name), Some(value)),
        Alteration::Reset(name) => (Some(name), None),
        Alteration::ResetAll => (None, None),
    };
    proto::AlterSystem { name, value }
}

pub(super) async fn alter(node: Arc<SqlNode>, sent: proto::AlterSystem) -> Result<()> {
    let alteration = match (sent.name, sent.value) {
        (Some(name), Some(value)) => Alteration::Set { name, value },
        (Some(name), None) => Alteration::Reset(name),
        (None, _) => Alteration::ResetAll,
    };
    node.system.alter(node.db.clone(), alteration).await?;
    wire::tell_gateways(&node.db, ToGateway::Settings(copy(&node))).await;
    Ok(())
}

pub(super) async fn reload(Local { node, sessions }: Local) -> Result<()> {
    node.system.reload();
    sessions.request_reload();
    let told = [ToGateway::Settings(copy(&node)), ToGateway::ReloadFiles(proto::Empty {})];
    futures::future::try_join_all(told.map(|kind| wire::ask_gateways::<()>(&node.db, kind))).await.map(drop)
}

pub(super) fn copy(node: &SqlNode) -> proto::Settings {
    let SettingsCopy { revision, stored, in_force } = node.system.copy();
    proto::Settings {
        revision,
        stored: stored.into_iter().collect(),
        in_force: in_force.into_iter().collect(),
    }
}

/// At a gateway.
pub(super) fn follow(node: &SqlNode, sent: proto::Settings) {
    let (stored, in_force) = (sent.stored.into_iter().collect(), sent.in_force.into_iter().collect());
    node.system.follow(SettingsCopy { revision: sent.revision, stored, in_force });
}
