//! What the meta leader counts for all nodes, and what the nodes know together of transactions and their snapshots.

use super::proto::gateway_request::Kind as ToGateway;
use super::{proto, wire};
use crate::catalog::{Descriptor, SequenceDescriptor};
use crate::node::SqlNode;
use crate::shared::peers::Pending;
use crate::shared::{ExportedSnapshot, SequenceState, XidStatus};
use crate::syntax::Isolation;
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;
use cluster::rpc::Service;
use futures::FutureExt;
use std::sync::Arc;
use storage::Ts;

/// Values of a sequence in one response.
const MAX_VALUES: u64 = 65_536;

/// One at a time: the order of OIDs is the order in which objects were created.
pub(super) async fn next_oid(node: Arc<SqlNode>) -> Result<proto::Range> {
    let oid = u64::from(node.next_oid().await?.0);
    Ok(wire::put_range(oid..oid + 1))
}

pub(super) async fn count_beyond(node: Arc<SqlNode>, counter: proto::CountBeyond) -> Result<()> {
    node.skip_counter(&counter.key, &counter.row).await?;
    wire::tell_gateways(&node.db, ToGateway::DiscardRowIds(proto::Empty {})).await;
    Ok(())
}

/// The sequence may belong to an open transaction, so its OID would not do.
pub(super) fn put_sequence(sequence: &SequenceDescriptor) -> Result<Bytes> {
    Ok(crate::catalog::store::encode(&Descriptor::Sequence(sequence.clone()))?.into())
}

pub(super) fn sequence(sent: &[u8]) -> Result<SequenceDescriptor> {
    match crate::catalog::store::decode_row(sent)? {
        Descriptor::Sequence(sequence) if sequence.increment != 0 => Ok(sequence),
        _ => Err(wire::malformed()),
    }
}

pub(super) async fn take_sequence(
    node: Arc<SqlNode>,
    take: proto::TakeSequence,
) -> Result<proto::SequenceValues> {
    let count = take.count.clamp(1, MAX_VALUES) as usize;
    Ok(proto::SequenceValues {
        values: node.sequences.lend(&node.db, &sequence(&take.descriptor)?, count).await?,
    })
}

pub(super) fn take_back(node: &SqlNode, unused: &proto::ReturnSequence) -> Result<()> {
    node.sequences.take_back(
        &sequence(&unused.descriptor)?,
        (unused.first, unused.last),
        unused.count.into(),
    );
    Ok(())
}

pub(super) async fn set_sequence(node: Arc<SqlNode>, set: proto::SetSequence) -> Result<()> {
    let proto::SequenceState { last, called } = set.state.ok_or_else(wire::malformed)?;
    node.set_sequence(&sequence(&set.descriptor)?, SequenceState { last, called }).await
}

pub(super) fn discard_sequence(node: &SqlNode, sequence: &SequenceDescriptor) -> Pending<()> {
    let request = proto::GatewayRequest {
        kind: Some(ToGateway::DiscardRowIds(proto::Empty {})),
        sequence: Some(sequence.state().0),
    };
    node.db.call_gateways(Service::Sql, &request).map(|_| Ok(())).boxed()
}

pub(super) async fn sequence_state(node: Arc<SqlNode>, descriptor: Bytes) -> Result<proto::SequenceState> {
    let view = node.db.view(node.db.snapshot_ts());
    let SequenceState { last, called } = node.sequences.state(&view, &sequence(&descriptor)?).await?;
    Ok(proto::SequenceState { last, called })
}

/// A node takes the ids of other nodes for committed, so any other report wins.
pub(super) async fn xid_status(node: Arc<SqlNode>, xid: u64) -> Result<proto::XidReport> {
    let reports: Vec<proto::XidReport> = wire::ask_gateways(&node.db, ToGateway::XidStatus(xid)).await?;
    // Last: it knows of the gateways that have gone meanwhile, and of a transaction that one has prepared.
    let all: Vec<_> = reports.into_iter().map(status).chain([node.xids.status(xid)?]).collect();
    let winners = [Some(XidStatus::InProgress), Some(XidStatus::Aborted), None];
    Ok(put_status(
        winners.into_iter().find(|status| all.contains(status)).unwrap_or(Some(XidStatus::Committed)),
    ))
}

pub(super) fn put_status(status: Option<XidStatus>) -> proto::XidReport {
    let status = match status {
        None => proto::XidStatus::Unknown,
        Some(XidStatus::InProgress) => proto::XidStatus::InProgress,
        Some(XidStatus::Committed) => proto::XidStatus::Committed,
        Some(XidStatus::Aborted) => proto::XidStatus::Aborted,
    };
    proto::XidReport { status: status.into() }
}

pub(super) fn status(report: proto::XidReport) -> Option<XidStatus> {
    match report.status() {
        proto::XidStatus::Unknown => None,
        proto::XidStatus::InProgress => Some(XidStatus::InProgress),
        proto::XidStatus::Committed => Some(XidStatus::Committed),
        proto::XidStatus::Aborted => Some(XidStatus::Aborted),
    }
}

pub(super) async fn xid_snapshot(node: Arc<SqlNode>, ts: u64) -> Result<proto::Xids> {
    let next = node.xids.next();
    let lists: Vec<proto::Xids> =
        wire::ask_gateways(&node.db, ToGateway::ListXids(proto::ListXids { ts, next })).await?;
    let own = node.xids.unseen_at(Ts(ts), next)?;
    Ok(proto::Xids { next, running: lists.into_iter().flat_map(|list| list.running).chain(own).collect() })
}

pub(super) async fn find_snapshot(node: Arc<SqlNode>, id: String) -> Result<proto::FoundSnapshot> {
    let own = exported(&node, &id);
    let others: Vec<proto::FoundSnapshot> = wire::ask_gateways(&node.db, ToGateway::FindSnapshot(id)).await?;
    Ok(others.into_iter().find(|found| found.snapshot.is_some()).unwrap_or(own))
}

/// A snapshot that a session of this node has exported.
pub(super) fn exported(node: &SqlNode, id: &str) -> proto::FoundSnapshot {
    let put = |exported: ExportedSnapshot| proto::ExportedSnapshot {
        ts: exported.view.ts().0,
        database: exported.database.0,
        is_serializable: exported.isolation == Isolation::Serializable,
        read_only: exported.read_only,
    };
    proto::FoundSnapshot { snapshot: node.exported.get(id).map(put) }
}

pub(super) fn import(node: &SqlNode, sent: proto::ExportedSnapshot) -> Result<ExportedSnapshot> {
    let (ts, database) = (Ts(sent.ts), Oid(sent.database));
    node.db.observe(ts);
    let catalog = node.catalog.as_of(database, ts).ok_or_else(|| {
        SqlError::new(
            SqlState::SNAPSHOT_TOO_OLD,
            "the snapshot lies before the oldest catalog version of this node",
        )
    })?;
    let isolation = if sent.is_serializable { Isolation::Serializable } else { Isolation::RepeatableRead };
    Ok(ExportedSnapshot {
        view: node.db.view(ts).pinned(),
        catalog,
        database,
        isolation,
        read_only: sent.read_only,
    })
}
