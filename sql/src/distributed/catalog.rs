//! Catalog changes. A gateway's transaction with DDL commits at the meta leader, which publishes every change to all gateways
//! before any lock goes. So on every node, a statement that gets one of the transaction's locks finds the new catalog.

use super::client::LeaderClient;
use super::meta_leader::GatewayState;
use super::proto::gateway_request::Kind as ToGateway;
use super::proto::leader_request::Kind as ToLeader;
use super::{Local, proto, sessions, wire};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use sql_catalog::catalog::store::{Subscribers, decode, descriptor_key, encode};
use sql_catalog::catalog::{Change, Descriptor};
use sql_catalog::txn_error;
use sql_runtime::node::SqlNode;
use sql_state::info::temporary_schema_of;
use sql_state::shared::JobRecord;
use sql_state::shared::peers::SessionJobs;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use storage::Ts;
use txn::{Commit, Transaction, TxnDb, Uncancellable};

/// Between two attempts to drop temporary objects on a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);

/// At a gateway. The transaction keeps its locks until the response has come.
pub(super) async fn commit_at_leader(
    leader: LeaderClient,
    mut txn: Transaction,
    changes: Vec<Change>,
    jobs: Option<SessionJobs>,
) -> Result<txn::Result<Option<Ts>>> {
    let records = jobs.iter().flat_map(|jobs| &jobs.records).map(|record| Ok(record.encode()?.into()));
    let (records, changes) = (records.collect::<Result<_>>()?, put_changes(&changes)?);
    let exported = async {
        txn.check_prefix_free()?;
        txn.export().await
    };
    let transaction = match exported.await {
        Ok(transaction) => transaction,
        Err(error) => return Ok(Err(error)),
    };
    let request =
        proto::CommitCatalog { transaction, changes, jobs: records, pid: jobs.map_or(0, |jobs| jobs.pid) };
    loop {
        let commit = match leader.commit(ToLeader::CommitCatalog(request.clone())).await {
            Ok(proto::CatalogCommitted { error: Some(error), .. }) => {
                return Ok(Err(txn::Error::from_proto(error)));
            }
            Ok(proto::CatalogCommitted { ts, .. }) => Commit { ts: ts.map(Ts) },
            Err(error) if error.code() == SqlState::STATEMENT_COMPLETION_UNKNOWN => {
                match txn.outcome_of_export().await {
                    // A gateway serves the ping only when it has the change.
                    Ok(Some(commit)) => {
                        leader.ask::<()>(ToLeader::PingGateways(proto::Empty {})).await.map(|()| commit)?
                    }
                    Ok(None) => continue,
                    Err(error) => return Ok(Err(error)),
                }
            }
            Err(error) => return Err(error),
        };
        return Ok(txn.committed_elsewhere(commit).await.map(|()| commit.ts));
    }
}

/// The meta leader's half of `commit_at_leader`.
pub(super) async fn commit(
    node: Arc<SqlNode>,
    gateway: Arc<GatewayState>,
    request: proto::CommitCatalog,
) -> Result<proto::CatalogCommitted> {
    let txn = node.db.adopt(request.transaction).map_err(txn_error)?;
    // Copying the catalog is too long for the channel's thread.
    tokio::task::yield_now().await;
    let records = request.jobs.iter().map(|record| JobRecord::decode(record)).collect::<Result<Vec<_>>>()?;
    let (changes, pid) = (changes(&request.changes)?, request.pid);
    gateway.temporary.note(&node, &changes);
    let commit = async move {
        match node.catalog.commit(txn, changes.clone(), node.db.gc_safe_point()).await {
            Ok(ts) => {
                gateway.temporary.forget(&changes);
                gateway.jobs.begin(&node, pid, records);
                Ok(proto::CatalogCommitted { ts: ts.map(|ts| ts.0), error: None })
            }
            // The first has no form of its own between nodes. The others close the channel.
            Err(
                error @ (txn::Error::Storage(_) | txn::Error::OutcomeUnknown | txn::Error::LeadershipLost),
            ) => Err(txn_error(error)),
            Err(error) => Ok(proto::CatalogCommitted { ts: None, error: Some(error.to_proto()) }),
        }
    };
    Uncancellable::new(commit).await
}

pub(super) async fn await_commit(node: Arc<SqlNode>) -> Result<()> {
    node.catalog.await_commit().await;
    Ok(())
}

/// The subscribers of the meta leader's catalog.
pub(super) struct Gateways(pub(super) Arc<TxnDb>);

impl Subscribers for Gateways {
    fn begin_commit(&self) -> BoxFuture<'static, ()> {
        wire::tell_gateways(&self.0, ToGateway::BeginCatalogCommit(proto::Empty {}))
    }

    fn end_commit(&self, changes: &[Change], ts: Option<Ts>) -> BoxFuture<'static, ()> {
        // The next meta leader may still commit it, so the gateways have to look for themselves.
        if ts.is_none() && self.0.has_ended() {
            self.0.gateways().iter().for_each(|(_, channel)| channel.close());
        }
        let changes = put_changes(if ts.is_some() { changes } else { &[] }).unwrap_or_else(|error| {
            tracing::error!(%error, "a catalog change cannot be sent: all gateways have to join again");
            self.0.gateways().iter().for_each(|(_, channel)| channel.close());
            vec![]
        });
        wire::tell_gateways(
            &self.0,
            ToGateway::PublishCatalog(proto::PublishCatalog { ts: ts.map(|ts| ts.0), changes }),
        )
    }
}

/// At a gateway.
pub(super) fn follow(node: &SqlNode, publish: &proto::PublishCatalog) -> Result<()> {
    let ts = publish.ts.map(Ts);
    // No snapshot may be older than the catalog that it is read with.
    ts.inspect(|ts| node.db.observe(*ts));
    node.catalog.end_remote_commit(&changes(&publish.changes)?, ts, node.db.gc_safe_point());
    Ok(())
}

fn put_changes(changes: &[Change]) -> Result<Vec<proto::Change>> {
    let put = |change: &Change| {
        Ok(match change {
            Change::Put(put) => proto::Change {
                database: put.database().0,
                oid: put.oid().0,
                descriptor: Some(encode(put)?.into()),
            },
            Change::Remove { database, oid } => {
                proto::Change { database: database.0, oid: oid.0, descriptor: None }
            }
        })
    };
    changes.iter().map(put).collect()
}

fn changes(sent: &[proto::Change]) -> Result<Vec<Change>> {
    let change = |sent: &proto::Change| {
        let (database, oid) = (Oid(sent.database), Oid(sent.oid));
        Ok::<_, SqlError>(match &sent.descriptor {
            Some(row) => Change::Put(Arc::new(decode(&descriptor_key(database, oid), row)?.1)),
            None => Change::Remove { database, oid },
        })
    };
    sent.iter().map(change).collect()
}

/// Database and OID of the temporary schemas that a gateway's sessions have created or put objects into.
#[derive(Clone, Default)]
pub(super) struct TemporarySchemas(Arc<Mutex<BTreeSet<(Oid, Oid)>>>);

impl TemporarySchemas {
    fn all(node: &SqlNode) -> TemporarySchemas {
        let mut all = BTreeSet::new();
        for catalog in node.catalog.all() {
            let temporary = catalog.schemas().filter(|(_, schema)| catalog.is_temporary(*schema));
            all.extend(temporary.map(|(_, schema)| (catalog.database, schema)));
        }
        TemporarySchemas(Arc::new(Mutex::new(all)))
    }
    /// Called before the commit, which may outlast the epoch.
    fn note(&self, node: &SqlNode, changes: &[Change]) {
        let mut schemas = self.0.lock();
        for change in changes {
            let Change::Put(put) = change else { continue };
            let is_temporary = |schema: &Oid| {
                node.catalog.snapshot(put.database()).is_some_and(|it| it.is_temporary(*schema))
            };
            let schema = match &**put {
                Descriptor::Schema(schema) => schema.name.starts_with("pg_temp_").then_some(schema.oid),
                other => other.schema().filter(is_temporary),
            };
            schemas.extend(schema.map(|schema| (put.database(), schema)));
        }
    }

    /// Called after a commit.
    fn forget(&self, changes: &[Change]) {
        let mut schemas = self.0.lock();
        for change in changes {
            if let Change::Remove { database, oid } = change {
                schemas.remove(&(*database, *oid));
            }
        }
    }
}

/// At a new meta leader, before it has sessions: drops the temporary objects of the last term in the background, except those of
/// gateways that have resumed. They go when those epochs end.
pub(super) fn drop_temporary_leftovers(local: &Local) {
    let node = &local.node;
    // The meta leader's own number stands for no epoch, so that task does not wait.
    for epoch in node.db.gateways().into_iter().map(|(epoch, _)| epoch).chain([node.db.epoch()]) {
        let schemas = TemporarySchemas::all(node);
        if !schemas.0.lock().is_empty() {
            tokio::spawn(drop_temporary_at_end(local.clone(), schemas, epoch));
        }
    }
}

/// Drops what the sessions of an epoch leave behind when it ends.
pub(super) async fn drop_temporary_at_end(local: Local, schemas: TemporarySchemas, epoch: u32) {
    let dropped = async {
        local.node.db.epoch_ended(epoch).await;
        local.node.catalog.await_commit().await;
        loop {
            match drop_orphans(&local, &schemas).await {
                Err(error) if error.code() == SqlState::DISK_FULL => {
                    tokio::time::sleep(FULL_DISK_PAUSE).await
                }
                dropped => return dropped,
            }
        }
    };
    tokio::select! {
        () = local.node.stops() => {}
        dropped = dropped => if let Err(error) = dropped {
            tracing::info!(%error, "the temporary objects of a gateway are left to the next meta leader");
        }
    }
}

async fn drop_orphans(local: &Local, schemas: &TemporarySchemas) -> Result<()> {
    let (schemas, mut by_database) = (schemas.0.lock().clone(), BTreeMap::<Oid, Vec<Oid>>::new());
    for (database, schema) in schemas {
        by_database.entry(database).or_default().push(schema);
    }
    for (database, schemas) in by_database {
        // A session takes its schema along when it moves.
        let alive = async {
            let all = sessions::list_all(local.clone()).await?.sessions;
            Ok(all.iter().map(|session| temporary_schema_of(session.pid)).collect())
        };
        local.node.drop_orphans(database, schemas, alive).await?;
    }
    Ok(())
}
