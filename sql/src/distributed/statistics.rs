//! Planner statistics are stored by the meta leader and copied to the gateways. Counters go the other way: a gateway sends what it
//! has counted, every second and before anybody reads or resets the totals.

use super::client::LeaderClient;
use super::proto::gateway_request::Kind as ToGateway;
use super::proto::leader_request::Kind as ToLeader;
use super::proto::reset_counters::What;
use super::{proto, wire};
use futures::future::BoxFuture;
use sql_catalog::statistics::{TableId, TableStatistics};
use sql_runtime::node::SqlNode;
use sql_state::shared::stats::{CountersPart, CountersReset, RelationKind};
use sql_types::{Oid, Result};
use std::sync::Arc;
use storage::Ts;

pub(super) fn put_table(
    (table, database): TableId,
    statistics: Option<&TableStatistics>,
) -> Result<proto::TableStatistics> {
    let row = statistics.map(TableStatistics::encode).transpose()?.map(Into::into);
    let read_at = statistics.and_then(|statistics| statistics.read_at).map(|ts| ts.0);
    Ok(proto::TableStatistics { table: table.0, database: database.0, row, read_at })
}

fn table(sent: &proto::TableStatistics) -> Result<(TableId, Option<TableStatistics>)> {
    let statistics = sent.row.as_deref().map(TableStatistics::decode).transpose()?;
    let statistics =
        statistics.map(|statistics| TableStatistics { read_at: sent.read_at.map(Ts), ..statistics });
    Ok(((Oid(sent.table), Oid(sent.database)), statistics))
}

pub(super) async fn store(node: Arc<SqlNode>, sent: proto::TableStatistics) -> Result<()> {
    let (id, statistics) = table(&sent)?;
    node.statistics.put(&node.db, id, statistics.ok_or_else(wire::malformed)?).await?;
    publish(&node, &[id])?.await;
    Ok(())
}

/// Sends what the meta leader has of some tables now.
pub(super) fn publish(node: &SqlNode, tables: &[TableId]) -> Result<BoxFuture<'static, ()>> {
    let tables =
        tables.iter().map(|id| put_table(*id, node.statistics.get(*id).as_deref())).collect::<Result<_>>()?;
    Ok(wire::tell_gateways(&node.db, ToGateway::Statistics(proto::StatisticsList { tables })))
}

/// For a gateway that has joined: the statistics of regional tables, which it cannot read from the store.
pub(super) async fn publish_regional(node: Arc<SqlNode>) {
    /// The statistics of one table take some ten kilobytes.
    const TABLES_PER_MESSAGE: usize = 16;
    let is_regional =
        |id: &TableId| node.statistics.get(*id).is_some_and(|it| it.is_regional && it.is_of_this_run());
    let tables = Vec::from_iter(node.statistics.tables().filter(is_regional));
    for tables in tables.chunks(TABLES_PER_MESSAGE) {
        match publish(&node, tables) {
            Ok(published) => published.await,
            Err(error) => tracing::warn!(%error, "a gateway plans without some statistics"),
        }
    }
}

/// At a gateway.
pub(super) fn follow(node: &SqlNode, list: &proto::StatisticsList) -> Result<()> {
    list.tables
        .iter()
        .try_for_each(|sent| table(sent).map(|(id, statistics)| node.statistics.follow(id, statistics)))
}

/// At a gateway.
pub(super) fn flush(node: &SqlNode, leader: &LeaderClient) {
    node.stats.flush(|counters| leader.notify(ToLeader::AddCounters(counters)));
}

pub(super) async fn collect(node: Arc<SqlNode>) -> Result<()> {
    wire::ask_gateways::<()>(&node.db, ToGateway::FlushCounters(proto::Empty {})).await.map(drop)
}

pub(super) async fn totals(node: Arc<SqlNode>, read: proto::ReadCounters) -> Result<proto::Counters> {
    collect(node.clone()).await?;
    Ok(node.stats.totals(if read.of_statements { CountersPart::Statements } else { CountersPart::Databases }))
}

pub(super) fn put_reset(reset: CountersReset) -> proto::ResetCounters {
    let (database, what) = match reset {
        CountersReset::Database(database) => (database, What::WholeDatabase(proto::Empty {})),
        CountersReset::Relation { database, relation, kind: RelationKind::Table } => {
            (database, What::Table(relation.0))
        }
        CountersReset::Relation { database, relation, kind: RelationKind::Index } => {
            (database, What::Index(relation.0))
        }
        CountersReset::Statements { role, database, id } => {
            (database, What::Statements(proto::StatementFilter { role: role.0, id }))
        }
    };
    proto::ResetCounters { database: database.0, what: Some(what) }
}

pub(super) async fn reset(node: Arc<SqlNode>, sent: proto::ResetCounters) -> Result<()> {
    let database = Oid(sent.database);
    let of = |relation, kind| CountersReset::Relation { database, relation: Oid(relation), kind };
    let reset = match sent.what.ok_or_else(wire::malformed)? {
        What::WholeDatabase(_) => CountersReset::Database(database),
        What::Table(table) => of(table, RelationKind::Table),
        What::Index(index) => of(index, RelationKind::Index),
        What::Statements(filter) => {
            CountersReset::Statements { role: Oid(filter.role), database, id: filter.id }
        }
    };
    collect(node.clone()).await?;
    node.stats.reset(reset, &node.catalog);
    Ok(())
}
