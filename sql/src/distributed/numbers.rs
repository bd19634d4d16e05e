//! What the meta leader counts for all nodes, and what the nodes know together of transactions and their snapshots.

use super::proto::gateway_request::Kind as ToGateway;
use super::{proto, wire};
use cluster::rpc::Service;
use futures::FutureExt;
use sql_catalog::catalog::{SequenceDescriptor, SequencePosition};
use sql_runtime::node::SqlNode;
use sql_state::shared::peers::Pending;
use sql_state::shared::{ExportedSnapshot, SequenceState, XidSnapshot, XidStatus};
use sql_syntax::Isolation;
use sql_types::{Oid, Result, SqlError, SqlState};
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

pub(super) fn put_sequence(sequence: &SequenceDescriptor) -> proto::Sequence {
    let SequenceDescriptor { increment, min, max, cache, cycle, .. } = *sequence;
    let SequenceState { last, called } = SequenceState::initial(sequence);
    let (state, initial) = (sequence.state().0, Some(proto::SequenceState { last, called }));
    proto::Sequence { state, initial, increment, min, max, cache, cycle, name: sequence.name.clone() }
}

/// The result has only the fields that `Sequences` reads.
pub(super) fn sequence(sent: Option<proto::Sequence>) -> Result<SequenceDescriptor> {
    let proto::Sequence { state, initial, increment, min, max, cache, cycle, name } =
        sent.filter(|sent| sent.increment != 0).ok_or_else(wire::malformed)?;
    let proto::SequenceState { last, called } = initial.ok_or_else(wire::malformed)?;
    let position = Some(SequencePosition { state: Oid(state), last, called });
    Ok(SequenceDescriptor {
        name,
        increment,
        min,
        max,
        cache,
        cycle,
        position,
        ..SequenceDescriptor::default()
    })
}

pub(super) async fn take_sequence(
    node: Arc<SqlNode>,
    take: proto::TakeSequence,
) -> Result<proto::SequenceValues> {
    let count = take.count.clamp(1, MAX_VALUES) as usize;
    Ok(proto::SequenceValues {
        values: node.sequences.lend(&node.db, &sequence(take.sequence)?, count).await?,
    })
}

pub(super) fn take_back(node: &SqlNode, unused: proto::ReturnSequence) -> Result<()> {
    node.sequences.take_back(&sequence(unused.sequence)?, (unused.first, unused.last), unused.count.into());
    Ok(())
}

pub(super) async fn set_sequence(node: Arc<SqlNode>, set: proto::SetSequence) -> Result<()> {
    let proto::SequenceState { last, called } = set.state.ok_or_else(wire::malformed)?;
    node.set_sequence(&sequence(set.sequence)?, SequenceState { last, called }).await
}

pub(super) fn discard_sequence(node: &SqlNode, sequence: &SequenceDescriptor) -> Pending<()> {
    let request = proto::GatewayRequest {
        kind: Some(ToGateway::DiscardRowIds(proto::Empty {})),
        sequence: Some(sequence.state().0),
    };
    node.db.call_gateways(Service::Sql, &request).map(|_| Ok(())).boxed()
}

pub(super) async fn sequence_state(
    node: Arc<SqlNode>,
    sent: proto::Sequence,
) -> Result<proto::SequenceState> {
    let view = node.db.view(node.db.snapshot_ts());
    let SequenceState { last, called } = node.sequences.state(&view, &sequence(Some(sent))?).await?;
    Ok(proto::SequenceState { last, called })
}

/// A node takes the ids of other nodes for committed, so any other report wins.
pub(super) async fn xid_status(node: Arc<SqlNode>, xid: u64) -> Result<proto::XidReport> {
    let reports: Vec<proto::XidReport> = wire::ask_gateways(&node.db, ToGateway::XidStatus(xid)).await?;
    // Last: it knows of the gateways that have gone meanwhile, and of a transaction that one has prepared.
    let all: Vec<_> = reports.into_iter().map(status).chain([node.xids.status(xid)?]).collect();
    let winners = [Some(XidStatus::InProgress), Some(XidStatus::Aborted), None];
    Ok(put_status(match winners.into_iter().find(|status| all.contains(status)) {
        Some(None) => node.xids.clone().recall(xid).await?,
        Some(known) => known,
        None => Some(XidStatus::Committed),
    }))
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
    let mut all = put_snapshot(node.xids.list_below(Ts(ts), next)?);
    for list in lists {
        all.running.extend(list.running);
        all.is_pending |= list.is_pending;
    }
    Ok(all)
}

pub(super) fn put_snapshot(XidSnapshot { next, running, is_final, .. }: XidSnapshot) -> proto::Xids {
    proto::Xids { next, running, is_pending: !is_final }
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
