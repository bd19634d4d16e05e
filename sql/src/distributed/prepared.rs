//! Prepared transactions. The meta leader takes over a gateway's, with its locks and its id.

use super::client::LeaderClient;
use super::proto::leader_request::Kind as ToLeader;
use super::{proto, wire};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::shared::{Finisher, PreparedInfo, RunningXid};
use sql_syntax::words::Ending;
use sql_types::{Oid, Result, SqlState};
use std::sync::Arc;
use txn::Transaction;

/// At a gateway. The transaction keeps its locks until the meta leader has them.
pub(super) async fn prepare_at_leader(
    leader: LeaderClient,
    info: PreparedInfo,
    mut txn: Transaction,
    xid: Option<RunningXid>,
) -> Result<()> {
    let transaction = txn.export().await.map_err(txn_error)?;
    let request =
        proto::Prepare { info: Some(put_info(info)), transaction, xid: xid.as_ref().map(|it| it.xid) };
    let prepared = leader.commit::<()>(ToLeader::Prepare(request)).await;
    // This node must not call it aborted if it may be prepared.
    if prepared.as_ref().err().is_none_or(|error| error.code() == SqlState::STATEMENT_COMPLETION_UNKNOWN) {
        xid.into_iter().for_each(RunningXid::hand_over);
    }
    prepared
}

pub(super) async fn prepare(node: Arc<SqlNode>, sent: proto::Prepare) -> Result<()> {
    let txn = node.db.adopt(sent.transaction).map_err(txn_error)?;
    let (info, xid) =
        (info(sent.info.ok_or_else(wire::malformed)?), sent.xid.map(|xid| node.xids.adopt(xid)));
    node.prepared.prepare(&node.db, info, txn, xid).await
}

pub(super) fn put_finish(gid: &str, ending: Ending, may: Finisher) -> proto::FinishPrepared {
    let Finisher { role, superuser, database } = may;
    let commits = ending == Ending::Commit;
    proto::FinishPrepared { gid: gid.to_owned(), commits, role: role.0, superuser, database: database.0 }
}

pub(super) async fn finish(node: Arc<SqlNode>, sent: proto::FinishPrepared) -> Result<()> {
    let ending = if sent.commits { Ending::Commit } else { Ending::Rollback };
    let may = Finisher { role: Oid(sent.role), superuser: sent.superuser, database: Oid(sent.database) };
    node.prepared.finish(&node.db, &sent.gid, ending, may).await
}

pub(super) fn list(node: &SqlNode) -> Result<proto::PreparedList> {
    Ok(proto::PreparedList { prepared: node.prepared.list()?.into_iter().map(put_info).collect() })
}

fn put_info(PreparedInfo { gid, number, at, owner, database }: PreparedInfo) -> proto::Prepared {
    proto::Prepared { gid, number, at, owner: owner.0, database: database.0 }
}

pub(super) fn info(proto::Prepared { gid, number, at, owner, database }: proto::Prepared) -> PreparedInfo {
    PreparedInfo { gid, number, at, owner: Oid(owner), database: Oid(database) }
}
